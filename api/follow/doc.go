// Package follow reads containers, logs and events from all nodes of a cluster
// through one daemon, which may be a worker.
//
// History is delivered in the order of its timestamps, and live output as it
// arrives. A node that does not answer is reported and skipped. When it returns,
// its streams resume after the last timestamp that they delivered. The loss of
// the daemon itself is an error.
//
// The package prints nothing. The command line, GET /dhow/v1/stacks/{name}/logs
// and GET /dhow/v1/events all call it. It uses only requests that every released
// daemon answers.
package follow
