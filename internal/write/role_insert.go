package write

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// insertAsRole is [run.insert] under the role of the actor.
func (r *run) insertAsRole(ctx context.Context, columns []int, values []row.Value) (mutation.Record, error) {
	check, err := r.propose(ctx, nil, columns, values)
	if err != nil {
		return mutation.Record{}, err
	}
	var results []sqltx.Result
	var failure error
	if len(check.statements) > 0 { // the settings outlast the role, so the proposed defaults see the actor
		results, failure = r.execAsRole(ctx, nil, nil, check.statements)
	} else {
		failure = r.checkSchema(ctx)
	}
	if failure != nil && (!r.current || len(check.statements) == 0) {
		return mutation.Record{}, failure
	}
	return r.guarded(ctx, check, results, failure, func() (mutation.Record, error) {
		keyed, err := r.insertRowAsRole(ctx, columns, values)
		if err != nil {
			return mutation.Record{}, err
		}
		return r.readBack(ctx, keyed, r.judged(check, results, failure, nil), nil)
	})
}

// insertRowAsRole adds a row, and returns one that has its key, or nil if that stays unknown.
//
// With RETURNING, PostgreSQL also requires the new row to pass the policies for SELECT. If it
// denies that form, the insert is tried without, which is the verdict that counts.
func (r *run) insertRowAsRole(ctx context.Context, columns []int, values []row.Value) (row.Row, error) {
	grouped := r.member() != nil
	// A trigger may choose the key, which only RETURNING tells.
	if r.role.granted == nil || grouped && r.within.last.unread && len(r.origins.Load().triggers) == 0 {
		return r.insertUnread(ctx, columns, values)
	}
	var savepoint, release []sqltx.Statement
	if !grouped { // A group has one savepoint for all.
		savepoint = []sqltx.Statement{command("SAVEPOINT inserting")}
		release = r.w.release("inserting")
	}
	s := r.plainInsertSQL(columns, values)
	s.text(" RETURNING ", keyList(r.table))
	r.announce(nil)
	results, err := r.execAsRole(ctx, savepoint, []sqltx.Statement{{Select: s.query()}, command(sqlrole.CheckDeferred)}, release)
	switch {
	case denied(err) && len(results) == len(savepoint):
		if err := r.rollBackTo(ctx, "inserting"); err != nil {
			return nil, err
		}
		return r.insertUnread(ctx, columns, values)
	case err != nil:
		return nil, err
	case len(results[len(savepoint)].Rows) == 0:
		return nil, forbidden(notInserted)
	}
	return results[len(savepoint)].Rows[0], nil
}

const notInserted = "the database did not insert the record"

// insertUnread inserts a row without RETURNING. Clients need its key all the same, so a default of
// the key is computed beforehand, and a sequence is asked afterwards.
func (r *run) insertUnread(ctx context.Context, columns []int, values []row.Value) (row.Row, error) {
	if r.within != nil {
		r.within.last.unread = true
	}
	keyed := updated(make(row.Row, len(r.table.Columns)), columns, values)
	defaults, err := r.keyDefaultsOnce(ctx, columns)
	if err != nil {
		return nil, err
	}
	for c, v := range defaults {
		if !v.IsNull() {
			columns, values = append(slices.Clip(columns), c), append(slices.Clip(values), v)
			keyed[c] = v
		}
	}
	unknown := slices.DeleteFunc(slices.Clone(r.table.Key), func(c int) bool { return !keyed[c].IsNull() })
	var sequences []sqltx.Statement
	for _, c := range unknown {
		sequences = append(sequences, r.lastValueSQL(c))
	}
	r.announce(func() ([]sqltx.Statement, error) { return r.tentative(sequences), nil })
	results, err := r.execAsRole(ctx, nil, []sqltx.Statement{r.plainInsertSQL(columns, values).command(), command(sqlrole.CheckDeferred)}, nil)
	switch {
	case err != nil:
		return nil, err
	case results[0].Changed == 0:
		return nil, forbidden(notInserted)
	}
	last, err := r.tryOwn(ctx, sequences...)
	for i, c := range unknown {
		if last == nil || last[i].Rows[0][c].IsNull() {
			return nil, cmp.Or(err, r.requireAlone())
		}
		keyed[c] = last[i].Rows[0][c]
	}
	return keyed, err
}

// tryOwn runs statements as Tidewire. If one fails, it returns no results, and the write goes on.
func (r *run) tryOwn(ctx context.Context, statements ...sqltx.Statement) ([]sqltx.Result, error) {
	if len(statements) == 0 {
		return nil, nil
	}
	results, err := r.exec(ctx, r.tentative(statements)...)
	switch {
	case err == nil:
		return results[1:], nil
	case r.temporary(ctx, err):
		return nil, err
	}
	return nil, r.rollBackTo(ctx, "trying")
}

// tentative returns what [run.tryOwn] sends for some statements.
func (r *run) tentative(statements []sqltx.Statement) []sqltx.Statement {
	if len(statements) == 0 {
		return nil
	}
	return slices.Concat([]sqltx.Statement{command("SAVEPOINT trying")}, statements, r.w.release("trying"))
}

// keyDefaultsOnce keeps [run.keyDefaults] out of the script of a group, since they may be random.
func (r *run) keyDefaultsOnce(ctx context.Context, given []int) (_ row.Row, err error) {
	m := r.member()
	if m == nil {
		return r.keyDefaults(ctx, given)
	}
	if m.phase == checking {
		script := m.script
		m.keyDefaults, err = r.keyDefaults(ctx, given)
		m.script = script
	}
	return m.keyDefaults, err
}

func hasSequence(c row.Column) bool { return c.Computed || strings.HasPrefix(c.Default, "nextval") }

// keyDefaults returns a row with the defaults of the key columns that the write leaves out, as far
// as the role may insert them. The row is nil if there are none.
func (r *run) keyDefaults(ctx context.Context, given []int) (row.Row, error) {
	s := &builder{t: r.table}
	list := slices.Repeat([]string{"NULL"}, len(r.table.Columns))
	for _, i := range r.table.Key {
		if c := r.table.Columns[i]; !slices.Contains(given, i) && c.Default != "" && !hasSequence(c) {
			list[i] = "CASE WHEN has_column_privilege(" + s.bind(row.TextValue(r.role.Role)) + "::name, " + s.bind(row.TextValue(s.table())) +
				"::text, " + s.bind(row.TextValue(c.Name)) + "::text, 'INSERT') THEN " + c.Default + " END"
		}
	}
	if s.args == nil {
		return nil, nil
	}
	s.text("SELECT ", strings.Join(list, ", "))
	results, err := r.tryOwn(ctx, r.role.around(sqltx.Statement{Select: s.query()})...)
	if results == nil {
		return nil, err
	}
	return results[1].Rows[0], nil
}

// lastValueSQL selects a row with the value that a column's sequence has just given, or with NULL.
func (r *run) lastValueSQL(column int) sqltx.Statement {
	s := &builder{t: r.table}
	list := slices.Repeat([]string{"NULL"}, len(r.table.Columns))
	list[column] = "currval(pg_get_serial_sequence(" + s.bind(row.TextValue(s.table())) + ", " +
		s.bind(row.TextValue(r.table.Columns[column].Name)) + "))"
	s.text("SELECT ", strings.Join(list, ", "))
	return sqltx.Statement{Select: s.query()}
}
