package api

import "time"

// LogLine is a line of GET /dhow/v1/stacks/{name}/logs. A line of output that
// exceeds 256 KiB arrives in several pieces.
type LogLine struct {
	Time      time.Time `json:"time"` // by the clock of the container's node
	Service   string    `json:"service"`
	Container string    `json:"container"`           // name
	ID        string    `json:"id"`                  // of the container
	Node      string    `json:"node"`                // hostname
	Stream    string    `json:"stream"`              // "stdout" or "stderr"
	Text      string    `json:"text"`                // includes the line end, if there is one
	Data      []byte    `json:"data,omitempty"`      // the exact bytes, only when they are not valid UTF-8
	Continued bool      `json:"continued,omitempty"` // this piece continues the previous one of the same container and stream
}

// StreamStatus is a line in a stream of logs or events that describes the
// stream itself. Exactly one field is set.
type StreamStatus struct {
	Missing *Missing `json:"missing,omitempty"` // the stream continues without this node until it answers again
	Failed  string   `json:"failed,omitempty"`  // the stream cannot continue, and is cut off after this line
}
