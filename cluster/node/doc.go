// Package node connects this machine to a cluster.
//
// Every machine starts as a single-node cluster with one manager and no open
// port ("solo"). Init opens that cluster to other nodes, Join moves the machine
// to another cluster, and Leave makes it solo again. Each of the three commits
// with one atomic change to member.json.
//
//	            +--------------------- Node ---------------------+
//	api ------> | Manager (solo, manager)    Client (every node) | ---> agent
//	            |    |  raft, state, loop        ^  assignments   |
//	            |    +---- dispatch.Server ------+                |
//	            |  Port: raft | sessions | HTTP     Gossip        |
//	            +-------------------------------------------------+
//
// A membership holds everything that runs while the machine belongs to one
// cluster under one node ID. Join and Leave close it and open a new one.
// Promotion and demotion start and stop the Manager within a membership.
//
// A disk that starts on other hardware was moved or cloned. The machine stays out of
// the cluster until it knows which (machine.go, claim.go, ADR 29).
package node
