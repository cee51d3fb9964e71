package ties

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// A policy decides about the rows of its table wherever a query reads them: as its own rows, in a
// subquery or a total, and in an include. A tie to the row becomes one [Tie] for each such place.
// If one place has none, a change of the watched table concerns all results.

// placer finds the places of the ties of one watched table.
type placer struct {
	root       *query.Query
	watched    *row.Table
	searchable []string

	placed []Tie
	failed bool
}

// Place returns the ties of a table as they apply to a query, or nil if one does not. searchable
// comes from [SearchableColumns].
func Place(q *query.Query, table *row.Table, resolved []Tie, searchable []string) []Tie {
	p := &placer{root: q, watched: table, searchable: searchable}
	for _, t := range resolved {
		before := len(p.placed)
		p.place(t)
		if p.failed || len(p.placed) == before {
			return nil
		}
	}
	return p.placed
}

func (p *placer) place(t Tie) {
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
func (p *placer) add(t Tie, table *row.Table, column int) {
	// The kinds differ if a column was altered since the plan.
	if column < 0 || t.Via != (rlsplan.Via{}) || table.Columns[column].Type.Kind != p.watched.Columns[t.Index].Type.Kind {
		p.failed = true
		return
	}
	t.rowIndex = column
	p.placed = append(p.placed, t)
}

func (p *placer) inRoot(t Tie) {
	column := p.root.Table.Column(t.RowColumn)
	t.findable = column >= 0 && p.root.Reads.Has(column) && slices.Contains(p.searchable, t.RowColumn)
	p.add(t, p.root.Table, column)
}

func (p *placer) inWatch(t Tie, w *query.Watch) {
	// A declared watch may be too narrow, which must not delay a revocation.
	p.failed = p.failed || p.root.Definition.SQL != "" || p.root.Audited()
	t.Watch = w
	p.add(t, w.Query.Table, w.Query.Table.Column(t.RowColumn))
}

// inInclude places a tie to the rows that linked selects, which is the include or its junction.
func (p *placer) inInclude(t Tie, n, linked *query.Nested) {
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
func (p *placer) parentOf(n *query.Nested) (above *query.Nested, parent *query.Query) {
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

// OfJunction returns the tie of a table that an include reads beside its own. A junction is tied to
// the parents, and any other table has none.
func OfJunction(q *query.Query, n *query.Nested, table *row.Table) []Tie {
	junction := junctionOf(n, table)
	if junction == nil || len(junction.Links) != 1 {
		return nil
	}
	name := junction.Query.Table.Columns[junction.Links[0].Child].Name
	planned := rlsplan.Tie{Column: name, RowTable: table.Identity(), RowColumn: name}
	p := &placer{root: q, watched: table}
	for _, t := range Resolve(table, []rlsplan.Tie{planned}) {
		p.inInclude(t, n, junction)
	}
	return p.placed
}
