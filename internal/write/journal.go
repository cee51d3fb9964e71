package write

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// rowsPerRead keeps a condition within SQLite's bound on the depth of expressions.
const rowsPerRead = 250

// journal collects the rows that one transaction writes, for the webhook committed. Its methods do
// nothing if it is nil.
//
// The backend gets the entity's columns, whatever the actor may read. So an old row comes from the
// statement with which Tidewire locks it, and the new rows from one read at the end, unless the
// response had to read them whole. A row that is written twice has one entry.
type journal struct {
	into    *outbox.Changes
	entries []*journalEntry
	byName  map[journalName]*journalEntry
	// size estimates the bytes of all rows. Beyond [outbox.MaxEvent], no more are kept or read.
	size int
}

type journalName struct{ entity, id string }

type journalEntry struct {
	outbox.Record
	plan  *plan
	final bool // Row needs no read
}

// newJournal returns nil unless the mutation has the webhook.
func newJournal(ctx context.Context) *journal {
	into := outbox.ChangesOf(ctx)
	if into == nil {
		return nil
	}
	return &journal{into: into, byName: map[journalName]*journalEntry{}}
}

// batchWithOld runs the one batch of an update or a delete, which begins with the assertion of the
// schema. For a journal, it also locks and reads the row.
func (r *run) batchWithOld(ctx context.Context, tx sqltx.Batcher, key json.RawMessage, statements []sqltx.Statement) ([]sqltx.Result, error) {
	if r.in.journal == nil {
		return tx.Batch(ctx, statements)
	}
	lock, err := r.lockStatement(key)
	if err != nil {
		return nil, err
	}
	results, err := tx.Batch(ctx, slices.Insert(statements, 1, lock))
	if err != nil {
		return nil, err
	}
	r.old = first(results[1].Rows)
	return slices.Delete(results, 1, 2), nil
}

// doAndNote does a write, and adds it to the journal.
func (r *run) doAndNote(ctx context.Context) (mutation.Record, error) {
	record, err := r.do(ctx)
	if err != nil {
		return record, err
	}
	return record, r.in.journal.note(r, record)
}

// note adds a write that has succeeded.
func (j *journal) note(r *run, written mutation.Record) error {
	if j == nil {
		return nil
	}
	if r.w.def.Insert == nil && r.old == nil { // The row has appeared between the lock and the write.
		return sqltx.ErrUnbatched
	}
	name := journalName{r.w.entity.Name, string(written.ID)}
	entry := j.byName[name]
	if entry == nil || written.ID == nil {
		null := json.RawMessage("null")
		entry = &journalEntry{Record: outbox.Record{Of: name.entity, ID: written.ID, Old: null, Row: null}, plan: r.plan}
		if r.old != nil && j.size <= outbox.MaxEvent {
			entry.Old = r.seen.Projection.AppendJSON(nil, r.old)
		}
		j.size += len(entry.Old) + max(len(written.Row), r.shownInputBytes())
		j.byName[name] = entry
		j.entries = append(j.entries, entry)
	}
	entry.final = r.w.def.Delete
	if r.hasFinalRow() && j.size <= outbox.MaxEvent {
		entry.Row = r.seen.Projection.AppendJSON(nil, r.now)
		entry.final = true
	}
	return nil
}

// hasFinalRow reports whether the write has read all the entity's columns, and none follows it.
func (r *run) hasFinalRow() bool {
	withheld := func(c int) bool { return r.role != nil && !r.role.mayRead(r.table.Columns[c]) }
	return r.now != nil && !r.w.inSteps && r.w.def.Where == "" && !slices.ContainsFunc(r.seen.Columns, withheld)
}

// shownInputBytes is what the write puts into the entity's columns, which its response may lack.
func (r *run) shownInputBytes() (n int) {
	for _, s := range r.sets {
		if slices.Contains(r.seen.Columns, s.column) {
			for _, leaf := range s.leaves() {
				n += len(r.in.given[leaf.param])
			}
		}
	}
	return n
}

// savepoint returns a function that forgets the rows noted since, for writes that are rolled back
// and done again. A new row may then get another key.
func (j *journal) savepoint() (rewind func()) {
	if j == nil {
		return func() {}
	}
	count, size := len(j.entries), j.size
	return func() {
		for _, entry := range j.entries[count:] {
			delete(j.byName, journalName{entry.Of, string(entry.ID)})
		}
		j.entries = j.entries[:count]
		j.size = size
	}
}

// finish reads the new rows, and reports all changes.
func (j *journal) finish(ctx context.Context, tx Tx) error {
	if j == nil {
		return nil
	}
	*j.into = outbox.Changes{Records: []outbox.Record{}, Truncated: j.size > outbox.MaxEvent}
	if !j.into.Truncated {
		if err := j.readRows(ctx, tx); err != nil {
			return fmt.Errorf("reading the rows of the committed event: %w", err)
		}
	}
	for _, entry := range j.entries {
		j.into.Records = append(j.into.Records, entry.Record)
	}
	return nil
}

func (j *journal) readRows(ctx context.Context, tx Tx) error {
	byEntity := map[string][]*journalEntry{}
	for _, entry := range j.entries {
		if !entry.final && entry.ID != nil {
			byEntity[entry.Of] = append(byEntity[entry.Of], entry)
		}
	}
	var statements []sqltx.Statement
	var firsts []*journalEntry // of each statement
	for _, entries := range byEntity {
		for chunk := range slices.Chunk(entries, rowsPerRead) {
			s, err := selectEntries(chunk)
			if err != nil {
				return err
			}
			statements = append(statements, s)
			firsts = append(firsts, chunk[0])
		}
	}
	if statements == nil {
		return nil
	}
	results, err := batch(ctx, tx, statements)
	for i, result := range results {
		j.fill(firsts[i].Of, firsts[i].plan, result.Rows)
	}
	return err
}

func (j *journal) fill(entity string, p *plan, rows []row.Row) {
	for _, stored := range rows {
		if entry := j.byName[journalName{entity, string(p.table.AppendKey(nil, stored))}]; entry != nil {
			entry.Row = p.seen.Projection.AppendJSON(nil, stored)
		}
	}
}

// selectEntries returns the statement that reads some rows of one entity.
func selectEntries(entries []*journalEntry) (sqltx.Statement, error) {
	p := entries[0].plan
	list := slices.Repeat([]string{"NULL"}, len(p.table.Columns))
	for _, c := range slices.Concat(p.table.Key, p.seen.Columns) {
		list[c] = sqltext.Quote(p.table.Columns[c].Name)
	}
	s := &builder{t: p.table}
	var conditions []string
	for _, entry := range entries {
		keyed, err := p.keyedBy(entry.ID)
		if err != nil {
			return sqltx.Statement{}, err
		}
		var equal []string
		for _, c := range p.table.Key {
			equal = append(equal, list[c]+" = "+s.bind(keyed[c]))
		}
		conditions = append(conditions, strings.Join(equal, " AND "))
	}
	s.text("SELECT ", strings.Join(list, ", "), " FROM ", s.table(), " WHERE ", strings.Join(conditions, " OR "))
	return sqltx.Statement{Select: s.query(), Unprepared: len(entries) > 1}, nil
}
