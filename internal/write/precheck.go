package write

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// The rules are checked for the proposed row before the statement runs, because its constraints and
// triggers read rows that the actor may not see. There are three outcomes:
//
//   - The row passes. The statement runs, and its errors are reported.
//   - The row fails, and would be stored as proposed. The statement does not run.
//   - The row fails, but a trigger or a generated value may still repair it. The statement runs, and
//     unless the stored row passes, the client gets the proposed row's rejection whatever happened.
//     That needs RETURNING: see read_back.go.

// precheck is the check of one proposed row.
type precheck struct {
	proposal
	// ruleCertain and policyCertain mean that the stored row cannot get another verdict.
	ruleCertain, policyCertain bool
	// statements join the write's first batch. There are none if the row needs no check.
	statements []sqltx.Statement
	selectAt   int // the index of the statement that selects the row
}

// ruleColumns and policyColumns return the columns that the conditions and the policy read.
func (p *plan) ruleColumns() (columns []int) {
	for i := range p.table.Columns {
		if p.proposed.Filter.Has(i) {
			columns = append(columns, i)
		}
	}
	return columns
}

func (w *Write) policyColumns(p *plan) (columns []int) {
	for i, c := range p.table.Columns {
		if w.entity.Policy != nil && (w.entity.PolicyColumns == nil || slices.Contains(w.entity.PolicyColumns, c.Name)) {
			columns = append(columns, i)
		}
	}
	return columns
}

// checksNewRows reports whether any rule applies to the row that the write stores.
func (w *Write) checksNewRows(p *plan) bool {
	conditions := p.proposed.Definition.Visible + p.proposed.Definition.EntityVisible
	return !w.def.Delete && (w.entity.Policy != nil || strings.TrimSpace(conditions) != "")
}

// loadOrigins reads the origins once for each plan, after the schema is known to be the plan's.
func (r *run) loadOrigins(ctx context.Context) (*origins, error) {
	if o := r.origins.Load(); o != nil {
		return o, nil
	}
	if err := r.checkSchema(ctx); err != nil {
		return nil, err
	}
	o, err := r.w.readOrigins(ctx, r.tx, r.plan)
	if err == nil {
		r.origins.Store(o)
	}
	return o, err
}

// propose prepares the check of an insert, or of an update of the row with a key.
func (r *run) propose(ctx context.Context, key []row.Value, columns []int, values []row.Value) (*precheck, error) {
	if !r.w.checksNewRows(r.plan) {
		return &precheck{}, nil
	}
	o, err := r.loadOrigins(ctx)
	if err != nil {
		return nil, err
	}
	c := &precheck{proposal: proposal{plan: r.plan, origins: o, key: key, given: map[int]row.Value{}}}
	for i, column := range columns {
		c.given[column] = values[i]
	}
	forRule, forPolicy := r.ruleColumns(), r.w.policyColumns(r.plan)
	read := slices.Concat(forRule, forPolicy)
	if !c.changes(read...) && !r.w.hasUpdateCheck() { // the check of the old row holds for the proposed one
		return c, nil
	}
	c.ruleCertain, c.policyCertain = c.certain(forRule), c.certain(forPolicy)
	c.include(slices.Concat(read, c.knownKey()))
	selection, err := r.selectProposed(c)
	c.statements = []sqltx.Statement{{Select: selection}}
	if c.usesSavepoint() {
		c.statements = []sqltx.Statement{command("SAVEPOINT proposed"), c.statements[0], command("RELEASE proposed")}
		c.selectAt = 1
	}
	return c, err
}

// knownKey returns the key columns whose values the write names. The explanation of a rejection
// shows them to operators.
func (c *precheck) knownKey() []int {
	return slices.DeleteFunc(slices.Clone(c.plan.key), func(column int) bool {
		_, given := c.given[column]
		return c.origins.columns[column].Generated || !given && c.key == nil
	})
}

// usesSavepoint reports whether the transaction must survive an error of the check. A trigger may
// replace a value that the rule cannot evaluate.
func (c *precheck) usesSavepoint() bool {
	return c.selectsVerdict() && !(c.ruleCertain && c.policyCertain)
}

// selectsVerdict reports whether the statement that selects a proposed row can also judge it. With
// dynamic types its values lack the affinities of their columns.
func (p *plan) selectsVerdict() bool { return !p.dialect().DynamicTypes }

// selectProposed selects the proposed row, and if possible the verdict of the rules.
func (r *run) selectProposed(c *precheck) (feed.Select, error) {
	s := &builder{t: r.table}
	c.relation(s)
	if !r.selectsVerdict() {
		return feed.Select{Table: r.table, SQL: "SELECT " + c.selectList() + " FROM " + s.String(), Args: s.args}, nil
	}
	b, err := r.bind(r.proposed, nil)
	if err != nil {
		return feed.Select{}, err
	}
	condition := b.Condition(s.args, r.isStrict())
	sql := "SELECT " + c.selectList() + ", (" + condition.SQL + ") IS TRUE FROM " + s.String()
	return feed.Select{Table: &r.withVerdict, SQL: sql, Args: condition.Args}, nil
}

// verdict reads the results of the check's statements, and reports whether the row meets the rules.
func (r *run) verdict(ctx context.Context, c *precheck, results []sqltx.Result) (record row.Row, ok bool, err error) {
	record = first(results[c.selectAt].Rows)
	if record == nil {
		return nil, false, nil
	}
	if r.selectsVerdict() {
		last := len(r.table.Columns)
		return record[:last], record[last].Bool(), nil
	}
	b, err := r.bind(r.proposed, nil)
	if err != nil {
		return nil, false, err
	}
	test := b.TestSQLite(record)
	matches, err := r.tx.Select(ctx, feed.Select{Table: r.table, SQL: test.SQL, Args: test.Args})
	return record, len(matches) > 0, err
}

// guarded calls write unless the proposed row is certainly forbidden. results and failure are the
// outcome of the check's statements.
func (r *run) guarded(ctx context.Context, c *precheck, results []sqltx.Result, failure error, write func() (mutation.Record, error)) (mutation.Record, error) {
	if len(c.statements) == 0 {
		return write()
	}
	denial, err := r.judge(ctx, c, results, failure)
	if err != nil {
		return mutation.Record{}, err
	}
	record, err := write()
	if denial == nil || err == nil || r.temporary(ctx, err) {
		return record, err
	}
	if refusal, ok := errors.AsType[*mutation.Refusal](err); ok && refusal.Code == wire.CodeInputInvalid {
		return record, err // the stored row has passed, and is too large
	}
	return mutation.Record{}, concealing(denial, err)
}

// judge returns an error if the statement must not run. Otherwise denial is the rejection of a
// proposed row that the database may still repair, or nil if the row passes.
func (r *run) judge(ctx context.Context, c *precheck, results []sqltx.Result, failure error) (denial, err error) {
	var record row.Row
	var ok bool
	if failure == nil {
		record, ok, failure = r.verdict(ctx, c, results)
	}
	if failure != nil {
		if err := r.fence(ctx, failure); err != nil {
			return nil, err
		}
		if c.ruleCertain && c.policyCertain || r.temporary(ctx, failure) {
			return nil, failure
		}
		if c.usesSavepoint() {
			err = r.rollBackTo(ctx, "proposed")
		}
		return r.newRowFails(r.ruleDenial(), nil), err
	}
	r.proposedRow = record
	if !ok {
		denial = r.newRowFails(r.ruleDenial(), record)
		if c.ruleCertain || record == nil {
			return nil, denial
		}
	}
	ok, err = r.allowsProposed(record)
	if ok {
		return denial, nil
	}
	if denial == nil {
		denial = r.policyFails(forbidden(newValuesForbidden), record)
	}
	switch {
	case !c.policyCertain:
		return denial, nil
	case err != nil:
		return nil, err
	}
	return nil, denial
}

// allowsProposed asks the policy about a row that may have NULL where a stored row never has.
func (r *run) allowsProposed(record row.Row) (ok bool, err error) {
	defer func() {
		if p := recover(); p != nil {
			ok, err = false, fmt.Errorf("mutation %q: the policy panicked: %v", r.w.name, p)
		}
	}()
	ok, err = r.allowed(record)
	return ok && err == nil, err
}

const (
	writeForbidden     = "the rules do not allow this write"
	newValuesForbidden = "the rules do not allow the new values of the record"
)

// ruleDenial is the rejection that the check of the stored row gives for the same rules.
func (r *run) ruleDenial() error {
	if r.allows != nil {
		return forbidden(writeForbidden)
	}
	return forbidden(newValuesForbidden)
}

// temporary reports whether an error says nothing about the write, so that it must be tried again.
func (r *run) temporary(ctx context.Context, err error) bool {
	return isTemporary(ctx, r.tx, err)
}

func isTemporary(ctx context.Context, tx Tx, err error) bool {
	if ctx.Err() != nil || errors.Is(err, mutation.ErrAgain) {
		return true
	}
	classifier, ok := tx.(sqltx.Classifier)
	return ok && classifier.Temporary(err)
}

// concealing returns denial, and tells operators of the error that it replaces. It does not wrap
// that error, from which the store would derive a reason and columns.
func concealing(denial, hidden error) error {
	if _, explained := errors.AsType[*rejection.Write](hidden); explained {
		return denial
	}
	if why, ok := errors.AsType[*rejection.Write](denial); ok {
		why.Cause += " The database could have changed the row, but the statement failed."
	}
	return denial
}

// keyValues returns the key of the row to update. [run.readKey] has checked it.
func (r *run) keyValues() []row.Value {
	key := make([]row.Value, len(r.keys))
	for i, name := range r.keys {
		key[i], _ = query.ParseValue(r.table.Columns[r.key[i]].Type, r.in.given[name])
	}
	return key
}
