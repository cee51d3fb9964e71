package write

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// A stepwise update locks and checks the row in one round trip, and changes it in the next. A
// conditional update needs only one, because the database takes each decision itself:
//
//	INSERT INTO keys …                               fails if the idempotency key is not new
//	SELECT fingerprint …                             fails if the table was altered
//	SELECT … WHERE key AND visible FOR NO KEY UPDATE only if the rules have subqueries
//	UPDATE … WHERE key AND visible AND write         finds no row if the write is forbidden
//	SELECT … WHERE key AND visible AND write         the row as triggers have left it
//
// An UPDATE that waits for a row evaluates its condition again for that row, but its subqueries
// still see the other rows as they were before the wait. Locking first lets them see a revocation
// that committed meanwhile.
//
// Whenever the results leave any doubt, and after any error of a constraint or a trigger, the
// stepwise update decides. So both give the same rejections and errors.

// errStepwise means that nothing was changed, and that the write must be done stepwise.
var errStepwise = errors.New("the write cannot be conditional")

// updateConditionally returns errStepwise, or the outcome of the update.
func (r *run) updateConditionally(ctx context.Context, check *precheck, key json.RawMessage, columns []int, values []row.Value) (mutation.Record, error) {
	tx, batches := r.tx.(sqltx.Batcher)
	if !batches || len(columns) == 0 || !r.decidedByWhere(check) {
		return mutation.Record{}, errStepwise
	}
	o, err := r.loadOrigins(ctx)
	if err != nil {
		return mutation.Record{}, err
	}
	if o.perStatement || !r.failureIsRepeated() {
		return mutation.Record{}, errStepwise
	}
	statements, err := r.conditionalStatements(key, columns, values)
	if err != nil {
		return mutation.Record{}, err
	}
	r.checked = true
	r.announce(nil)
	results, err := r.batchWithOld(ctx, tx, key, statements)
	if err != nil {
		return mutation.Record{}, err
	}
	r.current = true
	return r.conditionalOutcome(results[1:], len(o.triggers) > 0)
}

// failureIsRepeated reports whether the store repeats the write stepwise if its next batch fails.
func (r *run) failureIsRepeated() bool { return !r.checked || r.speculative }

// assertSchema returns a statement that fails unless the schema is the plan's.
func (r *run) assertSchema() sqltx.Statement {
	if r.current {
		return command("SELECT")
	}
	return r.schemaAssertion()
}

// deleteConditionally deletes the record of a step in one batch, so that the items of a list can
// share it. It returns errStepwise for other writes.
func (r *run) deleteConditionally(ctx context.Context, key json.RawMessage) (mutation.Record, error) {
	if !r.speculative || !r.decidedByWhere(&precheck{}) {
		return mutation.Record{}, errStepwise
	}
	lock, err := r.lockStatement(key)
	if err != nil {
		return mutation.Record{}, err
	}
	rules, _, err := r.ruleAssertions(key)
	if err != nil {
		return mutation.Record{}, err
	}
	if rules == nil {
		rules = []sqltx.Statement{lock}
	}
	r.checked = true
	r.announce(nil)
	results, err := batch(ctx, r.tx, slices.Concat([]sqltx.Statement{r.assertSchema()}, rules, []sqltx.Statement{r.deleteSQL(r.keyed()).command()}))
	if err != nil {
		return mutation.Record{}, err
	}
	r.current = true
	old := first(results[1].Rows)
	if old == nil || results[len(results)-1].Changed != 1 {
		return mutation.Record{}, sqltx.ErrUnbatched
	}
	r.old = old
	return r.record(old, false), nil
}

// conditionalOutcome reads the results of the statements that follow the schema's assertion.
// mayBeSkipped means that a trigger can keep the UPDATE from changing a row that it has found.
func (r *run) conditionalOutcome(results []sqltx.Result, mayBeSkipped bool) (mutation.Record, error) {
	locks := r.allows != nil
	var locked sqltx.Result
	if locks {
		locked = results[0]
		results = results[1:]
	}
	changed, reread := results[0].Changed, results[1]
	if changed == 0 && locks {
		if _, err := r.oldRow([]sqltx.Result{locked, reread}, 2, nil); err != nil {
			return mutation.Record{}, err
		}
	}
	if changed == 0 && !mayBeSkipped {
		return mutation.Record{}, errStepwise
	}

	// From here on a trigger may have run, so the stepwise update needs a new transaction.
	old, now := first(locked.Rows), first(reread.Rows)
	if changed != 1 || now == nil {
		return mutation.Record{}, sqltx.ErrUnbatched
	}
	// The last SELECT sees the new row in its subqueries too. That row must not authorize itself,
	// so the columns that the rules read must still be those that the UPDATE has checked.
	if locks && (old == nil || r.allows.Filter.Differs(old, now)) {
		return mutation.Record{}, sqltx.ErrUnbatched
	}
	// Whether a very large or deep row is acceptable depends on the old one.
	if checkStored(nil, r.seen.Projection.AppendJSON(nil, now), r.in.size) != nil {
		return mutation.Record{}, sqltx.ErrUnbatched
	}
	return r.record(now, true), nil
}

// decidedByWhere reports whether the rules for the old row are all that an update must pass before
// it runs. Rules that compute are left out, because they can fail for a hidden row: see run.fence.
func (r *run) decidedByWhere(check *precheck) bool {
	entity := r.w.entity
	comparesBefore := r.w.def.Conflict && len(r.before) > 0
	setsRuleColumn := len(check.statements) > 0
	return entity.Policy == nil && !r.isStrict() && !comparesBefore && !setsRuleColumn &&
		!r.ours.Computes() && !r.w.hides()
}

func (r *run) conditionalStatements(key json.RawMessage, columns []int, values []row.Value) ([]sqltx.Statement, error) {
	statements := []sqltx.Statement{r.assertSchema()}
	if r.allows != nil {
		lock, err := r.lockStatement(key)
		if err != nil {
			return nil, err
		}
		statements = append(statements, lock)
	}
	ours, err := r.bind(r.ours, key)
	if err != nil {
		return nil, err
	}
	before := *ours
	before.Stamps = nil
	set := r.setSQL(columns, values)
	where := before.Condition(set.args, false)
	update := feed.Select{Table: r.table, SQL: set.String() + " WHERE " + where.SQL, Args: where.Args}
	return append(statements, sqltx.Statement{Select: update, Exec: true}, r.selection(ours)), nil
}
