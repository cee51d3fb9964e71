package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/wire"
)

// QueryOptions configures a [LiveQuery]. The package comment says how callbacks are called.
type QueryOptions struct {
	// OnChange is called with the first rows, after each commit that changes them, and when the
	// query is live again on a later connection. It is also called when the server loses or regains
	// its change feed, which changes [Result.Live].
	OnChange func(Result)
	// OnRefused is called when the server refuses the query or ends it. A denial
	// (TOPIC_FORBIDDEN) has emptied the rows by then, and an outage leaves them. The client asks
	// again: see the package comment. Nil logs the refusal.
	OnRefused func(*wire.Error)
}

// Result is the rows of a live query at one version.
type Result struct {
	// Rows are in the order of the query. The slice is the receiver's own; the JSON in it is shared
	// and must not be changed.
	Rows []json.RawMessage
	// Version counts the commits that changed the rows.
	Version uint64
	// Live means that the rows follow the database. Without a connection they are the last ones
	// that came. While the server has no change feed, it rereads them every few seconds.
	Live bool
	// Ops are the steps from the rows before to these. They are nil if all rows were replaced, or
	// none has changed.
	Ops []Op
}

// Op is one step from one version to the next.
type Op struct {
	// Key is the primary key: the value of its column, or the array of their values.
	Key json.RawMessage
	// Row is the row at the index At after the step. It replaces an earlier row with the same key.
	// It is nil if the step removes the row.
	Row json.RawMessage
	At  int
}

// LiveQuery is one part of a program that follows a live query. Its methods may be called from any
// goroutine.
type LiveQuery struct {
	// Set by Query, then read-only.
	c    *Client
	opts QueryOptions

	// Guarded by Client.mu.
	rows *rows // shared with others until Close
	owed bool  // OnChange was not called yet
}

// Query follows a live query that the server declares, as soon as there is a connection, and on
// each later one until Close. input is encoded as a JSON object with the parameters; nil has none.
//
// Several parts of a program may follow a query with the same input. They share one subscription,
// which ends when the last of them has called Close. Each has its own callbacks, and gets the
// present rows first.
func (c *Client) Query(name string, input any, opts QueryOptions) (*LiveQuery, error) {
	if len(name) < 1 || len(name) > wire.MaxIDBytes {
		return nil, fmt.Errorf("client: query: %w", wire.Errorf(wire.CodeDataInvalid, "a query's name has 1 to %d bytes", wire.MaxIDBytes))
	}
	sorted, err := sortedInput(input)
	if err != nil {
		return nil, fmt.Errorf("client: query: %w", err)
	}
	opts.OnRefused = c.orLog(opts.OnRefused, name)
	q := &LiveQuery{c: c, opts: opts, owed: true}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return nil, ErrStopped
	}
	c.rowsOfLocked(name, sorted).joinLocked(q)
	return q, nil
}

// sortedInput encodes an input so that equal ones have the same text. Numbers stay as they are:
// rounded, two different ones could be the same.
func sortedInput(input any) (json.RawMessage, error) {
	if input == nil {
		return nil, nil
	}
	raw, err := encodeData(input)
	if err != nil {
		return nil, err
	}
	var members map[string]any
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := d.Decode(&members); err != nil || members == nil {
		return nil, wire.Errorf(wire.CodeDataInvalid, "input is not a JSON object")
	}
	if len(members) == 0 {
		return nil, nil
	}
	return wire.Marshal(members)
}

// Rows returns the rows as they were last known: nil before they first came. The slice is the
// caller's own; the JSON in it is shared and must not be changed.
func (q *LiveQuery) Rows() []json.RawMessage { return q.Result().Rows }

// Result returns the rows with their version, and whether they are live.
func (q *LiveQuery) Result() Result {
	q.c.mu.Lock()
	defer q.c.mu.Unlock()
	return q.rows.resultLocked(nil)
}

// Live reports whether the rows follow the database: the server has accepted the query on the
// present connection, and nothing is known to be missing.
func (q *LiveQuery) Live() bool {
	q.c.mu.Lock()
	defer q.c.mu.Unlock()
	return q.rows.currentLocked()
}

// Drifts returns how many times the rows did not have the server's checksum, and were read anew.
// That is a bug, of this package or of the server.
func (q *LiveQuery) Drifts() uint64 {
	q.c.mu.Lock()
	defer q.c.mu.Unlock()
	return q.rows.drifts
}

// Close ends the query for this part of the program. The last rows stay. At most one callback still
// runs: the one that was about to.
func (q *LiveQuery) Close() {
	q.c.mu.Lock()
	defer q.c.mu.Unlock()
	q.rows.leaveLocked(q)
}

func (q *LiveQuery) closed() bool {
	q.c.mu.Lock()
	defer q.c.mu.Unlock()
	return q.rows.phase == closed
}

// changedLocked returns the call of OnChange. The first one has all rows. While the database denies
// the query, a call of OnRefused follows.
func (q *LiveQuery) changedLocked(ops []Op) func() {
	if q.owed {
		ops, q.owed = nil, false
	}
	denied := q.rows.denied
	if q.opts.OnChange == nil && !denied {
		return nil
	}
	r := q.rows.resultLocked(slices.Clone(ops))
	return func() {
		if q.opts.OnChange != nil && !q.closed() { // by the callback of another
			q.opts.OnChange(r)
		}
		if denied && !q.closed() {
			q.opts.OnRefused(wire.Errorf(wire.CodeTopicForbidden, "the database's policies or grants deny this query"))
		}
	}
}
