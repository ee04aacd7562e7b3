// Package dockerfile finds and reads a build's Dockerfile and its .dockerignore.
// The build client and the file watcher share it, so that they agree on which
// files belong to a build. It does not import BuildKit.
package dockerfile
