package nest

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/batch"
	"github.com/tidewire/tidewire/live/internal/depend"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Request asks for the nested data of one result.
type Request struct {
	Bound *query.Bound
	Rows  []row.Row
	// Tracker is that of the result. It gains the tables of the includes.
	Tracker *depend.Tracker

	Tree *Tree
	// Exceeded names the limit that this result has passed, if any. Its tree is unusable then.
	Exceeded string
}

// Load reads the trees of results of one query, and returns the number of statements. Where the
// database allows it, one statement reads an include for all parents of all results.
func Load(ctx context.Context, s feed.Snapshot, requests []*Request, limits Limits) (statements int, err error) {
	parents := make([][]row.Row, len(requests))
	for i, r := range requests {
		r.Tree, parents[i] = &Tree{root: r.Bound, limits: limits, changed: map[*group]bool{}}, r.Rows
	}
	l := &loader{snapshot: s, requests: requests}
	err = l.below(ctx, requests[0].Bound.Query, parents)
	return l.statements, err
}

type loader struct {
	snapshot   feed.Snapshot
	requests   []*Request
	statements int
}

// wanted is a group that is being read.
type wanted struct {
	*group
	request *Request
	level   *level
	bound   *query.Bound
}

// below reads the includes of a query for the parents of each request.
func (l *loader) below(ctx context.Context, q *query.Query, parents [][]row.Row) error {
	for _, n := range q.Nested {
		var groups []wanted
		trackers := make([]*depend.Tracker, len(l.requests))
		for i, r := range l.requests {
			own, all, err := r.addLevel(q, n, parents[i])
			if err != nil {
				return err
			}
			groups, trackers[i] = append(groups, own...), depend.New(nil, all, nil)
		}
		if err := l.count(depend.Load(ctx, l.snapshot, trackers)); err != nil {
			return err
		}
		if err := l.readRows(ctx, n, groups); err != nil {
			return err
		}
		if err := l.readTotals(ctx, n, groups); err != nil {
			return err
		}
		children := make([][]row.Row, len(l.requests))
		for i, r := range l.requests {
			var err error
			if children[i], err = r.track(n, trackers[i]); err != nil {
				return err
			}
		}
		if err := l.below(ctx, n.Query, children); err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) count(statements int, err error) error {
	l.statements += statements
	return err
}

// addLevel makes an empty group for each distinct parent.
func (r *Request) addLevel(q *query.Query, n *query.Nested, parents []row.Row) (groups []wanted, all *query.Bound, err error) {
	l := &level{Nested: n, groups: map[row.Value]*group{}, keyer: row.Table{Key: n.Parent, Columns: make([]row.Column, len(q.Table.Columns))}}
	r.Tree.levels = append(r.Tree.levels, l)
	var distinct []row.Row
	for _, parent := range parents {
		if r.Exceeded != "" || l.groupOf(parent) != nil {
			continue
		}
		b, err := n.Bind(r.Bound, parent)
		if err != nil {
			return nil, nil, err
		}
		g := &group{parent: parent, complete: true}
		l.groups[l.keyer.KeyOf(parent)] = g
		groups, distinct = append(groups, wanted{g, r, l, b}), append(distinct, parent)
	}
	all, err = n.BindAll(r.Bound, distinct)
	return groups, all, err
}

func (l *loader) readRows(ctx context.Context, n *query.Nested, groups []wanted) error {
	if len(groups) == 0 {
		return nil
	}
	bounds := make([]*query.Bound, len(groups))
	for i, g := range groups {
		bounds[i] = g.bound
	}
	most := groups[0].request.Tree.capacity(groups[0].level)
	return l.count(batch.Select(ctx, l.snapshot, n.Query.Table, bounds, most+1, func(i int, r row.Row) { groups[i].add(r, most) }))
}

func (g wanted) add(r row.Row, most int) {
	t, q := g.request.Tree, g.level.Query
	switch {
	case !g.complete, g.request.Exceeded != "":
	case g.level.folded() && (len(g.rows) == most || t.bytes > t.limits.Bytes/4):
		g.rows, g.complete, g.level.totals = nil, false, true
	case t.bytes > t.limits.Bytes:
		g.request.Exceeded = fmt.Sprintf("include %s: more than %d bytes", g.level.Name, t.limits.Bytes)
	case len(g.rows) < most:
		g.rows = append(g.rows, member{q.Table.KeyOf(r), r})
		for _, v := range r {
			t.bytes += 32 + len(v.Text())
		}
	case q.Definition.Limit == 0:
		g.request.Exceeded = fmt.Sprintf("include %s: more than %d rows for one parent; give it a limit", g.level.Name, most)
	default:
		g.complete = false
	}
}

// readTotals has the database compute sums, and the counts of groups that keep no rows.
func (l *loader) readTotals(ctx context.Context, n *query.Nested, groups []wanted) error {
	groups = slices.DeleteFunc(groups, func(g wanted) bool {
		if n.Kind == "count" {
			g.total = row.IntValue(int64(len(g.rows)))
		}
		return !g.level.folded() || g.complete && (n.Kind == "count" || len(g.rows) == 0)
	})
	var table *row.Table
	bounds := make([]*query.Bound, len(groups))
	for i, g := range groups {
		bounds[i], table = n.Total(g.bound)
	}
	return l.count(batch.Select(ctx, l.snapshot, table, bounds, 1, func(i int, r row.Row) { groups[i].total = r[0] }))
}

// track has the result's tracker follow a level, and returns the level's rows.
func (r *Request) track(n *query.Nested, inner *depend.Tracker) (rows []row.Row, err error) {
	l := r.Tree.levels[n.Index]
	l.sets = inner.Sets()
	keys := map[row.Value]bool{}
	for _, g := range l.groups {
		for _, m := range g.rows {
			keys[m.key], rows = true, append(rows, m.row)
		}
	}
	return rows, r.Tracker.Include(n, inner, slices.Collect(maps.Keys(keys)), l.totals)
}
