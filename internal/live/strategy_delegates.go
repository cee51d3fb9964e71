package live

import (
	"fmt"
	"slices"
	"sync"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/live/ties"
	"github.com/tidewire/tidewire/internal/query"
)

// delegates routes the changes of other tables to the entries of the [delegated] strategy. It keeps
// no rows, since only PostgreSQL knows which of them matter to an actor.
type delegates struct {
	mu     sync.Mutex // guards below; taken after a table's mu
	byPlan map[*plan]map[*Entry]*delegate
	plans  map[*Entry]*plan
}

// delegate is what is kept of one entry.
type delegate struct {
	bounds   map[*query.Watch]*query.Bound // a watch without one matches every row
	filters  map[*ties.Tie]ties.Filter
	releases []func() // end its need for old rows
}

// watchedTable is a table whose changes may concern the results of a plan.
type watchedTable struct {
	kind  watchKind
	table *row.Table
	// columns are those whose old values can show that a change concerns nobody.
	columns row.Mask
	watch   *query.Watch // of watchedByQuery
	// ties, unless nil, limit the results that a change of the first two kinds concerns.
	ties []ties.Tie
}

type watchKind uint8

const (
	watchedWhole     watchKind = iota // any change concerns all results
	watchedColumns                    // likewise, except an update that keeps the columns
	watchedByQuery                    // a change concerns the results whose watch the row meets
	watchedByInclude                  // the worker of each result compares it with the includes
)

// dependencyOn watches some columns of a table, or all of them for nil.
func dependencyOn(t *row.Table, columns []string) watchedTable {
	if columns == nil {
		return watchedTable{kind: watchedWhole, table: t}
	}
	w := watchedTable{kind: watchedColumns, table: t}
	for _, name := range columns {
		if i := t.Column(name); i >= 0 {
			w.columns = w.columns.With(i)
		}
	}
	return w
}

// tieTo gives a watched table its ties, for which it needs the old values of their columns.
func (w *watchedTable) tieTo(all []ties.Tie) {
	w.ties = all
	for _, t := range all {
		w.columns = w.columns.With(t.Index)
	}
}

// tiesOf returns the ties of all of some tables.
func tiesOf(watched []watchedTable) (all []ties.Tie) {
	for _, w := range watched {
		all = append(all, w.ties...)
	}
	return all
}

// describeTies says what a change of each table costs that the policies or the subqueries of
// includes read, and how to avoid a read of all results.
func describeTies(watched []watchedTable) (lines []string) {
	add := func(w watchedTable, effect string) {
		line := fmt.Sprintf("row security: a change of %s %s", w.table.Identity(), effect)
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	untied := map[row.Name]bool{}
	for _, w := range watched {
		if w.ties == nil && (w.kind == watchedWhole || w.kind == watchedColumns) {
			untied[w.table.Identity()] = true
			add(w, "rereads all results; to avoid that, read it only in policies, "+
				"and each time compare one of its columns with the user (m.user_id = auth.uid()) "+
				"or with a column by which the query filters or joins (r.id = messages.room_id)")
		}
	}
	for _, w := range watched {
		if untied[w.table.Identity()] {
			continue
		}
		for _, t := range w.ties {
			add(w, t.Describe())
		}
	}
	return lines
}

// add files an entry under its present plan. The caller holds the table's mu.
func (d *delegates) add(en *Entry) {
	p := en.plan
	filed := &delegate{
		bounds:  map[*query.Watch]*query.Bound{},
		filters: map[*ties.Tie]ties.Filter{},
	}
	identity := p.delegation.config.Identity(en.actor)
	for _, w := range p.delegation.watched {
		if w.table.Schema == "" { // a named set, whose tables have watches of their own
			continue
		}
		filed.releases = append(filed.releases, en.e.dependents.router.OldRows.Need(w.table, w.columns))
		if w.watch != nil {
			filed.bounds[w.watch], _ = en.bound.NewSets().Bind(w.watch)
		}
	}
	for _, w := range p.delegation.watched {
		for i, t := range w.ties {
			bound := en.bound
			if t.Watch != nil {
				bound = filed.bounds[t.Watch]
			}
			filed.filters[&w.ties[i]] = t.FilterOf(bound, identity)
		}
	}
	d.remove(en)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byPlan == nil {
		d.byPlan, d.plans = map[*plan]map[*Entry]*delegate{}, map[*Entry]*plan{}
	}
	if d.byPlan[p] == nil {
		d.byPlan[p] = map[*Entry]*delegate{}
	}
	d.byPlan[p][en] = filed
	d.plans[en] = p
}

func (d *delegates) remove(en *Entry) {
	d.mu.Lock()
	p := d.plans[en]
	filed := d.byPlan[p][en]
	delete(d.plans, en)
	delete(d.byPlan[p], en)
	if len(d.byPlan[p]) == 0 {
		delete(d.byPlan, p)
	}
	d.mu.Unlock()
	if filed != nil {
		for _, release := range filed.releases {
			release()
		}
	}
}

// rereadAll has every entry read again, and keeps it from showing new rows until then.
func (d *delegates) rereadAll() {
	d.mu.Lock()
	entries := make([]*Entry, 0, len(d.plans))
	for en := range d.plans {
		entries = append(entries, en)
	}
	d.mu.Unlock()
	for _, en := range entries {
		en.mu.Lock()
		en.late.missUnknownLocked(en)
		en.rereadLocked()
		en.mu.Unlock()
	}
}

// maxCompared bounds the changes of a transaction that are compared with each result. With more,
// all results are read again if any of the changes is in a table that they watch.
const maxCompared = 1024

// effect is what a transaction means for the results of a plan.
type effect struct {
	all     bool // they are read again
	altered bool // a change did not fit the description of its table
	related bool // it has changed the table of an include
	rows    []watchedRow
	tied    ties.Values
}

// watchedRow is a version of a changed row in a table of a subquery.
type watchedRow struct {
	watch *query.Watch
	row   row.Row
}

func (d *delegation) effectOf(tx *feed.Tx) (out effect) {
	for i := 0; i < len(tx.Changes) && !out.all; i++ {
		ch := &tx.Changes[i]
		for _, w := range d.watched {
			if w.table.Identity() != ch.Table.Identity() {
				continue
			}
			order, fits := layout.Of(w.table, ch.Table)
			if !fits || ch.Old == nil && ch.New == nil || len(tx.Changes) > maxCompared {
				return effect{all: true, altered: !fits}
			}
			out.note(w, ch.Op, order.Apply(ch.Old), order.Apply(ch.New))
		}
	}
	return out
}

func (e *effect) note(w watchedTable, op feed.Op, old, now row.Row) {
	switch w.kind {
	case watchedWhole:
		e.noteDependency(w, op, old, now)
	case watchedColumns:
		known := old != nil && now != nil && old.Complete(w.columns) && now.Complete(w.columns)
		if !known || w.columns.Differs(old, now) {
			e.noteDependency(w, op, old, now)
		}
	case watchedByInclude:
		e.related = true
	case watchedByQuery:
		for _, r := range []row.Row{old, now} {
			if r != nil {
				e.rows = append(e.rows, watchedRow{w.watch, r})
			}
		}
	}
}

// noteDependency notes a change that the policies may read. Unless both of its versions have the
// values of all ties, it concerns all results.
func (e *effect) noteDependency(w watchedTable, op feed.Op, old, now row.Row) {
	oldIsTied := op == feed.Insert || e.tied.Add(w.ties, old)
	newIsTied := op == feed.Delete || e.tied.Add(w.ties, now)
	e.all = e.all || w.ties == nil || !oldIsTied || !newIsTied
}

func (f *delegate) watches(r watchedRow) bool {
	b := f.bounds[r.watch]
	return b == nil || !r.row.Complete(r.watch.Query.Filter) || b.Match(r.row) == query.True
}

// concerned is an entry that a transaction concerns through another table than its own.
type concerned struct {
	en      *Entry
	table   *table
	hit     hit
	altered bool
}

func (d *delegates) concernedBy(tx *feed.Tx) (all []concerned) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for p, entries := range d.byPlan {
		effect := p.delegation.effectOf(tx)
		if !effect.all && !effect.related && len(effect.rows) == 0 && effect.tied.IsEmpty() {
			continue
		}
		tied := new(effect.tied)
		related := effect.related || tied.ReachIncludes()
		for en, filed := range entries {
			byTies := effect.tied.EffectOn(filed.filters)
			if effect.all || byTies == ties.Reread || slices.ContainsFunc(effect.rows, filed.watches) {
				all = append(all, concerned{en, p.table, hit{kind: hitReread}, effect.altered})
				continue
			}
			if byTies == ties.LookUp {
				all = append(all, concerned{en, p.table, hit{kind: hitTied, rareHit: &rareHit{tied: tied}}, false})
			}
			if related {
				all = append(all, concerned{en, p.table, hit{kind: hitRelated, rareHit: &rareHit{tied: tied}}, false})
			}
		}
	}
	return all
}

// commit adds a transaction to the next jobs of the entries that it concerns, and appends those
// that had none. The feed's goroutine calls it.
func (d *delegates) commit(tx *feed.Tx, touched []*Entry) []*Entry {
	for _, c := range d.concernedBy(tx) {
		if c.altered {
			c.en.e.checkTable(c.table)
		}
		c.table.mu.Lock()
		if c.en.place >= 0 && !c.table.broken.Load() {
			m := matcher{t: c.table, touched: touched}
			m.touch(c.en, c.hit)
			touched = m.touched
		}
		c.table.mu.Unlock()
		if c.hit.kind != hitRelated || c.hit.tied.ReachIncludes() { // it may revoke rows, and memory cannot tell
			c.en.hurry()
		}
	}
	return touched
}
