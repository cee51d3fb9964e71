package write

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// A stepwise insert checks the proposed row, inserts it and reads it back, each in one round trip.
// A conditional insert makes the same three checks in one batch:
//
//	INSERT INTO keys …                       fails if the idempotency key is not new
//	SELECT fingerprint …                     fails if the table was altered
//	INSERT … SELECT values WHERE proposed    inserts nothing if the proposed row is forbidden
//	  RETURNING …, rules AND set_config(key) judges the new row, which its subqueries do not see
//	SELECT …, visible WHERE key = setting    the row as triggers have left it
//
// The database may choose the key, so the INSERT passes it on in settings that end with the
// transaction. As for an update, every doubt and every error is left to the stepwise write.

// insertConditionally returns errStepwise, or the outcome of the insert.
func (r *run) insertConditionally(ctx context.Context, check *precheck, columns []int, values []row.Value) (mutation.Record, error) {
	tx, batches := r.tx.(sqltx.Batcher)
	mayBeRepaired := len(check.statements) > 0 && !check.ruleCertain
	if !batches || r.w.inSteps || mayBeRepaired || !r.decidedByWhere(&precheck{}) {
		return mutation.Record{}, errStepwise
	}
	o, err := r.loadOrigins(ctx)
	if err != nil {
		return mutation.Record{}, err
	}
	// A key from a setting needs a type to be cast to, and would have the read lock all partitions.
	needsLiteral := func(c int) bool { return o.columns[c].Cast == "" || o.columns[c].Partitions }
	if o.perStatement || len(o.triggers) > 0 || slices.ContainsFunc(r.key, needsLiteral) || !r.failureIsRepeated() {
		return mutation.Record{}, errStepwise
	}
	insert, err := r.conditionalInsert(check, columns, values)
	if err != nil {
		return mutation.Record{}, err
	}
	read, err := r.selectInserted(o)
	if err != nil {
		return mutation.Record{}, err
	}
	r.checked = true
	r.pendingInsert.advance(insertSent)
	results, err := tx.Batch(ctx, []sqltx.Statement{r.assertSchema(), {Select: insert}, {Select: read}})
	if err != nil {
		return mutation.Record{}, err
	}
	r.current = true
	if len(results[1].Rows) == 0 {
		return mutation.Record{}, errStepwise
	}
	r.pendingInsert.advance(insertStored)
	return r.insertedOutcome(ctx, results[1].Rows[0], results[2].Rows)
}

// keySetting returns the quoted name of the setting for one part of the new row's key.
func keySetting(part int) string { return "'tidewire.inserted_key_" + strconv.Itoa(part) + "'" }

// conditionalInsert returns the INSERT, which returns the new row and the verdict of the rules.
func (r *run) conditionalInsert(check *precheck, columns []int, values []row.Value) (feed.Select, error) {
	rules, err := r.bind(r.proposed, nil)
	if err != nil {
		return feed.Select{}, err
	}
	s := &builder{t: r.table}
	keyIsNew := "TRUE"
	if r.pendingInsert != nil { // The probe has numbered its arguments from 1, so they come first.
		s.args = slices.Clone(r.pendingInsert.probe.Args)
		keyIsNew = "NOT EXISTS (" + r.pendingInsert.probe.SQL + ")"
	}
	s.text("INSERT INTO ", s.table())
	if len(columns) > 0 {
		s.text(" (", columnList(r.table, columns), ")")
	}
	s.text(" SELECT")
	for i, v := range values {
		s.text([]string{" ", ", "}[min(i, 1)], s.bind(v))
	}
	s.text(" WHERE ", keyIsNew)
	if len(check.statements) > 0 {
		s.text(" AND (SELECT ", s.verdict(rules), " FROM ")
		check.relation(s)
		s.text(")")
	}
	s.returning().text(", ", s.verdict(rules))
	for part, c := range r.key {
		name := sqltext.Quote(r.table.Columns[c].Name)
		s.text(" AND pg_catalog.set_config(", keySetting(part), ", ", name, "::text, true) IS NOT NULL")
	}
	return feed.Select{Table: &r.withVerdict, SQL: s.String(), Args: s.args}, nil
}

// selectInserted returns the statement that reads the new row, and whether the actor may see it.
func (r *run) selectInserted(o *origins) (feed.Select, error) {
	visible, err := r.bind(r.visible, nil)
	if err != nil {
		return feed.Select{}, err
	}
	s := &builder{t: r.table}
	s.text("SELECT ", readableList(r.table), ", ", s.verdict(visible), " FROM ", s.table())
	for part, c := range r.key {
		// If nothing was inserted, the setting is missing or empty, which its type may reject.
		value := fmt.Sprintf("(SELECT CAST(v AS %s) FROM pg_catalog.current_setting(%s, true) AS v WHERE v <> '')",
			o.columns[c].Cast, keySetting(part))
		column := r.table.Columns[c]
		s.text([]string{" WHERE ", " AND "}[min(part, 1)], r.dialect().Equal(column.Type, sqltext.Quote(column.Name), value))
	}
	return feed.Select{Table: &r.withVerdict, SQL: s.String(), Args: s.args}, nil
}

// insertedOutcome judges the row that the INSERT has returned, and the rows that its key has found.
// Each ends with the verdict of its statement.
func (r *run) insertedOutcome(ctx context.Context, returned row.Row, found []row.Row) (_ mutation.Record, err error) {
	last := len(r.table.Columns)
	if !returned[last].Bool() || len(found) != 1 || r.table.KeyOf(returned) != r.table.KeyOf(found[0]) {
		return mutation.Record{}, sqltx.ErrUnbatched
	}
	stored, visible := found[0][:last], found[0][last].Bool()
	now := stored
	if r.proposed.Filter.Differs(returned[:last], stored) { // A trigger has changed what the rules have judged.
		now, err = r.find(ctx, r.result, r.keyOf(stored))
		if err != nil {
			return mutation.Record{}, err
		}
	}
	record, err := r.written(now, stored, nil)
	if !visible {
		record.Row = nil
	}
	return record, err
}
