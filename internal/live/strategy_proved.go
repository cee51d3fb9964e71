package live

import (
	"context"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/gate"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// A [dependent] entry is read in one of two forms. In the proved form ([query.Proved]) it keeps
// only its actor's own rows. Its includes are read without their rules, so all actors share them,
// and the entry applies these rules when it renders a row. In the declared form all rules are in
// the statements. That form is the fallback when memory cannot decide, when hidden rows exceed a
// limit or fail a statement, and during an outage.

// errUnproved means that a read in the proved form cannot serve its entry.
var errUnproved = errors.New("live: memory cannot decide the rules")

// proofBounder is a database that lowers [query.MaxProofRows], so that small tables in a test reach
// the fallbacks.
type proofBounder interface{ MaxProofRows() int }

// provedFormOf returns nil if the results of a plan are always read as declared.
func provedFormOf(p *plan) *query.Proved {
	if !p.kind.hasInnerRows() || p.sharing != nil || p.t.policy != nil {
		return nil
	}
	return p.q.Prove()
}

// chooseFormLocked decides in which form a whole result is read.
func (d *dependent) chooseFormLocked(rd *reading) {
	if d.declaredReads == 0 && !rd.guarded && !d.en.e.outage.active.Load() {
		rd.proved = rd.plan.proved
	}
	d.declaredReads = max(0, d.declaredReads-1)
	if d.tracker != nil && d.proved != rd.proved {
		// A read that borrows may join the feed and yet not be shown. The old window would then
		// have to revoke by the inner rows of the other form.
		rd.mayBorrow = false
	}
}

// fallBack has the next reads made in the declared form.
func (d *dependent) fallBack() {
	d.en.mu.Lock()
	defer d.en.mu.Unlock()
	d.declaredReads = undecidableReads
}

// fallBackLocked returns the error by which a failed read is handled. Hidden rows may be the cause
// if it was made in the proved form, so only a read in the declared form can end the result.
func (rd *reading) fallBackLocked(err error) error {
	if rd.proved == nil {
		return err
	}
	repeat := errors.Is(err, errUnproved) || errors.Is(err, ErrRows)
	if repeat || errors.Is(err, context.DeadlineExceeded) {
		rd.inner.declaredReads = undecidableReads
	}
	if repeat {
		return errOthers
	}
	return err
}

// chooses reports whether the rule of the reading's own rows has proofs.
func (rd *reading) chooses() bool { return rd.proved != nil && rd.proved.Choice != nil }

// counts reports whether those rows are the source of totals.
func (rd *reading) counts() bool { return rd.proved != nil && rd.proved.Counts }

// ownBound returns the bound whose watches have the actor's own rows, for a reading that chooses.
func (rd *reading) ownBound() *query.Bound {
	own := rd.proved.Choice.Own
	if !rd.counts() {
		return rd.boundFor(own)
	}
	// The totals have the same conditions, and have accepted the input.
	bound, _ := own.BindShared(rd.bound.Input)
	if rd.guarded {
		return bound.Guarded()
	}
	return bound
}

// hasProofs reports whether the result will hold proofs of what it shows.
func (rd *reading) hasProofs() bool {
	if rd.counts() {
		return false
	}
	if rd.gate != nil {
		return rd.plan.sharing.split.Shared.HasProofs
	}
	return rd.includesQuery().HasProofs
}

// includesQuery returns the query whose includes are read.
func (rd *reading) includesQuery() *query.Query {
	if rd.proved != nil {
		return rd.proved.Includes
	}
	return rd.plan.q
}

// boundFor returns the reading's input and predicate for another form of its query.
func (rd *reading) boundFor(q *query.Query) *query.Bound {
	b := *rd.bound
	b.Query = q
	return &b
}

// loadChecks reads the actors' own rows for the rules of the includes of a batch.
func (r *reads) loadChecks(ctx context.Context, s feed.Snapshot, b *readBatch) (err error) {
	readings := b.readings()
	if readings[0].proved == nil {
		return nil
	}
	all := make([]gate.Checks, len(readings))
	for i, rd := range readings {
		rd.checks, err = gate.NewChecks(rd.proved.Checks, rd.bound.Input, rd.tracker)
		if err != nil {
			return failTogether(readings, err)
		}
		all[i] = rd.checks
	}
	statements, err := gate.LoadChecks(ctx, s, all)
	r.e.stats.selects.Add(uint64(statements))
	if err != nil {
		return failTogether(readings, err)
	}
	return nil
}

// keepsAllProofs reports whether memory has all rows that decide what the reading has read.
func (rd *reading) keepsAllProofs() bool {
	if !rd.chooses() {
		return rd.checks.HasRows()
	}
	sets := rd.tracker.Sets()
	overflows := func(img *window.Image) bool {
		_, overflow := rd.includes.Tree.Match(sets, img.Row)
		return overflow
	}
	return rd.checks.HasRows() && !slices.ContainsFunc(rd.res.images, overflows)
}
