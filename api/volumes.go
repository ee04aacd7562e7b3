package api

import (
	"encoding/json"
	"net/http"
	"net/url"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// BackupMode says what happens to the users of a volume during a backup.
type BackupMode = stack.BackupMode

// The modes. Users that were paused or stopped are always resumed.
const (
	BackupLive  = stack.BackupLive // they run on
	BackupPause = stack.BackupPause
	BackupStop  = stack.BackupStop
)

// BackupRequest is the body of POST /dhow/v1/volumes/{name}/backup.
type BackupRequest struct {
	To   string     `json:"to"`             // repository: a path or file:// on the daemon's machine
	Mode BackupMode `json:"mode,omitempty"` // "": pause
	Node string     `json:"node,omitempty"` // of the volume, by ID or hostname, when several have one of the name
}

// Backup describes one backup in a repository.
type Backup = stack.Backup

// VerifyRequest is the body of POST /dhow/v1/backups/verify.
type VerifyRequest struct {
	From string `json:"from"`
	Name string `json:"name"` // a backup's ID, or a volume: all of its backups
}

// BackupCheck is the result of verifying one backup.
type BackupCheck = stack.BackupCheck

// RestoreRequest is the body of POST /dhow/v1/backups/restore.
type RestoreRequest struct {
	From string     `json:"from"`
	Name string     `json:"name"`           // a backup's ID, or a volume: its latest
	As   string     `json:"as,omitempty"`   // name of a new volume; "": in place
	Mode BackupMode `json:"mode,omitempty"` // for the users of the volume, in place; "": stop
	Node string     `json:"node,omitempty"` // of the volume, by ID or hostname, should it be made or several have one of its name; "": its own, or the one that answers
}

// RestoreResult says what a restore or an import wrote.
type RestoreResult = stack.RestoreResult

// VolumePlace is the answer of GET /dhow/v1/volumes/{name}/node.
type VolumePlace struct {
	Node string `json:"node,omitempty"` // ID of the node whose volume services use; "": none yet
}

// VolumeBinding is that answer with the fields that later releases added.
type VolumeBinding struct {
	VolumePlace
	Lost  bool     `json:"lost,omitempty"`  // the volume is missing from that node's disk
	Spare []string `json:"spare,omitempty"` // IDs of the nodes with a copy that services do not use
}

// VolumeCopy is an element of the answer of GET /dhow/v1/volumes.
type VolumeCopy = stack.VolumeCopy

// VolumeUsage is the answer of GET /dhow/v1/volumes/{name}/usage.
type VolumeUsage struct {
	Size     int64     `json:"size"`     // bytes on disk
	LastUsed time.Time `json:"lastUsed"` // last mount, unmount or write, by the node's clock
	Mounted  bool      `json:"mounted,omitempty"`
}

// WarningsHeader follows an exported volume, as a trailer: what could not be kept
// as it was, a JSON list of strings.
const WarningsHeader = "Dhow-Warnings"

// SetWarnings puts the list into the trailer of an answer, which has to announce it.
func SetWarnings(h http.Header, list []string) {
	if data, err := json.Marshal(list); err == nil && len(list) > 0 { // plain data
		h.Set(WarningsHeader, url.QueryEscape(string(data))) // names of files may have any bytes
	}
}

// Warnings are what SetWarnings has put there, once the body was read to its end.
func Warnings(trailer http.Header) (list []string) {
	data, err := url.QueryUnescape(trailer.Get(WarningsHeader))
	if err != nil || json.Unmarshal([]byte(data), &list) != nil {
		return nil // none, or an older release
	}
	return list
}

// SetAsideLabel is on a volume that was given another name, as the one of its own
// name had been restored on another node. Its value is that name.
const SetAsideLabel = "dhow.set-aside"
