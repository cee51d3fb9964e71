package live

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/ties"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

// delegated is the strategy of a query over an entity whose policies PostgreSQL evaluates. Each
// actor has a result of its own, which is read under the actor's role and settings.
//
// The feed only removes rows and names keys: every value that is shown was read under the role. A
// changed row that meets the query's where is read by its key ([lookup]). A change of a table that
// the policies, the subqueries or the includes read causes a read of the results that it may
// concern ([delegates]), or a lookup of the rows that are tied to it ([ties.Tie]).
type delegated struct{ plain }

// delegation is what the [delegated] strategy keeps with a plan.
type delegation struct {
	config     sqlrole.Config
	entities   []string // whose policies PostgreSQL evaluates
	unprepared bool     // see [rlsplan.Reads]
	watched    []watchedTable
	expected   []row.Name // all tables that a read may lock
	probes     bool       // a read asks PostgreSQL whether rows may be updated
	outdated   bool       // a read may lock others, because the present policies are unknown
	ruled      nest.RuledColumns
	// denial, if not nil, is the outcome of every read, and no statement runs. The role lacks a
	// grant, and the plan is replaced when it gets that.
	denial error
}

func newDelegation(s *secured, q *query.Query) (*delegation, error) {
	d := &delegation{config: s.view.Set.Config, watched: slices.Clone(s.depends), expected: slices.Clone(s.unfollowed)}
	d.ruled = nest.RuledColumns{}
	d.outdated = s.view.Set.Outdated
	for i, w := range d.watched {
		d.watched[i].ties = ties.Place(q, w.table, w.ties, s.searchable)
	}
	for _, entity := range s.entities {
		if s.view.Evaluates(entity) {
			d.entities = append(d.entities, entity)
			d.probes = d.probes || len(s.view.Set.Plan(entity).Probes) > 0
			d.unprepared = d.unprepared || s.view.Set.Plan(entity).Unprepared
		}
	}
	if err := secure.CheckNegations(q, s.view.Set.Policed); err != nil {
		return nil, err
	}
	for _, w := range q.Watches() {
		d.watched = append(d.watched, watchedTable{kind: watchedByQuery, table: w.Query.Table, columns: w.Query.Filter, watch: w})
	}
	for _, n := range q.AllNested() {
		if err := secure.CheckNegations(n.Query, s.view.Set.Policed); err != nil {
			return nil, err
		}
		for _, source := range n.Query.Sources() {
			if source.Own {
				d.watchInclude(s, n)
			} else {
				w := dependencyOn(source.Table, nil)
				w.tieTo(ties.OfJunction(q, n, source.Table))
				d.watched = append(d.watched, w)
			}
		}
	}
	d.expected = append(d.expected, q.Table.Identity())
	for _, w := range d.watched {
		d.expected = append(d.expected, w.table.Identity())
	}
	return d, nil
}

// watchInclude watches the table of an include's own rows, and notes which columns only its
// policies read.
func (d *delegation) watchInclude(s *secured, n *query.Nested) {
	table := n.Query.Table
	w := watchedTable{kind: watchedByInclude, table: table}
	for _, entity := range d.entities {
		own := s.view.Set.Plan(entity).Own
		if own.Table != table.Identity() || own.Columns == nil || d.probes || d.outdated {
			continue
		}
		for i, c := range table.Columns {
			if slices.Contains(own.Columns, c.Name) && !n.Query.Reads.Has(i) {
				w.columns = w.columns.With(i)
			}
		}
		d.ruled[n] = w.columns
	}
	d.watched = append(d.watched, w)
}

// changesIncludes reports whether a hit of a transaction may change the includes of a window.
func (h hit) changesIncludes(w *entryWindow, tx *feed.Tx) bool {
	return h.kind == hitRelated && (h.tied.Concern(w.tree) || w.tree.Concerns(tx))
}

// readContext returns the context for a snapshot in which the plan's statements run.
func (p *plan) readContext(ctx context.Context) context.Context {
	if p.delegation != nil && p.delegation.probes {
		return sqlrole.WithProbes(ctx)
	}
	return ctx
}

// delegate gives a new plan the strategy. Policies may read any column, so every update counts.
func (p *plan) delegate(d *delegation) {
	p.kind = delegatedPlan
	p.delegation = d
	p.rules.unknown = p.rules.unknown || d.outdated
	for _, entity := range d.entities {
		p.rules.addPolicies(p.catalog.secured.view.Set.Plan(entity), d.watched)
	}
	for i := range p.q.Table.Columns {
		p.reads = p.reads.With(i)
	}
}

func (delegated) end(en *Entry) { en.e.delegates.remove(en) }

func (delegated) fileLocked(t *table, en *Entry) {
	if !en.plan.q.Definition.Derived() {
		t.index.Add(en, &en.postings, en.bound.Access())
	}
	en.e.delegates.add(en)
}

func (delegated) decide(en *Entry, w *entryWindow, j job, touches []window.Touch, missing gaps) ([]window.Touch, outcome) {
	related := func(h hit) bool { return h.changesIncludes(w, j.tx) }
	tied := func(h hit) bool { return h.kind == hitTied }
	enters := func(t window.Touch) bool { return t.Image != nil && w.Knows(t.Image.Row) }
	switch {
	case isDenied(en), related(j.hit), slices.ContainsFunc(j.more, related):
		return nil, outcomeReread
	case missing == 0 && !tied(j.hit) && !slices.ContainsFunc(j.more, tied) && !slices.ContainsFunc(touches, enters):
		if !w.decides(touches) {
			return nil, outcomeReread
		}
		return touches, outcomeApply
	case !w.tree.Extensible() || en.ident.t.policy != nil || !w.Query.AsRole():
		return nil, outcomeReread
	}
	return nil, outcomeEvaluate
}

func (delegated) rereadAtLocked(en *Entry) int64 { return en.debouncedLocked() }

func (delegated) beginLocked(rd *reading) intake {
	if rd.en.read.phase == evaluationQueued {
		rd.evaluateQueuedLocked()
	}
	return holding
}

func (delegated) install(en *Entry, res *result) {
	if l := res.lead.lookup; l == nil || !l.isOvertaken() {
		en.renew(res)
		return
	}
	en.mu.Lock()
	defer en.mu.Unlock()
	en.read.lost = en.read.lost || res.newEpoch
	en.read.end()
	en.discardLocked()
	// The lookup has waited for the debounce. A costly read still rests, as before any revocation.
	en.read.duty.urgent = true
	en.e.reads.requestLocked(en, en.read.duty.restedAt(true))
}

func (delegated) awaitCurrent(ctx context.Context, en *Entry) error { return en.awaitReceived(ctx) }

func (delegated) reversible() bool { return false }

// errNoRole means that the database cannot read as another role.
var errNoRole = errors.New("live: the database cannot switch roles")

// load reads the results one by one, and shows none until it has checked what they have read.
func (delegated) load(ctx context.Context, r *reads, s feed.Snapshot, b *readBatch) error {
	snapshot, ok := s.(sqlrole.Snapshot)
	if !ok {
		return failTogether(b.readings(), errNoRole)
	}
	if denial := b.plan().delegation.denial; denial != nil {
		for _, rd := range b.readings() {
			rd.deny(snapshot, denial)
		}
		return nil
	}
	reader := &roleReader{snapshot: snapshot}
	for _, q := range b.questions {
		if err := reader.read(ctx, r, q); err != nil {
			q.fail(err)
			// A read that is not guarded may have failed on a hidden row, and is repeated.
			if rd := q.readings[0]; rd.guarded && isDenial(snapshot, rd.plan, err) {
				rd.deny(snapshot, err)
			}
			return err
		}
	}
	if err := r.e.checkLocks(ctx, snapshot, b.plan()); err != nil {
		for _, q := range b.questions {
			q.fail(err)
		}
		return err
	}
	for _, rd := range b.readings() {
		rd.done = rd.err == nil
		if rd.done {
			r.finish(rd, nil)
		}
	}
	return nil
}

// roleReader runs each statement of a snapshot under the role that it needs.
type roleReader struct {
	snapshot sqlrole.Snapshot
	current  *sqlrole.Identity // nil while it is Tidewire's own
}

// enter prepares for a statement of a query or an include.
func (rr *roleReader) enter(ctx context.Context, q *query.Query, id *sqlrole.Identity) error {
	if !q.AsRole() {
		id = nil
	}
	// The pins run for each actor, because leaving an actor may release their locks.
	if pins := q.Pins; pins != "" {
		if err := rr.assume(ctx, nil); err != nil {
			return err
		}
		if _, err := rr.snapshot.Select(ctx, feed.Select{Table: q.Table, SQL: pins}); err != nil {
			return err
		}
	}
	return rr.assume(ctx, id)
}

func (rr *roleReader) assume(ctx context.Context, id *sqlrole.Identity) error {
	if rr.current == id {
		return nil
	}
	rr.current = id
	return rr.snapshot.Assume(ctx, id)
}

// read reads the rows and the includes of one actor's result.
func (rr *roleReader) read(ctx context.Context, r *reads, q *question) error {
	rd := q.readings[0] // the only one, because the actor is part of an entry's identity
	id := rd.identity()
	if err := rr.enter(ctx, rd.plan.q, &id); err != nil {
		return err
	}
	err := r.loadRows(ctx, rr.snapshot, &readBatch{questions: []*question{q}}, func(*reading) {})
	if err != nil || rd.err != nil {
		return err
	}
	return rr.readIncludes(ctx, r, rd, &id)
}

// readIncludes writes the includes into the rows that a reading has.
func (rr *roleReader) readIncludes(ctx context.Context, r *reads, rd *reading, id *sqlrole.Identity) error {
	if rd.plan.q.Nested == nil || len(rd.res.images) == 0 {
		return nil
	}
	if err := rd.requestIncludes(); err != nil {
		return err
	}
	draft := nest.NewDraft(r.e.nestLimits())
	draft.Ruled = rd.plan.delegation.ruled
	draft.Private = func(include *query.Query) error { return rr.enter(ctx, include, id) }
	err := draft.Load(ctx, rr.snapshot, []*nest.Request{rd.includes})
	r.e.countDraft(draft)
	if err == nil {
		rd.nest()
		rd.done = false // until the locks are checked
	}
	return err
}

func (rd *reading) identity() sqlrole.Identity {
	return rd.plan.delegation.config.Identity(rd.en.actor)
}

// checkLocks fails if a snapshot has read a table whose changes would not reach the plan's results.
// That table is followed from the next plan on, which replaces these results.
func (e *Engine) checkLocks(ctx context.Context, s sqlrole.Snapshot, p *plan) error {
	if p.delegation.outdated {
		return nil
	}
	locked, err := s.Locked(ctx)
	unexpected := slices.DeleteFunc(locked, func(name row.Name) bool { return slices.Contains(p.delegation.expected, name) })
	if err != nil || len(unexpected) == 0 {
		return err
	}
	e.policies.Observe(p.delegation.entities, unexpected)
	return fmt.Errorf("%w: the policies also read %v, which is followed from now on", feed.ErrAltered, unexpected)
}

// awaitPolicies checks the catalog after a read has failed. If the cause is a changed grant or a
// new dependency, the results are replaced, and their subscribers see no error.
func (e *Engine) awaitPolicies(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout/10)
	defer cancel()
	_ = e.policies.Refresh(ctx) // the watcher tries again, and logs why
}

// failsUnderRole reports whether PostgreSQL has rejected a read for a reason that does not pass,
// such as a policy that raises an error for this actor.
func failsUnderRole(err error) bool {
	var raised interface{ SQLState() string }
	passing := []string{"08", "40", "53", "55", "57", "58"}
	return errors.Is(err, errNoRole) || errors.As(err, &raised) && !slices.Contains(passing, raised.SQLState()[:2])
}
