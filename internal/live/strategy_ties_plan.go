package live

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// A policy decides about the rows of its table wherever a query reads them: as its own rows, in a
// subquery or a total, and in an include. A tie to the row becomes one [tie] for each such place.
// If one place has none, a change of the watched table concerns all results.

// tiePlacer finds the places of the ties of one watched table.
type tiePlacer struct {
	root       *query.Query
	watched    *row.Table
	searchable []string

	placed []tie
	failed bool
}

// tiesFor returns the ties of a table as they apply to a query, or nil if one does not.
func tiesFor(q *query.Query, w watchedTable, searchable []string) []tie {
	p := &tiePlacer{root: q, watched: w.table, searchable: searchable}
	for _, t := range w.ties {
		before := len(p.placed)
		p.place(t)
		if p.failed || len(p.placed) == before {
			return nil
		}
	}
	return p.placed
}

func (p *tiePlacer) place(t tie) {
	q := p.root
	if t.ToActor() {
		p.placed = append(p.placed, t)
		return
	}
	if !q.Definition.Derived() && q.Table.Identity() == t.RowTable {
		p.inRoot(t)
	}
	for _, w := range q.Watches() {
		if w.Query.Table.Identity() == t.RowTable {
			p.inWatch(t, w)
		}
	}
	for _, n := range q.AllNested() {
		for _, source := range n.Query.Sources() {
			switch {
			case source.Table.Identity() != t.RowTable:
			case source.Own:
				p.inInclude(t, n, n)
			case junctionOf(n, source.Table) != nil:
				p.inInclude(t, n, junctionOf(n, source.Table))
			default:
				p.failed = true
			}
		}
	}
}

// add keeps a tie whose values are compared with a column of a table.
func (p *tiePlacer) add(t tie, table *row.Table, column int) {
	// The kinds differ if a column was altered since the plan.
	if column < 0 || t.Via != (rlsplan.Via{}) || table.Columns[column].Type.Kind != p.watched.Columns[t.column].Type.Kind {
		p.failed = true
		return
	}
	t.rowColumn = column
	p.placed = append(p.placed, t)
}

func (p *tiePlacer) inRoot(t tie) {
	column := p.root.Table.Column(t.RowColumn)
	t.findable = column >= 0 && p.root.Reads.Has(column) && slices.Contains(p.searchable, t.RowColumn)
	p.add(t, p.root.Table, column)
}

func (p *tiePlacer) inWatch(t tie, w *query.Watch) {
	// A declared watch may be too narrow, which must not delay a revocation.
	p.failed = p.failed || p.root.Definition.SQL != "" || p.root.Audited()
	t.watch = w
	p.add(t, w.Query.Table, w.Query.Table.Column(t.RowColumn))
}

// inInclude places a tie to the rows that linked selects, which is the include or its junction.
func (p *tiePlacer) inInclude(t tie, n, linked *query.Nested) {
	above, parent := p.parentOf(n)
	table := linked.Query.Table
	column := table.Column(t.RowColumn)
	link := parentColumn(linked, column, parent.Table)
	viaParent := !parent.Definition.Derived() && t.Via.Table == parent.Table.Identity() && slices.Equal(parent.Table.Key, []int{link})
	byKey := n == linked && n.Kind == "one" && len(table.Key) == 1 && parentColumn(n, table.Key[0], parent.Table) >= 0
	switch {
	case viaParent:
		t.Tie = rlsplan.Tie{Column: t.Column, RowTable: t.Via.Table, RowColumn: t.Via.Column}
		if above == nil {
			p.inRoot(t)
		} else {
			p.inInclude(t, above, above)
		}
	case link >= 0:
		t.include = &nest.Column{Include: n, Index: link, OfParent: true}
		p.add(t, parent.Table, link)
	case byKey && column >= 0 && n.Query.Reads.Has(column):
		t.include = &nest.Column{Include: n, Index: column}
		p.add(t, table, column)
	default:
		p.failed = true
	}
}

// parentOf returns the query that has an include. above is nil if that is the root.
func (p *tiePlacer) parentOf(n *query.Nested) (above *query.Nested, parent *query.Query) {
	for _, other := range p.root.AllNested() {
		if slices.Contains(other.Query.Nested, n) {
			return other, other.Query
		}
	}
	return nil, p.root
}

// parentColumn returns the parent's column that has the same bytes as one of an include, or -1.
func parentColumn(n *query.Nested, column int, parent *row.Table) int {
	loose := func(c row.Column) bool { return c.Type.Kind == row.Text && c.Type.Collation == row.Custom }
	for _, link := range n.Comparable {
		if link.Child == column && !loose(n.Query.Table.Columns[column]) && !loose(parent.Columns[link.Parent]) {
			return link.Parent
		}
	}
	return -1
}

// junctionOf returns the junction rows of an include if it reads a table only for them, or nil.
func junctionOf(n *query.Nested, table *row.Table) *query.Nested {
	j := n.Junction
	mentions := slices.DeleteFunc(n.Query.Sources(), func(s query.Source) bool {
		return s.Own || s.Table.Identity() != table.Identity()
	})
	if j == nil || j.Rows.Query.Table.Identity() != table.Identity() || len(mentions) != 1 {
		return nil
	}
	return j.Rows
}

// innerTableOf watches a table that an include reads beside its own. A junction is tied to the
// parents.
func innerTableOf(q *query.Query, n *query.Nested, table *row.Table) watchedTable {
	w, junction := dependencyOn(table, nil), junctionOf(n, table)
	if junction == nil || len(junction.Links) != 1 {
		return w
	}
	name := junction.Query.Table.Columns[junction.Links[0].Child].Name
	w.tieTo([]rlsplan.Tie{{Column: name, RowTable: table.Identity(), RowColumn: name}})
	p := &tiePlacer{root: q, watched: table}
	for _, t := range w.ties {
		p.inInclude(t, n, junction)
	}
	w.ties = p.placed
	return w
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
			add(w, "rereads all results; to avoid that, read it only in policies, and each time compare one of its columns "+
				"with the user (m.user_id = auth.uid()) or with a column by which the query filters or joins (r.id = messages.room_id)")
		}
	}
	for _, w := range watched {
		for _, t := range w.ties {
			switch {
			case untied[w.table.Identity()]:
			case t.ToActor():
				add(w, fmt.Sprintf("concerns the actors that its %s names", t.Column))
			case t.findable, t.include != nil:
				add(w, fmt.Sprintf("concerns the rows whose %s is its %s", t.RowColumn, t.Column))
			default:
				add(w, fmt.Sprintf("concerns the rows whose %[1]s is its %[2]s, and rereads each result whose where lacks %[1]s = $input", t.RowColumn, t.Column))
			}
		}
	}
	return lines
}
