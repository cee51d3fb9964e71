package activity

import (
	"slices"
	"time"
)

const (
	maxWrites = 1000
	// MaxRows bounds the rows that a [Write] names.
	MaxRows = 100
)

// Write is a mutation that has taken effect.
type Write struct {
	Time        time.Time
	Actor, Name string
	Rows        []Row
	// Omitted counts the rows beyond [MaxRows].
	Omitted int
	// MatchedNone means that Rows is empty because the write has changed no row.
	MatchedNone bool
}

// Row names a row by its entity and its primary key as JSON. An empty key stands for rows of the
// entity whose keys were not recorded.
type Row struct{ Entity, Key string }

// Applied remembers a write, and forgets the oldest beyond 1,000. The tracker may be nil.
func (t *Tracker) Applied(w Write) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writes = append(t.writes[max(0, len(t.writes)+1-maxWrites):], w)
}

// Writes returns the last writes, oldest first.
func (t *Tracker) Writes() []Write {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.writes)
}
