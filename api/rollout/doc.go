// Package rollout waits until a change to a stack has taken effect.
//
// [Wait] watches the stack, lets package readiness judge each status, and
// reports progress through a callback. It changes nothing and prints nothing:
// the cluster continues with a rollout when nobody waits for it.
//
// The command line and GET /dhow/v1/stacks/{name}/wait both call Wait. It uses
// only requests that every released daemon answers.
//
// [ChooseRollback] picks the revision that a rollback restores by default.
package rollout
