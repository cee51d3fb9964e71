package write

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// An upsert is the update of the row with its key if there is one, and otherwise an insert. It does
// not use ON CONFLICT DO UPDATE, which applies the policies for INSERT and NOT NULL to updates too.
// Tidewire looks for the row with its own rights, so a hidden row is never taken for a missing one.

// upsertion is one upsert.
type upsertion struct {
	*sequence
	step  *step
	in    input
	plan  *plan       // of the update
	probe feed.Select // selects a row if the key exists
}

func (q *sequence) upsert(ctx context.Context, tx Tx, s *step, in input) (record mutation.Record, err error) {
	p := s.change.plan.Load()
	if p == nil {
		return record, mutation.ErrAgain
	}
	u := upsertion{sequence: q, step: s, in: in, plan: p}
	if u.probe, err = s.change.probe(ctx, tx, p, in); err != nil {
		return record, invalid(q.w.name, err)
	}
	if p.byIndex != nil && !q.verified[p] { // The predicate may have changed.
		if err := s.change.perform(ctx, tx, in, q, func(*run) error { return nil }); err != nil {
			return record, err
		}
	}
	_, speculative := tx.(sqltx.Batcher)
	_, grouped := tx.(*member)
	switch {
	case !speculative:
		record, err = u.stepwise(ctx, tx)
	case grouped || p.byIndex != nil:
		record, err = u.lookAndWrite(ctx, tx)
	default:
		record, err = u.speculate(ctx)
	}
	record.Of = s.Entity
	return record, err
}

// probe returns the statement that looks for the record which an input names.
func (w *Write) probe(ctx context.Context, tx Tx, p *plan, in input) (feed.Select, error) {
	r := run{plan: p.finder(), w: w, tx: tx, in: in}
	if _, err := r.readKey(ctx); err != nil {
		return feed.Select{}, err
	}
	s := &builder{t: p.table}
	if p.byIndex != nil {
		s.text("SELECT ", keyList(p.table), " FROM ", s.table())
		s.where(r.key, r.keyed())
		s.text(r.andPredicate(), r.lockClause)
		return s.query(), nil
	}
	s.text("SELECT '' FROM ", s.table())
	s.where(p.key, r.keyed())
	return feed.Select{Table: p.fingerprint.Table, SQL: s.String(), Args: s.args}, nil
}

func (u upsertion) insert(ctx context.Context, tx Tx) (mutation.Record, error) {
	record, err := u.step.insert.runOne(ctx, tx, u.in, nil, u.sequence)
	if err == nil && u.plan.byIndex != nil {
		err = u.requireIndexed(ctx, tx, record)
	}
	return record, err
}

func (u upsertion) update(ctx context.Context, tx Tx) (mutation.Record, error) {
	return u.step.change.runOne(ctx, tx, u.in, nil, u.sequence)
}

// pendingInsert is the insert of an upsert that does not know yet whether its row exists.
type pendingInsert struct {
	probe feed.Select // A conditional insert stores nothing if this selects a row.
	state insertState
}

// insertState is how far a conditional insert has come. It goes through the states in order.
type insertState int

const (
	insertUnsent insertState = iota // so far, the statements of the insert only read
	insertSent                      // its batch may store the row
	insertStored
)

// advance sets the state. The insert may be nil.
func (p *pendingInsert) advance(to insertState) {
	if p != nil {
		p.state = to
	}
}

// speculate takes the round trips of the write that it turns out to be. Its first batch has the
// first statements of both. The insert's either only read (see [run.exec]), or are conditional on
// the row being missing.
func (u upsertion) speculate(ctx context.Context) (mutation.Record, error) {
	s := u.speculation
	u.pendingInsert = &pendingInsert{probe: u.probe}
	defer func() { u.pendingInsert = nil }()
	insert := s.suspend(func(tx Tx) (mutation.Record, error) { return u.insert(ctx, tx) })
	defer insert.abandon()
	update := s.suspend(func(tx Tx) (mutation.Record, error) { return u.update(ctx, tx) })
	defer update.abandon()
	var exists bool
	probe := s.suspend(func(tx Tx) (_ mutation.Record, err error) {
		exists, err = u.exists(ctx, tx)
		return mutation.Record{}, err
	})
	defer probe.abandon()
	// The probe precedes the update, whose triggers may give the row another key.
	order := []*suspended{insert, probe, update}
	if u.pendingInsert.state == insertSent { // The other two must not find the new row.
		order = []*suspended{probe, update, insert}
	}
	err := s.round(ctx, order)
	chosen := insert
	if updated := !update.waiting && update.err == nil; updated || exists {
		chosen = update
	}
	if chosen == update && u.pendingInsert.state == insertStored { // The row lost its key within the batch.
		return mutation.Record{}, sqltx.ErrUnbatched
	}
	for err == nil && chosen.waiting {
		err = s.round(ctx, []*suspended{chosen})
	}
	if err != nil {
		return mutation.Record{}, err
	}
	return chosen.record, chosen.err
}

// lookAndWrite is the speculation that takes a round of its own to look for the row.
func (u upsertion) lookAndWrite(ctx context.Context, tx Tx) (mutation.Record, error) {
	exists, err := u.exists(ctx, tx)
	if err != nil {
		return mutation.Record{}, err
	}
	if exists {
		return u.update(ctx, tx)
	}
	if m, grouped := tx.(*member); grouped {
		m.newKey = fmt.Sprintf("%q", u.probe.Args)
	}
	return u.insert(ctx, tx)
}

// exists looks for the row. With a partial index, it also gives the update the row's primary key.
func (u upsertion) exists(ctx context.Context, tx Tx) (bool, error) {
	rows, err := tx.Select(ctx, u.probe)
	if len(rows) > 0 && u.plan.byIndex != nil {
		maps.Copy(u.in.given, foundItem(u.plan.table, rows[0]))
	}
	return len(rows) > 0, err
}

func (u upsertion) stepwise(ctx context.Context, tx Tx) (mutation.Record, error) {
	exists, err := u.exists(ctx, tx)
	switch {
	case errors.Is(err, feed.ErrAltered): // The update describes the table again.
		return u.update(ctx, tx)
	case err != nil:
		return mutation.Record{}, err
	case exists:
		return u.updateExisting(ctx, tx)
	case u.w.dialect().OneWriter:
		return u.insert(ctx, tx)
	}
	if _, err := tx.Run(ctx, "SAVEPOINT upserting", nil); err != nil {
		return mutation.Record{}, err
	}
	record, failure := u.insert(ctx, tx)
	if failure == nil {
		_, err := batch(ctx, tx, u.step.insert.release("upserting"))
		return record, err
	}
	if isTemporary(ctx, tx, failure) {
		return record, failure
	}
	return u.afterFailedInsert(ctx, tx, failure)
}

// afterFailedInsert repeats the mutation, which then updates the row, if another transaction has
// inserted it meanwhile.
func (u upsertion) afterFailedInsert(ctx context.Context, tx Tx, failure error) (mutation.Record, error) {
	statements := []sqltx.Statement{command("ROLLBACK TO upserting"), {Select: u.probe}}
	if isolation := u.w.dialect().Isolation; isolation != "" {
		statements = append(statements, sqltx.Statement{Select: feed.Select{Table: u.plan.fingerprint.Table, SQL: isolation}})
	}
	results, err := batch(ctx, tx, statements)
	if err != nil {
		return mutation.Record{}, err
	}
	if len(results[1].Rows) > 0 {
		return mutation.Record{}, mutation.ErrAgain
	}
	// An older snapshot cannot see the other row. Under SERIALIZABLE, the collision is retried.
	if err := checkIsolation(results[2:]); err != nil {
		return mutation.Record{}, err
	}
	return mutation.Record{}, failure
}

// updateExisting reports a row that the actor cannot see as forbidden, since it is not missing.
func (u upsertion) updateExisting(ctx context.Context, tx Tx) (mutation.Record, error) {
	record, err := u.update(ctx, tx)
	refusal, refused := errors.AsType[*mutation.Refusal](err)
	if !refused || refusal.Code != wire.CodeRecordGone {
		return record, err
	}
	exists, err := u.exists(ctx, tx)
	if err == nil && !exists { // It was deleted meanwhile.
		return record, mutation.ErrAgain
	}
	if err != nil && isTemporary(ctx, tx, err) {
		return record, err
	}
	return record, &mutation.Refusal{Code: wire.CodeWriteForbidden, Message: oldRowForbidden, Err: refusal.Err}
}
