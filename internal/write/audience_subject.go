package write

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// subjectName names a stored row.
type subjectName struct {
	*scope
	key string // as the input of an admission; empty if the response does not have it
}

// subject is a stored row that a response tells of.
type subject struct {
	subjectName
	cells     []cell // what the response would tell
	witnesses []witness
	// supplied has the values that the client has written, and former those before the write.
	supplied, former map[cell]bool
	// predicted are the new values that follow from the declaration and the old ones.
	predicted map[cell]bool
	sums      []sum
	// replaced is true for the values that the row may no longer have at the end of the mutation.
	replaced map[cell]bool
	// isNew means that the row is known not to have existed before the mutation.
	isNew bool
	// filled are the columns that are not NULL after the write. It is nil unless that is a declared
	// one.
	filled []string
}

// cell is a column with a value as JSON, or with the hash of a long one.
type cell struct{ column, value string }

func cellOf(column string, value json.RawMessage) cell {
	text := marshaled(value) // Results are escaped in this way, and records are not.
	if len(text) > 2*sha256.Size {
		hash := sha256.Sum256(text)
		text = hash[:]
	}
	return cell{column, string(text)}
}

// witness is a view that has a subject among its rows, if its guard allows an input.
type witness struct {
	*view
	input      string
	before     bool // it had the row before the write
	asReturned bool // it has the version of the row that a statement has returned
}

// subjectOf returns the subject whose key columns have some values. A missing one is nil.
func (a *audience) subjectOf(in *scope, valueOf func(column string) json.RawMessage) *subject {
	name := subjectName{in, subjectKey(in.table, valueOf)}
	if slices.Contains(in.misread, name.key) {
		name.key = ""
	}
	if a.subjects[name] == nil {
		a.subjects[name] = &subject{
			subjectName: name, supplied: map[cell]bool{}, former: map[cell]bool{}, predicted: map[cell]bool{}, replaced: map[cell]bool{},
		}
	}
	return a.subjects[name]
}

// subjectKey returns the key of a [subjectName].
func subjectKey(t *row.Table, valueOf func(column string) json.RawMessage) string {
	key := make(fields, len(t.Key))
	for i, c := range t.Key {
		value := valueOf(t.Columns[c].Name)
		if len(value) == 0 {
			return ""
		}
		key[i] = field{query.KeyParam + strconv.Itoa(i), marshaled(value)}
	}
	return string(key.encode())
}

// subjectOfRow returns nil if the rows of a write are not restricted. The audience may be nil.
func (a *audience) subjectOfRow(r *run, stored row.Row) *subject {
	name := scopeName{entity: r.w.entity.Name}
	if a == nil || a.scopes[name] == nil {
		return nil
	}
	in := a.scopes[name]
	storedJSON := func(column string) json.RawMessage {
		if i := r.table.Column(column); i >= 0 {
			return row.AppendJSON(nil, r.table.Columns[i].Type, stored[i])
		}
		return nil
	}
	if hasMisreadKey(r.table, stored) {
		in.misread = append(in.misread, subjectKey(in.table, storedJSON))
	}
	return a.subjectOf(in, storedJSON)
}

// verdictOn says whether the actor may get a cell of a subject.
func (a *audience) verdictOn(s *subject, c cell) (verdict exposure.Verdict) {
	if anyShows(s.open, c.column) || s.supplied[c] || slices.Contains(s.table.Key, s.table.Column(c.column)) {
		return exposure.Allowed
	}
	if anyShows(s.undecided, c.column) {
		verdict = exposure.Undecided
	}
	for _, v := range s.conditional {
		needsNoKey := v.roleDecides || a.isStoredWhole
		if s.key == "" && a.w.def.SQL != nil && needsNoKey && v.shows(c.column) {
			verdict = max(verdict, v.guard)
		}
	}
	for _, w := range s.witnesses {
		switch {
		case !w.shows(c.column), w.before && !s.followsFromOld(c):
		case !w.before && !w.asReturned && s.replaced[c] && !s.isNew && a.w.mayRemoveFrom(w.view):
			// A user who has only now got the row must not learn what the mutation has erased.
			verdict = max(verdict, min(a.verdicts[guardQuestion{w.Query, w.input}], a.verdictBefore(s, c.column)))
		default:
			verdict = max(verdict, a.verdicts[guardQuestion{w.Query, w.input}])
		}
	}
	return verdict
}

// verdictBefore says whether the actor could query a column of a subject before the write.
func (a *audience) verdictBefore(s *subject, column string) (verdict exposure.Verdict) {
	for _, w := range s.witnesses {
		if w.before && w.shows(column) {
			verdict = max(verdict, a.verdicts[guardQuestion{w.Query, w.input}])
		}
	}
	return verdict
}

// couldAdd reports whether a view shows a cell of a subject that is not allowed yet.
func (a *audience) couldAdd(v *view, s *subject) bool {
	return s.key != "" && !v.Never && slices.Contains(s.conditional, v) &&
		slices.ContainsFunc(s.cells, func(c cell) bool { return v.shows(c.column) && a.verdictOn(s, c) != exposure.Allowed })
}

// admitter runs the admissions of a view. It may return fewer results if a condition raises an
// error, which admits nothing.
type admitter func(ctx context.Context, v *view, statements []sqltx.Statement) ([]sqltx.Result, error)

// examine finds witnesses for subjects, mostly with one batch for each view that could add columns.
func (a *audience) examine(ctx context.Context, subjects []*subject, before bool, run admitter) error {
	a.admitByValues(subjects)
	for _, in := range a.scopes {
		for _, v := range in.conditional {
			if before && !a.w.mayRemoveFrom(v) {
				continue
			}
			if err := a.examineIn(ctx, witness{view: v, before: before}, subjects, run); err != nil {
				return err
			}
		}
	}
	return nil
}

// examineIn is [audience.examine] for the view of a witness that has no input yet.
func (a *audience) examineIn(ctx context.Context, w witness, subjects []*subject, run admitter) error {
	return isolateErrors(subjects, func(some []*subject) (bool, error) {
		if w.TakesKeys {
			return a.examineTogether(ctx, w, some, run)
		}
		return a.examineEach(ctx, w, some, run)
	})
}

// examineEach asks about each subject with an input of its own.
func (a *audience) examineEach(ctx context.Context, w witness, subjects []*subject, run admitter) (isComplete bool, _ error) {
	trials, err := a.trialsOf(ctx, w.view, subjects, run)
	if err != nil {
		return false, err
	}
	isComplete = true
	for range maxTrialBatches {
		asked, bounds := a.admissions(w.view, trials.takeBatch(w.view))
		if len(asked) == 0 {
			continue
		}
		results, err := w.readEach(ctx, bounds, w.rowsPerRecord(), run)
		if err != nil {
			return false, err
		}
		// The error of a search is rather due to a candidate than to a row.
		if len(results) < len(bounds) && w.Search == nil {
			isComplete = false
		}
		for i, result := range results {
			a.addWitnesses(ctx, asked[i], w, result.Rows)
		}
		trials = slices.DeleteFunc(trials, func(queue []trial) bool { return a.isFound(queue[0].subject, w) })
	}
	return isComplete, nil
}

// admitByValues finds the witnesses that need no statement. The usual one has board = $board over a
// column that may be NULL.
func (a *audience) admitByValues(subjects []*subject) {
	if len(a.w.sql) > 1 { // A later statement may have changed the returned values.
		return
	}
	for _, s := range subjects {
		for _, v := range s.conditional {
			w := witness{view: v, input: noInput, asReturned: a.w.def.SQL != nil}
			if v.whereDecides && !slices.Contains(s.witnesses, w) && v.HoldsGiven(s.hasValue) {
				s.witnesses = append(s.witnesses, w)
			}
		}
	}
}

// hasValue reports whether a column is known not to be NULL, in each version that the response has.
func (s *subject) hasValue(column string) bool {
	if slices.Contains(s.cells, cell{column, "null"}) {
		return false
	}
	isTold := slices.ContainsFunc(s.cells, func(c cell) bool { return c.column == column && c.value != "" })
	return isTold || slices.Contains(s.filled, column)
}

// rowsPerRecord returns how many rows of the view are read to decide about one record.
func (v *view) rowsPerRecord() int {
	if v.policy != nil || v.Query.Policy != nil || len(v.GuardInput) > 0 {
		return query.MaxParents
	}
	return 1
}

// admissions returns the trials whose parameters the view accepts, and a bound query for each.
func (a *audience) admissions(v *view, trials []trial) (asked []trial, bounds []*query.Bound) {
	for _, t := range trials {
		b, err := v.bind(t.parameters(), a.attributes())
		if err != nil { // That input, or a claim of the actor, does not fit its type.
			continue
		}
		asked = append(asked, t)
		bounds = append(bounds, atTime(b, a.at))
	}
	return asked, bounds
}

// addWitnesses takes the rows of a query that are the subject or include it.
func (a *audience) addWitnesses(ctx context.Context, t trial, w witness, rows []row.Row) {
	s := t.subject
	for _, r := range rows {
		if !a.passes(w.policy, w.table, r) || !a.passes(w.Query.Policy, w.table, r) {
			continue
		}
		input := w.guardInput(t, r)
		w.input = string(input.JSON)
		if !slices.Contains(s.witnesses, w) {
			s.witnesses = append(s.witnesses, w)
		}
		a.askOrPostpone(ctx, pendingQuestion{s, w.view, input, t.rank})
	}
}

// passes reports whether a policy, which may be nil, allows a row.
func (a *audience) passes(policy live.Policy, t *row.Table, r row.Row) bool {
	if policy == nil {
		return true
	}
	defer func() { _ = recover() }() // As in a query, a panic hides the row.
	ok, err := policy(claims.WithoutToken(a.attributes()), live.PolicyRow{Table: t, Row: r})
	return ok && err == nil
}

// inTransaction returns the [admitter] for the rows as a transaction has left them. On PostgreSQL,
// a savepoint ends the role afterwards, and keeps the error of a condition from failing the write.
func (a *audience) inTransaction(tx Tx) admitter {
	return inParts(func(ctx context.Context, v *view, statements []sqltx.Statement) ([]sqltx.Result, error) {
		var opening, closing []sqltx.Statement
		if v.table.Engine == row.PostgreSQL {
			opening = []sqltx.Statement{command("SAVEPOINT audience"), command(sqlrole.ResetRole)}
			closing = []sqltx.Statement{command("ROLLBACK TO audience"), command("RELEASE audience")}
		}
		if id := v.identity(a.attributes()); id != nil {
			opening = append(opening, id.Assume())
		}
		results, err := batch(ctx, tx, slices.Concat(opening, statements, closing))
		switch _, batches := tx.(sqltx.Batcher); {
		case err == nil:
			return results[len(opening):][:len(statements)], nil
		case isTemporary(ctx, tx, err):
			return nil, err
		case batches:
			return nil, sqltx.ErrUnbatched
		}
		v.Query.Report(err)
		_, err = batch(ctx, tx, closing)
		earlier := results[min(len(opening), len(results)):]
		return earlier[:min(len(earlier), len(statements))], err
	})
}

// inSnapshot is the [admitter] for committed rows.
func (a *audience) inSnapshot(ctx context.Context, v *view, statements []sqltx.Statement) (results []sqltx.Result, err error) {
	_, err = v.askAlone(ctx, a.w.db, a.attributes(), func(snapshot rowReader) (bool, error) {
		read := inParts(func(ctx context.Context, _ *view, part []sqltx.Statement) ([]sqltx.Result, error) {
			return selectEach(ctx, snapshot, part)
		})
		var err error
		results, err = read(ctx, v, statements)
		return orRejected(true, err)
	})
	return results, err
}
