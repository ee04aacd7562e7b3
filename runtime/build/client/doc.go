// Package client is the user's side of a build. It sends contexts, secrets and
// credentials to the builder through the daemon's socket, and shows the progress.
package client
