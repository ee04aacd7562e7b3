package upgrade

import (
	"cmp"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"strings"
)

// moved maps the released name of a Go type to its current one. JSON does not carry
// these names, so the fields of such a type are compared under the new name.
var moved = map[string]string{
	"api.Backup":                 "stack.Backup",
	"api.BackupCheck":            "stack.BackupCheck",
	"api.BackupMode":             "stack.BackupMode",
	"api.Location":               "stack.Location",
	"api.Peer":                   "stack.Peer",
	"api.RestoreResult":          "stack.RestoreResult",
	"api.Revision":               "stack.Revision",
	"api.ServiceStatus":          "stack.ServiceStatus",
	"api.StackNode":              "stack.TaskNode",
	"api.StackStatus":            "stack.Status",
	"cluster.Papers":             "cluster.Certificates",
	"cluster.Peer":               "cluster.Contact",
	"cluster.Revision":           "stack.Revision",
	"cluster.ServiceStatus":      "stack.ServiceStatus",
	"cluster.StackStatus":        "stack.Status",
	"cluster/dispatch.beat":      "cluster/dispatch.heartbeat",
	"cluster/dispatch.cached":    "cluster/dispatch.cacheFile",
	"cluster/dispatch.news":      "cluster/dispatch.wireDelta",
	"cluster/dispatch.notice":    "cluster/dispatch.wireRecord",
	"cluster/dispatch.taskItem":  "cluster/dispatch.taskValue",
	"cluster/dispatch.topicNews": "cluster/dispatch.wireDirectory",
	"cluster/node.contact":       "cluster/node.managerAddr",
	"cluster/node.kept":          "cluster/node.retainRequest",
	"cluster/node.member":        "cluster/node.memberRecord",
	"cluster/node.place":         "cluster/node.attachment",
	"cluster/node.portsAsked":    "cluster/node.portsRequest",
	"cluster/node.portsTaken":    "cluster/node.portsResponse",
	"cluster/node.refusal":       "cluster/node.errorResponse",
	"cluster/node.renewal":       "cluster/node.renewRequest",
	"cluster/node.standing":      "cluster/node.standingResponse",
	"cluster/node.taken":         "cluster/node.fetchStatus",
	"stack/plan.Action":          "stack.StepAction",
	"stack/plan.Kind":            "stack.StepKind",
	"stack/plan.Step":            "stack.Step",
	"volumes/backup.Info":        "stack.Backup",
	"volumes/backup.Mode":        "stack.BackupMode",
	"volumes/backup.Result":      "stack.RestoreResult",
}

// underlying spells out the types that were given a name after their release.
var underlying = map[string]string{"dispatch.digest": "[]uint64"}

var typeName = regexp.MustCompile(`[A-Za-z][\w.]*`)

// currentType rewrites a type expression of pkg with qualified, current names.
func currentType(pkg, expr string) string {
	return typeName.ReplaceAllStringFunc(expr, func(name string) string {
		if token.IsKeyword(name) || types.Universe.Lookup(name) != nil {
			return name
		}
		if !strings.Contains(name, ".") {
			name = path.Base(pkg) + "." + name
		}
		for from, to := range moved {
			if path.Base(from) == name {
				return path.Base(to)
			}
		}
		return cmp.Or(underlying[name], name)
	})
}
