package main

import (
	"strings"

	"github.com/spf13/cobra"
)

// scope says where a command acts in a cluster. The help of each command prints
// the sentence, and the reference in docs/cli.md lists the name.
type scope struct{ name, sentence string }

var (
	scopeCluster = scope{"cluster", "Acts on the whole cluster. You can run it on any node."}
	scopeNode    = scope{"this node", "Acts on this node only."}
	scopeHolder  = scope{"its node", "Acts on the node that has the container or volume. You can run it on any node."}
	scopeFiles   = scope{"files", "Works with your own files. It does not change the cluster."}
)

// scopes is keyed by the command's path. A subcommand without an entry has the scope of its parent.
var scopes = map[string]scope{
	"up": scopeCluster, "down": scopeCluster, "plan": scopeCluster, "history": scopeCluster, "rollback": scopeCluster,
	"ps": scopeCluster, "ls": scopeCluster, "scale": scopeCluster, "wait": scopeCluster, "watch": scopeCluster,
	"start": scopeCluster, "stop": scopeCluster, "restart": scopeCluster, "pause": scopeCluster, "unpause": scopeCluster,
	"kill": scopeCluster, "rm": scopeCluster, "logs": scopeCluster, "top": scopeCluster, "stats": scopeCluster, "events": scopeCluster,
	"network": scopeCluster, "secret": scopeCluster, "node": scopeCluster,

	"exec": scopeHolder, "cp": scopeHolder, "port": scopeHolder, "commit": scopeHolder,
	"run": {"this node, or that of its volumes", "Runs on the node that has the service's volumes, otherwise on this node."},

	"build": scopeNode, "pull": scopeNode, "push": scopeNode, "publish": scopeNode, "load": scopeNode, "save": scopeNode,
	"import": scopeNode, "tag": scopeNode, "rmi": scopeNode, "info": scopeNode, "daemon": scopeNode, "version": scopeNode,
	"images": {"cluster; with --all this node", "Lists the stack's containers on all nodes. With --all it lists the images of this node."},

	"login": scopeFiles, "logout": scopeFiles,

	"config": scopeFiles, "config create": scopeCluster, "config ls": scopeCluster, "config rm": scopeCluster,

	"volume": scopeHolder, "volume ls": scopeCluster, "volume adopt": scopeCluster, "volume prune": scopeNode, "volume backups": scopeNode, "volume verify": scopeNode,
	"volume create": {"this node, or --node", "Acts on this node, or on the one that --node names."},

	"system": scopeNode, "system prune": scopeCluster,

	"swarm": scopeCluster, "swarm init": scopeNode, "swarm join": scopeNode, "swarm leave": scopeNode, "swarm snapshot inspect": scopeFiles,
}

// scopeOf returns the scope of a command. A group of commands has none.
func scopeOf(c *cobra.Command) scope {
	if isGroup(c) {
		return scope{}
	}
	for ; c.HasParent(); c = c.Parent() {
		if s, ok := scopes[strings.TrimPrefix(c.CommandPath(), "dhow ")]; ok {
			return s
		}
	}
	return scope{}
}

// isGroup reports whether c only holds other commands. `config` does both.
func isGroup(c *cobra.Command) bool { return c.HasSubCommands() && c.ValidArgsFunction == nil }
