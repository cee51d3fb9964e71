package webhooks

import (
	"encoding/json"
	"strconv"
)

// This file is the stored format, which docs/internals/webhooks.md describes. The number in the
// names of the logs is its version.

const (
	partitions = 16
	nodesLog   = "webhooks/1/nodes"
	// entryBytes bounds the estimated size of an entry. JSON escapes can multiply it by six, which
	// is still within what a store accepts.
	entryBytes = 128 << 10
)

func changesLog(partition int) string { return "webhooks/1/changes/" + strconv.Itoa(partition) }
func stateLog(partition int) string   { return "webhooks/1/state/" + strconv.Itoa(partition) }

// The types of entries.
const (
	typeReport   = "report"
	typeNotices  = "notices"
	typeEvict    = "evict"
	typeReset    = "reset"
	typeSnapshot = "snapshot"
	typeAck      = "ack"
	typeRetry    = "retry"
)

// changeEntry is an entry of a partition's log of changes.
type changeEntry struct {
	Type string `json:"type"`
	Node string `json:"node,omitempty"`
	// First begins a report of all that the node holds. Reports of a node count only after it.
	First   bool     `json:"first,omitempty"`
	Changes []change `json:"changes,omitempty"`
	// Events are notices, which lack their numbers and times.
	Events []Event `json:"events,omitempty"`
}

// change says that a node holds a subject, or has released it.
type change struct {
	Subject
	Released bool            `json:"r,omitempty"`
	Want     Want            `json:"w,omitempty"`
	Data     json.RawMessage `json:"d,omitempty"`
}

// stateEntry is an entry of a partition's log of state: a part of a snapshot, an
// acknowledgement, or the end of a batch that has failed.
type stateEntry struct {
	Type string `json:"type"`
	// Seq is the last event that a snapshot has numbered, or that the backend has acknowledged.
	Seq uint64 `json:"seq"`
	// Retry is the last event of the batch that is being retried.
	Retry uint64 `json:"retry,omitempty"`

	Part int  `json:"part,omitempty"`
	Last bool `json:"last,omitempty"`
	// Offset and LogEpoch are the position in the log of changes that the snapshot includes.
	Offset   uint64          `json:"offset,omitempty"`
	LogEpoch string          `json:"logEpoch,omitempty"`
	Epoch    string          `json:"epoch,omitempty"`
	Nodes    []string        `json:"nodes,omitempty"`
	Subjects []storedSubject `json:"subjects,omitempty"`
	Events   []Event         `json:"events,omitempty"`
}

type storedSubject struct {
	Subject
	holding
}

// heartbeat is an entry of the log of nodes.
type heartbeat struct {
	Node    string `json:"node"`
	Leaving bool   `json:"leaving,omitempty"`
	// Missing lists, by node, the partitions whose owner needs that node's full report.
	Missing map[string][]int `json:"missing,omitempty"`
}
