package documents

import (
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// tables finds the open documents by the rows that the feed delivers.
type tables struct {
	mu     sync.Mutex            // guards below, all that it holds, and the fields of documents that say so
	byName map[row.Name][]*table // one for each [target]
	// truncated has the position of the last truncation of each table.
	truncated map[row.Name]feed.Position
}

func (ts *tables) truncatedAt(t *row.Table) feed.Position {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.truncated[t.Name]
}

// table is a table of updates that has open documents.
type table struct {
	identity []string
	byKey    map[string]*document
	// byAnchor has each document under the id of one of its rows, at first the largest. PostgreSQL
	// reports only the id of a deleted row, and this tells when a backend has emptied a document.
	byAnchor map[row.Value]*document
	// byRow has each document under the ids of its other rows too, so that the loss of any is
	// noticed. Unlike the anchor, these may be replaced by a compaction without a new read.
	byRow map[row.Value]*document
}

// watchedRows bounds the entries of a document in [table.byRow].
const watchedRows = 2 * compactAbove

// keyText is the same for equal keys whose columns have different types.
func keyText(key []row.Value) string {
	var text []byte
	for _, v := range key {
		if !v.IsNull() {
			text = strconv.AppendQuote(text, string(row.AppendText(nil, v)))
		}
	}
	return string(text)
}

// acquire returns the document of a key, which it creates if it is not open. Each call needs one of
// release.
func (ts *tables) acquire(l *layout, key []row.Value, create func() *document) (d *document, created bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.tableLocked(l)
	d, open := t.byKey[keyText(key)]
	if !open {
		d = create()
		d.table = t
		t.byKey[keyText(key)] = d
	}
	d.users++
	return d, !open
}

func (ts *tables) tableLocked(l *layout) *table {
	for _, t := range ts.byName[l.Updates.Name] {
		if slices.Equal(t.identity, l.identity) {
			return t
		}
	}
	t := &table{identity: l.identity, byKey: map[string]*document{}, byAnchor: map[row.Value]*document{}, byRow: map[row.Value]*document{}}
	if ts.byName == nil {
		ts.byName = map[row.Name][]*table{}
	}
	ts.byName[l.Updates.Name] = append(ts.byName[l.Updates.Name], t)
	return t
}

// release reports whether the last user has left. The feed then no longer finds the document.
func (ts *tables) release(d *document) bool {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	d.users--
	if d.users > 0 {
		return false
	}
	d.setAnchorLocked(row.Value{})
	d.forgetAllRowsLocked()
	delete(d.table.byKey, keyText(d.key))
	return true
}

// watchRows notes the rows that a load has found.
func (ts *tables) watchRows(d *document, anchor row.Value, ids []row.Value) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if d.users == 0 || anchor.IsNull() {
		return
	}
	d.setAnchorLocked(anchor)
	for _, id := range ids {
		d.watchRowLocked(id)
	}
}

func (d *document) watchRowLocked(id row.Value) {
	if d.rows == nil {
		d.rows = map[row.Value]struct{}{}
	}
	if len(d.rows) < watchedRows {
		d.rows[id] = struct{}{}
		d.table.byRow[id] = d
	}
}

func (ts *tables) forgetAllRows(d *document) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	d.forgetAllRowsLocked()
}

func (d *document) forgetAllRowsLocked() {
	for id := range d.rows {
		if d.table.byRow[id] == d {
			delete(d.table.byRow, id)
		}
	}
	d.rows = nil
}

// forgetRows is told of the rows that this node replaces by their union.
func (ts *tables) forgetRows(l *layout, rows []row.Row) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, t := range ts.byName[l.Updates.Name] {
		for _, r := range rows {
			t.forgetRowLocked(r[0])
		}
	}
}

// forgetRowLocked returns the document of the row, or nil if it was not watched.
func (t *table) forgetRowLocked(id row.Value) *document {
	d := t.byRow[id]
	if d != nil {
		delete(t.byRow, id)
		delete(d.rows, id)
	}
	return d
}

func (d *document) setAnchorLocked(id row.Value) {
	if d.table.byAnchor[d.anchor] == d {
		delete(d.table.byAnchor, d.anchor)
	}
	d.anchor = id
	if !id.IsNull() {
		d.table.byAnchor[id] = d
	}
}

func (ts *tables) documents() (all []*document) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, targets := range ts.byName {
		for _, t := range targets {
			all = slices.AppendSeq(all, maps.Values(t.byKey))
		}
	}
	return all
}

// tap is the service as the change feed sees it.
type tap struct{ *Service }

// Reset implements [feed.Sink].
func (t tap) Reset(feed.Position, string) {
	t.resets.Add(1)
	t.inserted.Store(true)
	for _, d := range t.tables.documents() {
		d.reread()
	}
	t.repairs.wakeAll()
}

// Commit implements [feed.Sink].
func (t tap) Commit(tx *feed.Tx) {
	t.repairs.follow(tx)
	t.tables.mu.Lock()
	defer t.tables.mu.Unlock()
	queues := t.queues.Load()
	// shrunk has the documents that have lost rows, and have not got the row of a compaction.
	shrunk := map[*document]bool{}
	for i := range tx.Changes {
		change := &tx.Changes[i]
		name := change.Table.Identity()
		if change.Op != feed.Delete && queues != nil && slices.Contains(*queues, name) {
			t.inserted.Store(true)
		}
		if change.Op == feed.Truncate {
			t.tables.truncated[name] = tx.Position
		}
		for _, table := range t.tables.byName[name] {
			table.routeLocked(tx, change, shrunk)
		}
	}
	for d := range shrunk {
		d.reread()
	}
}

func (t *table) routeLocked(tx *feed.Tx, change *feed.Change, shrunk map[*document]bool) {
	switch change.Op {
	case feed.Insert:
		// Where the feed joins transactions, an insert can be an unrelated edit.
		if d := t.routeInsertLocked(tx, change); d != nil && !sqldialect.Of(change.Table.Engine).JoinsCommits {
			delete(shrunk, d)
		}
	case feed.Delete:
		if d := t.forgetRowLocked(change.Table.KeyOf(change.Old)); d != nil {
			shrunk[d] = true
		}
		if d := t.byAnchor[change.Table.KeyOf(change.Old)]; d != nil {
			d.setAnchorLocked(row.Value{})
			d.reread()
		}
	case feed.Update:
		if d := t.byAnchor[change.Table.KeyOf(change.New)]; d != nil { // the row may have left it
			d.reread()
		}
		if key, known := t.keyOf(change); !known {
			t.rereadLocked()
		} else if d := t.byKey[key]; d != nil {
			d.reread()
		}
	default:
		t.rereadLocked()
	}
}

// routeInsertLocked returns the open document of the row, or nil.
func (t *table) routeInsertLocked(tx *feed.Tx, change *feed.Change) *document {
	key, known := t.keyOf(change)
	if !known {
		t.rereadLocked()
		return nil
	}
	d := t.byKey[key]
	if d == nil {
		return nil
	}
	id := change.Table.KeyOf(change.New)
	if d.anchor.IsNull() {
		d.setAnchorLocked(id)
	}
	d.watchRowLocked(id)
	if column := change.Table.Column(dataColumn); column < 0 || change.New[column].Kind() == row.Absent {
		d.reread()
	} else {
		d.arrive(arrival{row.Row{id, change.New[column]}, &feed.Tx{ID: tx.ID, Position: tx.Position}})
	}
	return d
}

// keyOf returns the key of the document of a change's new row, if the feed has sent it.
func (t *table) keyOf(change *feed.Change) (text string, known bool) {
	key := make([]row.Value, len(t.identity))
	for i, name := range t.identity {
		column := change.Table.Column(name)
		if column < 0 {
			return "", false
		}
		key[i] = change.New[column]
	}
	if slices.ContainsFunc(key, func(v row.Value) bool { return v.Kind() == row.Absent }) {
		return "", false
	}
	return keyText(key), true
}

func (t *table) rereadLocked() {
	for _, d := range t.byKey {
		d.reread()
	}
}
