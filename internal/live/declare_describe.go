package live

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/query"
)

// checks are the tables that have to be described again.
type checks struct {
	mu     sync.Mutex
	tables map[*table]bool
	wake   chan struct{}
}

// checkTable has a table described again.
func (e *Engine) checkTable(t *table) {
	c := &e.checks
	c.mu.Lock()
	if c.tables == nil {
		c.tables = map[*table]bool{}
	}
	c.tables[t] = true
	c.mu.Unlock()
	c.rouse()
}

func (c *checks) rouse() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// runChecks describes tables again until ctx ends.
func (e *Engine) runChecks(ctx context.Context) {
	c := &e.checks
	var retry <-chan time.Time
	for {
		select {
		case <-c.wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
		began := e.began.Load()
		c.mu.Lock()
		tables := slices.Collect(maps.Keys(c.tables))
		clear(c.tables)
		c.mu.Unlock()
		described, cancel := e.prefetch(ctx, tables)
		for _, t := range tables {
			if err := e.check(described, t); err != nil && ctx.Err() == nil {
				e.failures.Warn("reading a table's schema failed; its live queries are paused", "table", t.name, "error", err)
				c.mu.Lock()
				c.tables[t] = true
				c.mu.Unlock()
				retry = time.After(e.opts.Retry)
			}
		}
		cancel()
		if began { // every table is described, so the first reads may begin
			e.followOnce.Do(func() { close(e.following) })
		}
	}
}

// prefetch describes tables at once, within [Options.ReadTimeout]. The context that it returns has
// no such deadline.
func (e *Engine) prefetch(ctx context.Context, tables []*table) (context.Context, context.CancelFunc) {
	names := make([]row.Name, len(tables))
	for i, t := range tables {
		names[i] = t.name
	}
	limited, cancel := context.WithCancel(ctx)
	timeout := time.AfterFunc(e.opts.ReadTimeout, cancel)
	if described := dbschema.Prefetch(limited, e.opts.Database, names); timeout.Stop() {
		return described, cancel
	}
	return ctx, cancel
}

// check describes a table again. It is nil too when the table is gone: its entries have ended then.
func (e *Engine) check(ctx context.Context, t *table) error {
	ctx, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	def, err := e.declared.describe(ctx, t.name)
	switch {
	case errors.Is(err, feed.ErrNoTable), errors.Is(err, feed.ErrTableUnfit):
		e.dropTable(t, err)
		return nil
	case err != nil:
		return err
	}
	templates := t.dependentTemplates()
	if !isClosed(e.following) { // Run has just compiled them, and usually nothing has changed since.
		templates = slices.DeleteFunc(templates, func(tp *template) bool { return e.declared.isCurrent(ctx, tp, def) })
	}
	if err := e.declared.resolve(ctx, def, templates...); err != nil {
		return err
	}
	e.replan(t, def)
	return nil
}

// dropTable ends the entries of a table that is gone.
func (e *Engine) dropTable(t *table, err error) {
	t.mu.Lock()
	entries := slices.Clone(t.entries)
	for tp := range t.plans {
		tp.refuse(fmt.Errorf("%w: %s: %w", ErrRefused, tp.def.Name, err))
	}
	clear(t.plans)
	t.def = &row.Table{Name: t.name} // a table that comes under this name is another one
	t.mu.Unlock()
	for _, en := range entries {
		e.fail(en, fmt.Errorf("%w: %s: %w", ErrRefused, en.ident.t.def.Name, err))
	}
}

// replan compiles the queries of a table again if its description has changed. It then asks for the
// reads that the table's entries wait for.
func (e *Engine) replan(t *table, def *row.Table) {
	type casualty struct {
		en  *Entry
		err error
	}
	var lost []casualty
	var compiled []*query.Query
	t.mu.Lock()
	if def != t.def || t.innerAlteredLocked() {
		if !t.broken.Load() {
			e.breakLocked(t, "the table was altered")
		}
		t.def, t.leaf, t.order = def, nil, nil
		old := t.entries
		t.entries, t.index = nil, route.New[Entry](def)
		plans := t.plans
		t.plans = map[*template]*plan{}
		for tp := range plans {
			if tp.form != nil { // Compiling thousands of them under the lock would take seconds.
				tp.refuse(ErrRedeclared)
			} else if p, err := t.planLocked(tp); err != nil {
				tp.refuse(fmt.Errorf("%w: %s: %w", ErrRefused, tp.def.Name, err))
			} else {
				compiled = append(compiled, p.q)
			}
		}
		for _, en := range old {
			en.place = -1
			en.postings = route.Postings[Entry]{}
			if en.ident.t.isShared() { // its viewers make a new one under their new plan
				lost = append(lost, casualty{en, errReplanned})
				continue
			}
			p := t.plans[en.ident.t]
			if p == nil {
				lost = append(lost, casualty{en, *en.ident.t.err.Load()})
				continue
			}
			next, fits := p.reopen(en.strategy())
			if !fits || p.q.Role != en.plan.q.Role {
				lost = append(lost, casualty{en, ErrRedeclared})
				continue
			}
			bound, err := p.q.BindShared(query.Input{Text: en.ident.text, Hash: en.bound.Input.Hash})
			if err != nil {
				lost = append(lost, casualty{en, fmt.Errorf("%w: %s: %w", ErrRefused, en.ident.t.def.Name, err)})
				continue
			}
			en.mu.Lock()
			en.plan, en.bound = p, bound
			en.current.Store(&next)
			en.mu.Unlock()
			t.insertLocked(en)
		}
	}
	if t.broken.Swap(false) {
		e.reads.hold(1)
		for _, en := range t.entries {
			en.mu.Lock()
			e.reads.requestLocked(en, 0)
			en.mu.Unlock()
		}
		e.reads.hold(-1)
	}
	t.mu.Unlock()
	for _, c := range lost {
		e.fail(c.en, c.err)
	}
	for _, q := range compiled {
		e.reportUnlisted(q)
	}
}

// reportUnlisted logs once for each column that a query or its includes lack it because it looks
// secret.
func (e *Engine) reportUnlisted(q *query.Query) {
	for _, name := range q.Unlisted() {
		column := q.Table.Table + "." + name
		if _, reported := e.unlisted.LoadOrStore(column, true); !reported {
			e.log.Info("a column looks secret, so clients do not get it unless columns lists it", "column", column)
		}
	}
	for _, n := range q.Nested {
		e.reportUnlisted(n.Query)
	}
}

// refreshInterval bounds how often invalid input can make the engine describe a table.
const refreshInterval = 100 * time.Millisecond

// refresh describes a table as it is after the call began. Concurrent callers share a description.
func (e *Engine) refresh(ctx context.Context, t *table) {
	called := time.Now()
	select {
	case t.refreshing <- struct{}{}:
		defer func() { <-t.refreshing }()
	case <-ctx.Done():
		return
	}
	if t.refreshed.After(called) {
		return
	}
	if backoff.Sleep(ctx, refreshInterval-time.Since(t.refreshed)) {
		t.refreshed = time.Now()
		_ = e.check(ctx, t) // on failure the last description stands
	}
}
