package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/mutation"
)

// UseCatalog lets the entity's conditions name rules and other entities. Call it before Prepare.
func (w *Write) UseCatalog(catalog func(context.Context) secure.Catalog) {
	w.catalog = catalog
	for _, part := range w.parts() {
		part.UseCatalog(catalog)
	}
	for _, m := range w.matchers() {
		m.decider.catalog = catalog
	}
	w.noteStatements()
}

// rule returns the entity's condition for the write's operation.
func (w *Write) rule() string {
	_, condition := w.namedRule()
	return condition
}

// namedRule returns that condition with its configuration key.
func (w *Write) namedRule() (key, condition string) {
	key, condition = "delete", w.entity.Delete
	if w.def.Insert != nil {
		key, condition = "insert", w.entity.Insert
	} else if w.def.Update != nil {
		key, condition = "update", w.entity.Update
	}
	if condition = strings.TrimSpace(condition); condition == "" {
		return "write", w.entity.Write
	}
	return key, condition
}

// hasUpdateCheck reports whether the row after the write has a condition of its own.
func (w *Write) hasUpdateCheck() bool {
	return w.def.Update != nil && strings.TrimSpace(w.entity.UpdateCheck) != ""
}

// resultRule is [Write.namedRule] for the row after the write.
func (w *Write) resultRule() (key, condition string) {
	if w.hasUpdateCheck() {
		return "update_check", w.entity.UpdateCheck
	}
	return w.namedRule()
}

// ruleQueries returns the queries for the row before and after the write, without repeating one.
func (p *plan) ruleQueries() []*query.Query { return slices.Compact([]*query.Query{p.ours, p.result}) }

// compileRules compiles the queries that find a record by its key under the entity's conditions.
func (w *Write) compileRules(ctx context.Context, described *dbschema.Description, p *plan) error {
	var given secure.Catalog
	if w.catalog != nil {
		given = w.catalog(ctx)
	}
	catalog, source := withDescription(ctx, given.Catalog, described), given.Source
	if source.Watcher == nil || p.policies == nil {
		return w.compileRulesWith(ctx, p, catalog)
	}
	p.noteEntity(w.entity.Name)
	catalog.Uses = p.noteEntity
	planned := p.policies.Plan(w.entity.Name)
	asActor := w.secured() && planned.Writes == rlsplan.AsActor && !planned.ExceedsGrants(w.statementOf(p, nil))
	err := w.compileRulesWith(ctx, p, source.ForWrite(catalog, p.policies, asActor))
	if errors.Is(err, query.ErrDefinition) && w.compileRulesWith(ctx, p, source.Declared(catalog)) == nil {
		// The declaration is valid, so a change of policies must not keep the server from starting.
		return mutation.Unavailable(errors.New("under the present row-level security: " + err.Error()))
	}
	return err
}

func (w *Write) compileRulesWith(ctx context.Context, p *plan, catalog query.Catalog) (err error) {
	if analyze := catalog.Analyze; analyze != nil {
		catalog.Analyze = func(sql string) (*sqlinfo.Select, error) {
			info, err := analyze(sql)
			if err != nil && !errors.Is(err, sqlinfo.ErrRejected) {
				err = catalogError(ctx, err)
			}
			return info, err
		}
	}
	compiled := map[[3]string]*query.Query{}
	compile := func(where, rule, visible string) (q *query.Query) {
		conditions := [3]string{where, rule, visible}
		// A strict write tells by the identity of a query whether that locks inner rows.
		if same := compiled[conditions]; same != nil && !p.isStrict() {
			return same
		}
		if err == nil {
			def := query.Definition{
				Name: w.name, Where: where, Visible: rule, EntityVisible: visible, Columns: w.entity.Columns, SkipDropped: w.entity.SkipDropped,
				Every: time.Hour, // any interval makes $now the clock
			}
			def.Generated = true
			q, err = query.CompileWith(def, p.table, catalog)
			compiled[conditions] = q
		}
		return q
	}
	byKey, required := keyCondition(p.table, p.key), w.entity.Visible
	if w.def.Insert != nil && strings.TrimSpace(w.entity.Insert) != "" {
		required = ""
	}
	p.seen, p.ours = compile(byKey, "", w.entity.Visible), compile(byKey, w.rule(), required)
	_, resultRule := w.resultRule()
	p.result = p.ours
	mayInsertConditionally := w.def.Insert != nil && !w.inSteps
	if w.hides() || w.def.Insert == nil && w.inSteps || mayInsertConditionally || p.dialect().NoReturning {
		p.visible = compile("", "", w.entity.Visible)
	}
	if w.hides() {
		required = ""
	}
	if w.hasUpdateCheck() || w.hides() {
		p.result = compile(byKey, resultRule, required)
	}
	p.proposed = compile("", resultRule, required)
	if err == nil && (len(p.ours.Watches()) > 0 || required != w.entity.Visible || w.hasUpdateCheck()) {
		p.stored, p.allows = compile(byKey, "", ""), p.proposed
	}
	if w.secured() && p.stored == nil {
		p.stored = compile(byKey, "", "")
	}
	if err == nil {
		alone := func(condition string) *query.Query {
			if strings.TrimSpace(condition) == "" {
				return nil
			}
			q := compile("", condition, "")
			err = nil // A diagnosis that is not available must not fail the write.
			return q
		}
		p.alone = loneConditions{visible: alone(required), oldRule: alone(w.rule()), newRule: alone(resultRule)}
	}
	p.withVerdict = *p.table
	p.withVerdict.Columns = append(slices.Clone(p.table.Columns), row.Column{Name: "allowed", Type: row.Type{Kind: row.Bool}})
	return err
}

// writeChecked runs an insert or an update, and returns the new row if the statement has made one.
// The row must meet the rules over the other rows as they were before: a new membership must not
// authorize itself.
func (r *run) writeChecked(ctx context.Context, s *builder) (row.Row, error) {
	b, err := r.bind(r.allows, nil)
	if err != nil {
		return nil, err
	}
	write := r.checkInReturning
	switch r.table.Engine {
	case row.PostgreSQL:
	case row.SQLite:
		write = r.checkAfterRollback
	default:
		return nil, sqldialect.Unknown(r.table.Engine)
	}
	written, ok, err := write(ctx, s, b)
	if err == nil && written != nil && !ok {
		err = r.newRowFails(forbidden(writeForbidden), written)
	}
	return written, err
}

// checkInReturning relies on PostgreSQL hiding a statement's changes from its own subqueries.
func (r *run) checkInReturning(ctx context.Context, s *builder, b *query.Bound) (row.Row, bool, error) {
	condition := b.Condition(s.args, r.isStrict() && !r.updatesLockedTable())
	rows, err := r.tx.Select(ctx, feed.Select{Table: &r.withVerdict, SQL: s.String() + ", (" + condition.SQL + ") IS TRUE", Args: condition.Args})
	if err != nil || len(rows) == 0 {
		return nil, false, err
	}
	last := len(r.table.Columns)
	return rows[0][:last], rows[0][last].Bool(), nil
}

// checkAfterRollback writes once to learn the row, undoes that, checks the row and writes again.
func (r *run) checkAfterRollback(ctx context.Context, s *builder, b *query.Bound) (row.Row, bool, error) {
	trial, err := r.exec(ctx, command("SAVEPOINT rules"), sqltx.Statement{Select: s.query()}, command("ROLLBACK TO rules"), command("RELEASE rules"))
	if err != nil || len(trial[1].Rows) == 0 {
		return nil, false, err
	}
	checked := trial[1].Rows[0]
	test := b.TestSQLite(checked)
	if rows, err := r.tx.Select(ctx, feed.Select{Table: r.table, SQL: test.SQL, Args: test.Args}); len(rows) == 0 {
		return checked, false, err
	}
	rows, err := r.tx.Select(ctx, s.query())
	if len(rows) == 0 {
		return nil, false, err
	}
	for _, c := range r.table.Key { // a default may be random
		checked[c] = rows[0][c]
	}
	return checked, true, nil
}

// writeUnderRules is an insert or an update under rules that need [run.writeChecked]. old is nil
// for an insert.
func (r *run) writeUnderRules(ctx context.Context, s *builder, old row.Row, columns []int, values []row.Value) (mutation.Record, error) {
	if r.dialect().NoReturning {
		return r.writeAndCompare(ctx, s, old, columns, values)
	}
	checked, err := r.writeChecked(ctx, s)
	if err != nil {
		return mutation.Record{}, r.withReferences(ctx, err, old, columns, values)
	}
	var key json.RawMessage
	switch {
	case checked != nil:
		key = r.keyOf(checked)
	case old != nil:
		key = r.keyOf(old)
	default:
		return mutation.Record{}, forbidden(notInserted)
	}
	found, err := r.findEach(ctx, key, r.stored, r.seen)
	if err == nil && old == nil {
		err = r.requireUnchanged(checked, found[0])
	}
	if err == nil {
		err = r.checkMaskedRow(ctx, old, found[0])
	}
	if err != nil {
		return mutation.Record{}, err
	}
	now, visible := found[0], found[1] != nil
	switch {
	case now == nil:
	case checked == nil: // a trigger skipped the update, or did it itself, unchecked
		if err = r.has(ctx, key, columns, values); r.allows.Filter.Differs(old, now) {
			now = nil
		} else if err == nil && r.w.hasUpdateCheck() { // the old row has met only the other rule
			now, err = r.find(ctx, r.result, key)
		}
	case r.allows.Filter.Differs(checked, now), r.lacksLocksFor(old, checked): // by a trigger
		if err := r.requireAlone(); err != nil {
			return mutation.Record{}, err
		}
		now, err = r.find(ctx, r.result, key)
	}
	if err != nil {
		return mutation.Record{}, err
	}
	var was []byte
	if old != nil {
		was = r.seen.Projection.AppendJSON(nil, old)
	}
	record, err := r.written(now, found[0], was)
	if !visible {
		record.Row = nil
	}
	return record, err
}

// lookups is [run.lookup] for several queries.
func (r *run) lookups(key json.RawMessage, queries ...*query.Query) (statements []sqltx.Statement, err error) {
	statements = make([]sqltx.Statement, len(queries))
	for i, q := range queries {
		if statements[i], err = r.lookup(q, key); err != nil {
			return nil, err
		}
	}
	return statements, nil
}

// findEach is [run.find] for several queries in one round trip.
func (r *run) findEach(ctx context.Context, key json.RawMessage, queries ...*query.Query) (rows []row.Row, err error) {
	statements, err := r.lookups(key, queries...)
	if err != nil {
		return nil, err
	}
	results, err := r.exec(ctx, statements...)
	for _, result := range results {
		rows = append(rows, first(result.Rows))
	}
	return rows, err
}

// keyOf returns the key of a row as the input of the queries that find it.
func (p *plan) keyOf(r row.Row) json.RawMessage {
	var key []string
	for i, c := range p.key {
		key = append(key, `"`+keyParam(p.table, p.key, i)+`":`+string(row.AppendJSON(nil, p.table.Columns[c].Type, r[c])))
	}
	return json.RawMessage("{" + strings.Join(key, ",") + "}")
}

func (r *run) bind(q *query.Query, input json.RawMessage) (b *query.Bound, err error) {
	in, err := q.Input(input, r.in.actor)
	if err == nil {
		b, err = q.Bind(in)
	}
	if err != nil {
		return nil, invalid(r.w.name, err)
	}
	b = atTime(b, r.in.at)
	b.Stamps = r.stamps
	if r.fenced {
		return b.Guarded(), nil
	}
	return b, nil
}

// fence restarts a write whose rules failed on a stored value, which may be that of a hidden row.
// From then on the plan evaluates expressions only for rows that pass the other tests. That is not
// the default, because it can keep the database from using an index.
func (r *run) fence(ctx context.Context, failure error) error {
	if !r.current || r.fenced || !r.ours.Computes() && !r.result.Computes() && !r.seen.Computes() || r.temporary(ctx, failure) {
		return nil
	}
	r.plan.fenced.Store(true)
	return fmt.Errorf("%w: a rule could not be evaluated", mutation.ErrAgain)
}
