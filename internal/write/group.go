package write

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// The items of a group share their round trips, and still have the outcome of one write after the
// other. The code of each single write runs twice:
//
//  1. Planning. All writes make their checks side by side, and stop at the statement that would
//     change a row. That gives each a script: its checks, that statement, and the reads after it.
//  2. The database runs all scripts in one batch, in the order of the items.
//  3. Replay. Each write gets the results of its script, and decides by these alone. Only an insert
//     may ask for more, because its key was not known: see [run.requireUnchanged].
//
// The group ends before the first item that fails or departs from its script. If scripts have run
// by then, they are rolled back, and those of the earlier items run again.

const (
	// groupBytes is about what the statements and the rows of a group take.
	groupBytes = 8 << 20
	// maxBatchRows bounds the bytes of rows that one batch keeps, whatever was expected.
	maxBatchRows = 12 << 20
)

// group is some consecutive items of a list.
type group struct {
	*list
	members []*member
}

// member is one item of a group. It is the transaction of that item's write.
type member struct {
	*suspended
	item   item
	phase  phase
	script []sqltx.Statement
	// following are the reads that the write has announced with its change.
	following []sqltx.Statement
	inserts   bool
	// unread are the results of the end of the script, which the replay has not asked for yet.
	unread []sqltx.Result

	// Both runs of the write must use the same generated values.
	ids         map[int]json.RawMessage // by column
	keyDefaults row.Row
	// newKey identifies the row that an upsert expects to insert.
	newKey string
}

// phase is the state of a member. It goes through them in order, and skips changing if its write
// has nothing to change.
type phase int

const (
	checking phase = iota
	changing       // the next batch changes rows
	planned
	replaying
)

// Batch implements [sqltx.Batcher].
func (m *member) Batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	switch m.phase {
	case checking:
		m.script = append(m.script, statements...)
		return m.suspended.Batch(ctx, statements)
	case changing:
		m.script = slices.Concat(m.script, statements, m.following)
		m.phase = planned
	case replaying:
		return m.replay(ctx, statements)
	}
	return nil, sqltx.ErrUnbatched
}

// Select implements [Tx].
func (m *member) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	return selectInBatch(ctx, m, q)
}

func (m *member) replay(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	if len(m.unread) == 0 && m.inserts {
		return m.suspended.Batch(ctx, statements)
	}
	same := func(a, b sqltx.Statement) bool { return a.SQL == b.SQL && reflect.DeepEqual(a.Args, b.Args) }
	n, rest := len(statements), m.script[len(m.script)-len(m.unread):]
	if n > len(rest) || !slices.EqualFunc(statements, rest[:n], same) {
		return nil, sqltx.ErrUnbatched
	}
	results := m.unread[:n:n]
	m.unread = m.unread[n:]
	return results, nil
}

// member returns nil unless the write belongs to a group.
func (r *run) member() *member {
	m, _ := r.tx.(*member)
	return m
}

// announce says that the next batch of the write changes rows. following, which may be nil, returns
// the statements with which the write goes on if all is well.
func (r *run) announce(following func() ([]sqltx.Statement, error)) {
	m := r.member()
	if m == nil || m.phase != checking {
		return
	}
	m.phase = changing
	m.inserts = r.w.def.Insert != nil
	if following != nil {
		m.following, _ = following() // The replay meets the same error.
	}
}

// newID returns the value of $new.uuid or $new.uuid7 for a column.
func (r *run) newID(s set) json.RawMessage {
	return r.sameInReplay(s.column, makeUUID(s.param, r.table.Columns[s.column].Type.Kind))
}

// sameInReplay returns the first random value that a member of a group has made for a column.
func (r *run) sameInReplay(column int, value json.RawMessage) json.RawMessage {
	m := r.member()
	if m == nil {
		return value
	}
	if m.ids[column] == nil {
		m.ids[column] = value
	}
	return m.ids[column]
}

// requireUnchanged rejects the late read of an inserted row that differs from the one which the
// rules have judged. A trigger of a later item may have repaired what they should have rejected.
func (r *run) requireUnchanged(judged, stored row.Row) error {
	if r.within == nil || judged == nil || stored == nil {
		return nil
	}
	for _, c := range slices.Concat(r.ruleColumns(), r.w.policyColumns(r.plan)) {
		t := r.table.Columns[c].Type
		if string(row.AppendJSON(nil, t, judged[c])) != string(row.AppendJSON(nil, t, stored[c])) {
			return r.requireAlone()
		}
	}
	return nil
}

// requireAlone fails in a group. Elsewhere it keeps the next item from starting one.
func (r *run) requireAlone() error {
	if r.member() != nil {
		return sqltx.ErrUnbatched
	}
	if r.within != nil {
		r.within.last.needsOwnTurn = true
	}
	return nil
}

// writeGroup writes some items, or fewer, and returns the records of those.
func (l *list) writeGroup(ctx context.Context, items []item) (records []mutation.Record, err error) {
	g := &group{list: l}
	for _, it := range items {
		g.members = append(g.members, &member{item: it, ids: map[int]json.RawMessage{}})
	}
	l.speculation.postpone(command("SAVEPOINT items"))
	rewind := l.in.journal.savepoint()
	if err := g.plan(ctx); err != nil {
		return nil, err
	}
	for {
		l.speculation.postpone(command("ROLLBACK TO items"))
		rewind()
		tried := len(g.members)
		if err := g.apply(ctx); err != nil {
			return nil, err
		}
		if len(g.members) == tried {
			break
		}
		l.rollbacks++
		if l.rollbacks > maxRollbacks {
			g.members = nil
		}
	}
	l.speculation.postpone(command("RELEASE items"))
	l.speculation.separate = true
	for _, m := range g.members {
		records = append(records, m.record)
	}
	return records, nil
}

// endBefore removes the first member for which f holds, and all after it.
func (g *group) endBefore(f func(*member) bool) {
	if i := slices.IndexFunc(g.members, f); i >= 0 {
		g.members = g.members[:i]
	}
}

func (g *group) plan(ctx context.Context) error {
	err := g.runWrites(ctx, func(m *member, _ *mutation.Record, err error) error {
		if m.phase == planned {
			return nil
		}
		return err
	})
	inserted := map[string]bool{}
	g.endBefore(func(m *member) bool {
		repeated := inserted[m.newKey]
		inserted[m.newKey] = m.newKey != ""
		return repeated
	})
	return err
}

// apply runs the scripts, and replays the writes. If it removes members, it must be rolled back.
func (g *group) apply(ctx context.Context) error {
	tried := len(g.members)
	end := sqltx.Statement{Boundary: g.speculation.boundary}
	results, err := g.send(ctx, func(m *member) []sqltx.Statement { return append(slices.Clip(m.script), end) })
	if err != nil || len(g.members) < tried {
		return err
	}
	for i, m := range g.members {
		m.phase = replaying
		m.unread = results[i][:len(m.script)]
	}
	spent := g.spent
	return g.runWrites(ctx, func(m *member, record *mutation.Record, err error) error {
		spent += g.trim(record)
		if spent > g.w.budget() || len(m.unread) > 0 {
			record.Row = nil
			return sqltx.ErrUnbatched
		}
		return err
	})
}

// runWrites runs the writes of the members side by side. judge has the last word on each outcome.
func (g *group) runWrites(ctx context.Context, judge func(*member, *mutation.Record, error) error) error {
	for _, m := range g.members {
		g.speculation.suspend(func(tx Tx) (mutation.Record, error) {
			m.suspended = tx.(*suspended)
			record, err := g.write(ctx, m, g.step, m.item)
			err = judge(m, &record, err)
			return record, err
		})
		defer m.abandon()
	}
	for {
		g.endBefore(func(m *member) bool { return m.err != nil })
		if !slices.ContainsFunc(g.members, func(m *member) bool { return m.waiting }) {
			return nil
		}
		asked := len(g.members)
		results, err := g.send(ctx, func(m *member) []sqltx.Statement { return m.wants })
		if err != nil || len(g.members) == 0 {
			return err
		}
		if len(g.members) < asked {
			if g.members[0].phase == replaying {
				return nil
			}
			g.speculation.postpone(command("ROLLBACK TO items"))
		}
		for i, m := range g.members {
			if m.waiting {
				m.resume(results[i])
			}
		}
	}
}

// send runs statements of each member in one batch, and returns their results by member. It ends
// the group before the member whose statement fails, or whose rows no longer fit.
func (g *group) send(ctx context.Context, statementsOf func(*member) []sqltx.Statement) ([][]sqltx.Result, error) {
	if len(g.members) == 0 {
		return nil, nil
	}
	var statements []sqltx.Statement
	var ends []int
	for _, m := range g.members {
		statements = append(statements, statementsOf(m)...)
		ends = append(ends, len(statements))
	}
	results, err := boundedBatch(ctx, g.speculation, statements)
	if err != nil && (isTemporary(ctx, g.tx, err) || len(results) == len(statements)) {
		return nil, err
	}
	var byMember [][]sqltx.Result
	start := 0
	for _, end := range ends {
		if end <= len(results) {
			byMember = append(byMember, results[start:end:end])
		}
		start = end
	}
	g.members = g.members[:len(byMember)]
	return byMember, nil
}

// boundedBatch returns the results up to the first error, or as far as they fit maxBatchRows.
func boundedBatch(ctx context.Context, tx sqltx.Batcher, statements []sqltx.Statement) ([]sqltx.Result, error) {
	rows := make([][]row.Row, len(statements))
	bytes, fitting := 0, len(statements)
	for i, s := range statements {
		if s.Exec || s.Table == nil {
			continue
		}
		statements[i].Sink = &rowstream.Sink{Take: func(_ int, r row.Row) error {
			bytes += rowstream.Size(r)
			if bytes > maxBatchRows {
				fitting = min(fitting, i)
			} else {
				rows[i] = append(rows[i], r)
			}
			return nil
		}}
	}
	results, err := tx.Batch(ctx, statements)
	results = results[:min(len(results), fitting)]
	for i := range results {
		results[i].Rows = rows[i]
	}
	return results, err
}
