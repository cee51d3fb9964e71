package client

import (
	"encoding/json"
	"iter"
	"slices"

	"github.com/tidewire/tidewire/internal/base/rowedit"
	"github.com/tidewire/tidewire/wire"
)

// rows is a subscription to a live query, for all parts of the program that follow the query with
// the same input: the server accepts one for each connection.
type rows struct {
	life

	// Set by rowsOfLocked, then read-only.
	input json.RawMessage

	// Guarded by Client.mu.
	followers []*LiveQuery // in the order in which they came
	qid       string       // names the rows on this connection
	list      list
	afresh    bool // the next subscribe asks for all rows, not for what changed
	distrust  bool // the snapshot did not have its own checksum: asking again would not help
	stale     bool // the server has said that it cannot follow the database
	denied    bool // a policy denies the query, and the server sends rows when that ends
	drifts    uint64
	page      pageShape
	parts     []byte            // the beginning of a frame that arrives in parts, or nil
	offered   []json.RawMessage // the rows of another window that the next snapshot may refer to
}

// rowsOfLocked returns the rows of a query with an input. If nobody follows them, it begins to.
func (c *Client) rowsOfLocked(name string, input json.RawMessage) *rows {
	for _, s := range c.subs {
		if r, ok := s.source.(*rows); ok && r.name == name && string(r.input) == string(input) {
			return r
		}
	}
	r := &rows{input: input}
	r.life = life{c: c, source: r, name: name, onRefused: r.tellAll}
	r.beginLocked()
	return r
}

// joinLocked adds a follower. It gets the rows that are there, or what the others wait for. If the
// server has refused the query, it is asked again.
func (r *rows) joinLocked(q *LiveQuery) {
	q.rows = r
	r.followers = append(r.followers, q)
	switch {
	case r.liveLocked():
		conn := r.c.conn
		conn.work.Go(func() { conn.greet(q) })
	case r.phase == refused:
		r.askLocked()
	}
}

// greet calls OnChange with the rows that were there before a follower, unless a change has done so
// meanwhile. It waits for the reader's callbacks, and the reader for this one.
func (conn *connection) greet(q *LiveQuery) {
	conn.calling <- struct{}{}
	defer func() { <-conn.calling }()
	conn.c.mu.Lock()
	var call func()
	if q.owed && q.rows.liveLocked() { // otherwise it is told when the rows are live again
		call = q.changedLocked(nil)
	}
	conn.c.mu.Unlock()
	if call != nil {
		call()
	}
}

// leaveLocked takes a follower out, and gives it rows of its own that do not change any more. With
// the last one the subscription ends.
func (r *rows) leaveLocked(q *LiveQuery) {
	if r.phase == closed {
		return
	}
	r.followers = slices.DeleteFunc(slices.Clone(r.followers), func(o *LiveQuery) bool { return o == q })
	if len(r.followers) == 0 {
		r.endLocked()
		return
	}
	q.rows = &rows{life: life{phase: closed}, list: r.list, drifts: r.drifts}
}

// tellAll tells each follower of a refusal.
func (r *rows) tellAll(e *wire.Error) {
	r.c.mu.Lock()
	followers := slices.Clone(r.followers)
	r.c.mu.Unlock()
	for _, q := range followers {
		if !q.closed() {
			q.opts.OnRefused(e)
		}
	}
}

// currentLocked reports whether the rows follow the database.
func (r *rows) currentLocked() bool { return r.liveLocked() && !r.stale && !r.denied }

func (r *rows) resultLocked(ops []Op) Result {
	return Result{Rows: slices.Clone(r.list.rows), Version: r.list.version, Live: r.currentLocked(), Ops: ops}
}

// changedLocked returns the calls of OnChange.
func (r *rows) changedLocked(ops []Op) func() {
	var calls []func()
	for _, q := range r.followers {
		if call := q.changedLocked(ops); call != nil {
			calls = append(calls, call)
		}
	}
	return func() {
		for _, call := range calls {
			call()
		}
	}
}

// requestLocked asks for what has changed since the rows that are known, or for all rows.
func (r *rows) requestLocked() outgoing {
	out := outgoing{Query: r.name, Input: r.input, Shape: true, Parts: true, Edits: true, OrderSum: true, Together: true}
	// A repeated request leaves the offer as it is, because its answer may be on the way.
	if r.phase != asked && r.phase != live {
		out.Have = r.offerLocked()
	}
	switch {
	case r.afresh:
		out.Since = &outgoingSince{Offset: new(uint64)}
	case r.list.epoch != "":
		at := r.list.version
		out.Since = &outgoingSince{Offset: &at, Epoch: r.list.epoch, Sum: r.list.digest()}
	}
	return out
}

// subscribedLocked takes an answer. A server also says by itself that the rows have another qid
// from here on.
func (r *rows) subscribedLocked(m *incoming, first bool) func() {
	r.qid, r.page = m.QID, pageShape{}
	r.stale = m.Stale
	r.parts = nil
	_ = json.Unmarshal(m.Shape, &r.page)           // a query without an entity has none
	r.behind = m.Recovered == nil || !*m.Recovered // a snapshot follows
	if r.behind {
		return nil
	}
	r.offered = nil
	r.denied = false
	if m.Offset != nil && m.Epoch != r.list.epoch { // another node may count otherwise
		r.list.version, r.list.epoch = *m.Offset, m.Epoch
	}
	if !first && !slices.ContainsFunc(r.followers, func(q *LiveQuery) bool { return q.owed }) {
		return nil
	}
	return r.changedLocked(nil)
}

// forbidLocked drops the rows. A server that denies a resume sends no empty snapshot.
func (r *rows) forbidLocked() func() {
	hadRows := len(r.list.rows) > 0
	r.list = list{rows: r.list.rows[:0:0]}
	if !hadRows {
		return nil
	}
	return r.changedLocked(nil)
}

func (r *rows) beatLocked(bool) bool { return false }

// outlivesRefusal is false because the server also refuses a live query when it cannot read the
// rows of new rights. The query has ended then.
func (r *rows) outlivesRefusal() bool { return false }

func (r *rows) closeLocked() {
	r.parts = nil
	r.offered = nil
}

// liveRowsLocked yields the rows that the server follows for this client.
func (c *Client) liveRowsLocked() iter.Seq[*rows] {
	return func(yield func(*rows) bool) {
		for _, s := range c.subs {
			if r, ok := s.source.(*rows); ok && r.phase == live && !yield(r) {
				return
			}
		}
	}
}

// showLocked changes the rows that a snapshot or a patch is about.
func (c *Client) showLocked(m *incoming) func() {
	for r := range c.liveRowsLocked() {
		switch {
		case r.qid != m.QID:
		case m.Type == wire.TypeSnapshot:
			return r.snapshotLocked(m)
		default:
			return r.patchLocked(m)
		}
	}
	return nil
}

// statusLocked notes that the server has lost or regained the database's changes for a query.
func (c *Client) statusLocked(m *incoming) func() {
	for r := range c.liveRowsLocked() {
		if r.qid != m.QID || r.stale == m.Stale {
			continue
		}
		r.stale = m.Stale
		if !r.behind && !r.denied { // otherwise the rows that are on their way tell the followers
			return r.changedLocked(nil)
		}
	}
	return nil
}

func (r *rows) snapshotLocked(m *incoming) func() {
	r.parts = nil
	next, err := r.listOfLocked(m)
	if m.Items != nil && (err != nil || !next.fits(m)) {
		// The server has referred to other rows than these: short checksums can collide.
		r.behind = true
		r.afresh = true
		r.repairLocked()
		return nil
	}
	if err != nil {
		r.c.log.Error("invalid snapshot", "query", r.name, "error", err)
		return nil
	}
	r.distrust = m.Sum != next.digest()
	if r.distrust {
		r.drifts++
		r.c.log.Error("snapshot checksum mismatch", "query", r.name, "version", m.Version)
	}
	r.list, r.behind, r.afresh = next, false, false
	r.denied = m.Denied
	return r.changedLocked(nil)
}

// listOfLocked returns the rows of a snapshot. Its items refer to the rows that were offered, or
// else to the present ones.
func (r *rows) listOfLocked(m *incoming) (list, error) {
	earlier := r.offered
	r.offered = nil
	if m.Items == nil {
		return newList(m)
	}
	if earlier == nil {
		earlier = r.list.rows
	}
	expanded, err := rowedit.Expand(m.Items, earlier)
	if err != nil {
		return list{}, err
	}
	m.Rows = expanded
	return newList(m)
}

func (r *rows) patchLocked(m *incoming) func() {
	switch {
	case r.behind || m.Version <= r.list.version:
		return nil
	case m.Version != r.list.version+1:
		r.gapLocked(m.Version)
		return nil
	}
	next, ops, err := r.list.patched(m)
	if err == nil && m.Sum != next.digest() && !r.distrust {
		err = errSum
	}
	if err != nil {
		r.drifts++
		r.c.log.Error("live query out of sync; requesting a snapshot", "query", r.name, "version", m.Version, "error", err)
		r.behind, r.afresh = true, true
		r.repairLocked()
		return nil
	}
	r.list = next
	r.repairs = 0
	return r.changedLocked(ops)
}

// gapLocked asks for the patches before version next. If the last repair has not led to a patch
// that could be applied, it asks for a snapshot instead.
func (r *rows) gapLocked(next uint64) {
	r.behind = true
	if r.repairs > 0 {
		r.afresh = true
	}
	r.c.log.Debug("gap detected; requesting missed patches", "query", r.name, "version", r.list.version, "next", next, "snapshot", r.afresh)
	r.repairLocked()
}
