package write

import (
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// Two lists that change the same rows in different orders would deadlock. So each first locks its
// rows with one statement, in the order of the primary key. SQLite has one writer anyway.

// verify checks the schema for the writes of a step, and takes their serial locks, which must come
// before those of rows. Afterwards all items have the same statements.
func (q *sequence) verify(ctx context.Context, s *step) error {
	for _, part := range s.writes() {
		err := part.perform(ctx, q.tx, q.in, q, func(r *run) error {
			_, err := r.loadOrigins(ctx)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// lockItems locks the visible rows that the items of a list name. It leaves it to each write to
// report an invalid key or a missing privilege.
func (q *sequence) lockItems(ctx context.Context, s *step, items []item) error {
	if len(items) < 2 || q.w.dialect().OneWriter {
		return nil
	}
	if err := q.verify(ctx, s); err != nil || s.change == nil {
		return err
	}
	return s.change.perform(ctx, q.tx, q.in, q, func(r *run) error {
		var keys []row.Row
		for _, it := range items {
			named := run{plan: r.finder(), w: r.w, tx: r.tx, in: q.inputOf(s, it)}
			if _, err := named.readKey(ctx); err == nil {
				keys = append(keys, named.keyed())
			}
		}
		role, unassumable := r.w.roleFor(r.plan, r.in.actor, nil)
		visible, unbound := r.bind(r.visible, nil)
		if keys == nil || unassumable != nil || unbound != nil {
			return nil
		}
		b := r.finder().selectAmong(keys)
		condition := visible.Guarded().Condition(b.args, false)
		b.text(" AND (", condition.SQL, ")")
		b.args = condition.Args
		statements := []sqltx.Statement{b.lockInOrder()}
		if role != nil {
			statements = role.around(statements...)
		}
		_, err := r.tryOwn(ctx, statements...)
		return err
	})
}

// lockFound locks rows that are known to be visible. Under row-level security, either Tidewire or
// the role may lack the privilege.
func (r *run) lockFound(ctx context.Context, keys []row.Row) error {
	lock := r.selectAmong(keys).lockInOrder()
	if results, err := r.tryOwn(ctx, lock); results != nil || err != nil {
		return err
	}
	role, err := r.w.roleFor(r.plan, r.in.actor, nil)
	if role != nil {
		_, err = r.tryOwn(ctx, role.around(lock)...)
	}
	return err
}

// selectAmong begins a statement about the records with some keys.
func (p *plan) selectAmong(keys []row.Row) *builder {
	b := &builder{t: p.table}
	tuples := make([]string, len(keys))
	for i, keyed := range keys {
		var values []string
		for _, c := range p.key {
			values = append(values, b.bind(keyed[c]))
		}
		tuples[i] = "(" + strings.Join(values, ", ") + ")"
	}
	b.text("SELECT 1 FROM ", b.table(), " WHERE (", columnList(p.table, p.key), ") IN (", strings.Join(tuples, ", "), ")", p.andPredicate())
	return b
}

func (b *builder) lockInOrder() sqltx.Statement {
	b.text(" ORDER BY ", columnList(b.t, b.t.Key), b.dialect().ForUpdate)
	return sqltx.Statement{Select: b.query(), Exec: true, Unprepared: true}
}

func columnList(t *row.Table, columns []int) string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = sqltext.Quote(t.Columns[c].Name)
	}
	return strings.Join(names, ", ")
}

// keyList is the select list for rows that have only their primary key.
func keyList(t *row.Table) string {
	list := slices.Repeat([]string{"NULL"}, len(t.Columns))
	for _, c := range t.Key {
		list[c] = sqltext.Quote(t.Columns[c].Name)
	}
	return strings.Join(list, ", ")
}

// release returns the statement that ends a savepoint of a step. Savepoints that stay would nest,
// and each would hold one of PostgreSQL's locks. A single write leaves it to the commit.
func (w *Write) release(savepoint string) []sqltx.Statement {
	if !w.inSteps && w.def.Where == "" {
		return nil
	}
	return []sqltx.Statement{command("RELEASE SAVEPOINT " + savepoint)}
}

// rollBackTo undoes and ends a savepoint.
func (r *run) rollBackTo(ctx context.Context, savepoint string) error {
	_, err := r.exec(ctx, slices.Insert(r.w.release(savepoint), 0, command("ROLLBACK TO "+savepoint))...)
	return err
}
