package write

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/mutation"
)

// Without RETURNING, no statement can judge a new row by the other rows as they were before it. So
// the verdict on the proposed row is final: if a trigger could repair that row, a new membership
// could authorize itself. After the write, the row is selected by its key. If a column that the
// rules read is not as it was proposed, the stored row has to pass too.

// checkNewKey fails if an insert could not find its row again.
func (w *Write) checkNewKey(ctx context.Context, p *plan) error {
	unset := slices.DeleteFunc(slices.Clone(p.table.Key), func(c int) bool {
		return slices.ContainsFunc(p.sets, func(s set) bool { return s.column == c })
	})
	if !p.dialect().NoReturning || w.def.Insert == nil || len(unset) == 0 {
		return nil
	}
	defaults, err := p.dialect().Defaults(ctx, sqldialect.Latest{DB: w.db}, p.table)
	if err != nil {
		return catalogError(ctx, err)
	}
	for _, c := range unset {
		if !isPredictable(defaults[c]) {
			return misdeclared("the key of %s cannot be read back; set %s: $new.uuid", p.table.Table, p.table.Columns[c].Name)
		}
	}
	return nil
}

// isPredictable reports whether SQL can name the value that a default has just given a column.
func isPredictable(d sqldialect.Default) bool {
	return d.Counter || d.SQL != "" && !d.Varies && !d.Generated
}

// whereInserted names the row that an insert has made. Texts are compared by their collation, under
// which the key is unique, because the database may have removed their trailing spaces.
func (r *run) whereInserted(ctx context.Context, s *builder, columns []int, values []row.Value) error {
	o, err := r.loadOrigins(ctx)
	if err != nil {
		return err
	}
	for i, c := range r.table.Key {
		column, origin := r.table.Columns[c], o.columns[c]
		var given row.Value
		if at := slices.Index(columns, c); at >= 0 {
			given = values[at]
		}
		var value string
		switch {
		case origin.Counter && (given.IsNull() || isZero(column.Type, given)): // Zero also asks for the next number.
			value = r.dialect().LastKey
		case !given.IsNull():
			value = origin.Converted(s.bind(given))
		case isPredictable(origin):
			value = origin.Converted(origin.SQL)
		default:
			return invalid(r.w.name, fmt.Errorf("%s is missing, and its default cannot be read back", column.Name))
		}
		s.text([]string{" WHERE ", " AND "}[min(i, 1)], sqltext.Quote(column.Name), " = ", value)
	}
	return nil
}

// writeAndRead runs an insert or an update, and returns the stored row and whether the actor may
// see it. old is nil for an insert. The row is nil if a trigger has changed its key.
func (r *run) writeAndRead(ctx context.Context, write *builder, old row.Row, columns []int, values []row.Value) (_ row.Row, visible bool, err error) {
	if _, err := r.exec(ctx, write.command()); err != nil {
		return nil, false, err
	}
	where := &builder{t: r.table}
	if old != nil {
		where.where(r.table.Key, old)
	} else if err := r.whereInserted(ctx, where, columns, values); err != nil {
		return nil, false, err
	}
	b, err := r.bind(r.visible, nil)
	if err != nil {
		return nil, false, err
	}
	condition := b.Condition(where.args, false)
	sql := "SELECT " + readableList(r.table) + ", (" + condition.SQL + ") IS TRUE FROM " + where.table() + where.String()
	rows, err := r.tx.Select(ctx, feed.Select{Table: &r.withVerdict, SQL: sql, Args: condition.Args})
	if err != nil || len(rows) == 0 {
		return nil, false, err
	}
	last := len(r.table.Columns)
	return rows[0][:last], rows[0][last].Bool(), nil
}

// readableList is the select list for whole rows.
func readableList(t *row.Table) string {
	list := slices.Repeat([]string{"NULL"}, len(t.Columns))
	for i, c := range t.Columns {
		if !c.Unreadable {
			list[i] = sqltext.Quote(c.Name)
		}
	}
	return strings.Join(list, ", ")
}

// writeAndCompare is [run.writeUnderRules] for a database without RETURNING.
func (r *run) writeAndCompare(ctx context.Context, s *builder, old row.Row, columns []int, values []row.Value) (mutation.Record, error) {
	stored, visible, err := r.writeAndRead(ctx, s, old, columns, values)
	if err != nil {
		return mutation.Record{}, err
	}
	if stored == nil {
		return mutation.Record{}, forbidden("the database did not store the record under its key")
	}
	if err := r.checkMaskedRow(ctx, old, stored); err != nil {
		return mutation.Record{}, err
	}
	judged := r.proposedRow
	if judged == nil { // The update sets no column that the rules read.
		judged = old
	}
	passed, err := r.recheck(ctx, judged, stored)
	if err != nil {
		return mutation.Record{}, err
	}
	var was []byte
	if old != nil {
		was = r.seen.Projection.AppendJSON(nil, old)
	}
	record, err := r.written(passed, stored, was)
	if !visible {
		record.Row = nil
	}
	return record, err
}

// recheck returns the stored row if it meets the rules, and otherwise nil. judged has met them
// before the write, and is nil if there are none.
func (r *run) recheck(ctx context.Context, judged, stored row.Row) (row.Row, error) {
	if judged == nil || !r.allows.Filter.Differs(judged, stored) {
		return stored, nil
	}
	numbered := slices.Clone(judged)
	for _, c := range r.table.Key {
		numbered[c] = stored[c]
	}
	isOwn := func(t *row.Table) bool { return t.Identity() == r.table.Identity() }
	if slices.ContainsFunc(r.allows.InnerTables(), isOwn) && r.allows.Filter.Differs(numbered, stored) {
		return nil, nil // By now the changed row could authorize itself.
	}
	return r.find(ctx, r.result, r.keyOf(stored))
}
