package write

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// Under row-level security, only the statement that writes and the read of the response run under
// the role. The entity's own rules are checked around them as Tidewire, since their subqueries must
// see all rows. An update or a delete usually takes one round trip before the commit:
//
//	INSERT INTO keys …                       fails if the idempotency key is not new
//	SELECT fingerprint …                     fails if the table was altered
//	SELECT … FOR NO KEY UPDATE; SELECT …     only with rules; the second fails unless they hold
//	SELECT set_config('role', …), …
//	UPDATE … WHERE key                       PostgreSQL applies grants and policies
//	SET CONSTRAINTS ALL IMMEDIATE            deferred triggers run under the role too
//	SELECT … WHERE key                       the response
//	SET LOCAL role TO DEFAULT
//
// As with a conditional update, the stepwise form decides whenever that leaves a doubt.

// narrowed reports whether the entity has rules of its own for the write.
func (w *Write) narrowed() bool {
	return w.entity.Policy != nil || w.hasUpdateCheck() || strings.TrimSpace(w.entity.Visible+w.rule()) != ""
}

// change is an update or a delete under the role.
type change struct {
	key     json.RawMessage
	keyed   row.Row // has only the key
	columns []int
	values  []row.Value
	check   *precheck
}

func (r *run) statementOf(c change) sqltx.Statement {
	if r.w.def.Delete {
		return r.deleteSQL(c.keyed).command()
	}
	return r.updateSQL(c.columns, c.values, c.keyed).command()
}

func (r *run) changeAsRole(ctx context.Context, c change) (mutation.Record, error) {
	if r.role.granted == nil { // PostgreSQL does not let it name a row
		return mutation.Record{}, forbidden(roleForbidden)
	}
	record, err := r.changeAtOnce(ctx, c)
	if !errors.Is(err, errStepwise) {
		return record, err
	}
	var lock []sqltx.Statement
	if r.w.narrowed() || r.in.journal != nil || r.w.def.Conflict && len(r.before) > 0 {
		if lock, err = r.lockStatements(c.key); err != nil {
			return mutation.Record{}, err
		}
	}
	results, failure := r.execAsRole(ctx, lock, []sqltx.Statement{r.selectAsRole(c.keyed)}, c.check.statements)
	if len(results) < len(lock) {
		if err := r.fence(ctx, failure); err != nil {
			return mutation.Record{}, err
		}
	}
	if len(results) <= len(lock) {
		return mutation.Record{}, failure
	}
	readable := first(results[len(lock)].Rows)
	if readable == nil {
		return mutation.Record{}, recordGone()
	}
	old := r.withKey(readable)
	if len(lock) > 0 {
		if old, err = r.oldRow(results, len(lock), failure); err != nil {
			return mutation.Record{}, err
		}
	}
	switch {
	case r.w.def.Delete:
		return r.deleteAsRole(ctx, c, old)
	case len(c.columns) == 0:
		return r.record(old, true), nil
	}
	if err := r.unchanged(ctx, c.columns, old); err != nil {
		return mutation.Record{}, err
	}
	checked := results[len(lock)+1:]
	return r.guarded(ctx, c.check, checked, failure, func() (mutation.Record, error) {
		if err := r.checkMaskedProposal(ctx, old, c.columns, c.values); err != nil {
			return mutation.Record{}, err
		}
		r.announce(func() ([]sqltx.Statement, error) {
			own, asRole, err := r.readBackStatements(old)
			return append(own, r.role.around(asRole...)...), err
		})
		if err := r.updateAsRole(ctx, c); err != nil {
			return mutation.Record{}, err
		}
		return r.readBack(ctx, old, r.judged(c.check, checked, failure, old), r.seen.Projection.AppendJSON(nil, readable))
	})
}

const roleForbidden = "the database does not let this user change the record"

func recordGone() error {
	return &mutation.Refusal{Code: wire.CodeRecordGone, Message: "there is no such record"}
}

// changeAtOnce returns errStepwise, or the outcome of the write.
func (r *run) changeAtOnce(ctx context.Context, c change) (mutation.Record, error) {
	tx, batches := r.tx.(sqltx.Batcher)
	if !batches || len(c.columns) == 0 && !r.w.def.Delete || !r.decidedByWhere(c.check) {
		return mutation.Record{}, errStepwise
	}
	o, err := r.loadOrigins(ctx)
	if err != nil {
		return mutation.Record{}, err
	}
	if o.perStatement || !r.failureIsRepeated() {
		return mutation.Record{}, errStepwise
	}
	before, after, err := r.ruleAssertions(c.key)
	if err != nil {
		return mutation.Record{}, err
	}
	before = slices.Insert(before, 0, r.assertSchema())
	r.checked = true
	r.announce(nil)
	results, err := r.batchWithOld(ctx, tx, c.key, slices.Concat(before, r.role.around(r.statementOf(c), command(sqlrole.CheckDeferred), r.selectAsRole(c.keyed)), after))
	if err != nil {
		return mutation.Record{}, err
	}
	r.current = true
	inside := results[len(before)+1:]
	changed, now := inside[0].Changed, first(inside[2].Rows)
	switch {
	case changed == 0 && len(o.triggers) == 0 && !r.w.def.Delete:
		return mutation.Record{}, errStepwise
	case changed != 1:
		return mutation.Record{}, sqltx.ErrUnbatched
	case r.w.def.Delete:
		return r.record(c.keyed, false), nil
	case now == nil || checkStored(nil, r.seen.Projection.AppendJSON(nil, now), r.in.size) != nil:
		return mutation.Record{}, sqltx.ErrUnbatched
	}
	if len(after) > 0 { // a trigger must not have changed what the rules have checked
		old, stored := first(results[1].Rows), first(results[len(results)-1].Rows)
		if old == nil || stored == nil || r.proposed.Filter.Differs(old, stored) {
			return mutation.Record{}, sqltx.ErrUnbatched
		}
	}
	return r.record(now, true), nil
}

// ruleAssertions returns the statements that lock a record and fail unless the entity's rules allow
// the write, and the one that selects the record afterwards. There are none without rules.
func (r *run) ruleAssertions(key json.RawMessage) (before, after []sqltx.Statement, err error) {
	if !r.w.narrowed() {
		return nil, nil, nil
	}
	lock, err := r.lockStatement(key)
	if err != nil {
		return nil, nil, err
	}
	ours, err := r.lookup(r.ours, key)
	if err != nil {
		return nil, nil, err
	}
	assertion, err := r.unwritten().lookup(r.ours, key)
	if err != nil {
		return nil, nil, err
	}
	assertion.Exec = true
	assertion.SQL = "SELECT (CASE WHEN EXISTS (" + assertion.SQL + ") THEN '1' " +
		"ELSE 'the rules do not hold, so Tidewire repeats this write' END)::int"
	return []sqltx.Statement{lock, assertion}, []sqltx.Statement{ours}, nil
}

func (r *run) deleteAsRole(ctx context.Context, c change, old row.Row) (mutation.Record, error) {
	r.announce(nil)
	results, err := r.execAsRole(ctx, nil, []sqltx.Statement{r.statementOf(c), command(sqlrole.CheckDeferred), r.selectAsRole(c.keyed)}, nil)
	switch {
	case err != nil:
		return mutation.Record{}, err
	case results[0].Changed > 0:
	case len(results[2].Rows) > 0:
		return mutation.Record{}, forbidden(roleForbidden)
	case !r.policies.Plan(r.w.entity.Name).Triggers: // a trigger may hide the record in place of deleting it
		return mutation.Record{}, recordGone()
	}
	return r.record(old, false), nil
}

func (r *run) updateAsRole(ctx context.Context, c change) error {
	results, err := r.execAsRole(ctx, nil, []sqltx.Statement{r.statementOf(c), command(sqlrole.CheckDeferred)}, nil)
	if err != nil || results[0].Changed > 0 {
		return err
	}
	// Either the policies for UPDATE hide the row, as they then do from a lock, or a trigger has
	// skipped the update, perhaps because it would change nothing.
	lock := r.selectAsRole(c.keyed)
	lock.SQL += r.dialect().ForUpdate
	results, err = r.execAsRole(ctx, nil, []sqltx.Statement{lock}, nil)
	switch {
	case err != nil:
		return err
	case len(results[0].Rows) == 0:
		return forbidden(roleForbidden)
	}
	return r.has(ctx, c.key, c.columns, c.values)
}

// judgement is the verdict of the entity's rules on a row before the write, when the other rows
// were as they had been.
type judgement struct {
	row     row.Row // nil if there is none
	allowed bool
	certain bool // the stored row cannot get another
}

// judged returns the verdict on the proposed row or, if that needed no check, on the old one.
func (r *run) judged(c *precheck, results []sqltx.Result, failure error, old row.Row) judgement {
	if len(c.statements) == 0 {
		return judgement{row: old, allowed: true}
	}
	if failure != nil || len(results[c.selectAt].Rows) == 0 {
		return judgement{}
	}
	proposed, last := results[c.selectAt].Rows[0], len(r.table.Columns)
	return judgement{row: proposed[:last], allowed: proposed[last].Bool(), certain: c.ruleCertain && c.policyCertain}
}

// readBack checks a written record against the entity's rules, and returns what the role may read
// of it. keyed is nil if the key is unknown. For an update it is the old row, and was its JSON.
func (r *run) readBack(ctx context.Context, keyed row.Row, before judgement, was []byte) (mutation.Record, error) {
	if keyed == nil {
		if r.w.checksNewRows(r.plan) && !(before.allowed && before.certain) {
			return mutation.Record{}, forbidden(newValuesForbidden)
		}
		return mutation.Record{}, nil
	}
	own, asRole, err := r.readBackStatements(keyed)
	if err != nil {
		return mutation.Record{}, err
	}
	results, err := r.execAsRole(ctx, own, asRole, nil)
	if err != nil {
		return mutation.Record{}, err
	}
	var now row.Row
	if asRole != nil {
		now = first(results[len(own)].Rows)
	}
	if own != nil {
		stored := first(results[0].Rows)
		if err := r.checkRules(stored, len(results[1].Rows) > 0, before); err != nil {
			return mutation.Record{}, err
		}
		if r.w.def.Insert != nil {
			err = r.requireUnchanged(before.row, stored)
		} else {
			err = r.checkMaskedRow(ctx, keyed, stored)
		}
		if err != nil {
			return mutation.Record{}, err
		}
		if len(results[2].Rows) == 0 {
			now = nil
		}
	}
	if now == nil {
		return mutation.Record{Of: r.w.entity.Name, ID: r.table.AppendKey(nil, keyed), Created: was == nil}, nil
	}
	if err := checkStored(was, r.seen.Projection.AppendJSON(nil, now), r.in.size); err != nil {
		return mutation.Record{}, invalid(r.w.name, err)
	}
	record := r.record(now, true)
	record.Created = was == nil
	return record, nil
}

// readBackStatements returns those that [run.readBack] runs as Tidewire, and under the role.
func (r *run) readBackStatements(keyed row.Row) (own, asRole []sqltx.Statement, err error) {
	if r.w.narrowed() {
		own, err = r.lookups(r.keyOf(keyed), r.stored, r.result, r.seen)
	}
	if r.role.granted != nil {
		asRole = append(asRole, r.selectAsRole(keyed))
	}
	return own, asRole, err
}

// checkRules decides whether a stored row meets the entity's rules. passes is their verdict after
// the write, in which a row could authorize itself. It counts only where the database has changed
// what the rules read, and then not if they read the table itself. Copied rules are exempt from
// that, because PostgreSQL has applied their originals.
func (r *run) checkRules(stored row.Row, passes bool, before judgement) error {
	readsOwnTable := func(w *query.Watch) bool { return w.Query.Table.Identity() == r.table.Identity() }
	switch {
	case stored == nil:
		passes = false
	case before.row != nil && !r.proposed.Filter.Differs(before.row, stored):
		passes = before.allowed
	case r.w.entity.RowSecurity && slices.ContainsFunc(r.result.Watches(), readsOwnTable):
		passes = false
	}
	if !passes {
		return r.newRowFails(r.ruleDenial(), stored)
	}
	ok, err := r.allowed(stored)
	if err == nil && !ok {
		err = r.policyFails(forbidden(newValuesForbidden), stored)
	}
	return err
}
