package query

import (
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// parentPrefix begins the names of parameters that come from the parent row.
const parentPrefix = "parent."

// Nested is a compiled [Include].
type Nested struct {
	Name, Entity string
	// Kind is one, many, count, sum, min or max.
	Kind string
	// Index is its position in [Query.AllNested].
	Index int
	// Query selects the related rows of one parent. Its own includes are in its Nested.
	Query *Query
	// Links are the columns that are equal. There are none with Through.
	Links   []Link
	Through bool
	// Junctions are what clients may know of the junction table.
	Junctions []Junction
	// Parent are the columns of the parent that Query reads.
	Parent []int
	// Column is the aggregated column, and Type the type of the aggregate.
	Column int
	Type   row.Type
	// Exact means that a row is related to a parent if it matches [Nested.Bind], and the [Sets] of
	// [Nested.BindAll]. On MySQL, [Bound.Decides] must hold too.
	Exact bool

	// Ambiguous means that both tables have the column that [Include.By] names, and no foreign key
	// says which refers to the other. The parent's column was taken.
	Ambiguous bool
	// ForeignKeys counts the declared foreign keys from which the join was found.
	ForeignKeys int

	Upkeep

	parent, all  *Query
	junctionLink Link // the columns whose values the junction table of Through holds
	// junctionParent and junctionRelated are the columns of that table which hold them.
	junctionParent, junctionRelated tableColumn

	// junctionInherited is [Upkeep.Inherited] for the entity that Through names with VISIBLE.
	junctionInherited bool
	// unpadded has the text keys of the parent that a char(n) refers to: see [Nested.joinedValue].
	unpadded row.Mask
	// padded has the char(n) columns of the parent that refer to a text key.
	padded row.Mask
}

// Link is a column of the related table and the parent's column that it equals.
type Link struct{ Child, Parent int }

// JoinedColumns names the columns of the related table and of the parent that the include compares.
func (n *Nested) JoinedColumns() (names []string) {
	links := n.Links
	if n.Through {
		links = []Link{n.junctionLink}
	}
	for _, l := range links {
		names = append(names, n.Query.Table.Columns[l.Child].Name, n.parent.Table.Columns[l.Parent].Name)
	}
	return names
}

// Aggregate reports whether the include is a value and not rows.
func (n *Nested) Aggregate() bool { return n.Kind != "one" && n.Kind != "many" }

// AllNested returns the includes of all levels, each before its own.
func (q *Query) AllNested() []*Nested { return q.allNested }

// InnerTables returns the tables of the query's subqueries and includes.
func (q *Query) InnerTables() (tables []*row.Table) {
	for _, s := range q.sources[1:] {
		if s.derived == nil {
			tables = append(tables, s.table)
		}
	}
	for _, n := range q.Nested {
		tables = append(append(tables, n.Query.Table), n.Query.InnerTables()...)
	}
	return tables
}

// Bind returns the query for the related rows of one parent.
func (n *Nested) Bind(root *Bound, parent row.Row) (*Bound, error) {
	b, err := n.Query.Bind(n.input(root, func(text []byte, col int, t row.Type) []byte {
		return row.AppendJSON(text, t, n.joinedValue(parent, col))
	}))
	return b.guardedIf(root.guarded), err
}

// parentArg is an element of [Many.Args] that is a value of the parent.
type parentArg struct {
	arg
	at   int
	cast string
}

// ArgsFor returns the arguments of a statement for another parent of the same root, without binding
// the include or writing the statement again. m is that of a result of [Nested.Bind] or
// [Nested.BindTotal]. ok is false if this parent may need another statement.
func (n *Nested) ArgsFor(m Many, parent row.Row) (args []any, ok bool) {
	if m.ofParent == nil {
		return nil, false
	}
	args = slices.Clone(m.Args)
	columns := n.parent.Table.Columns
	for _, a := range m.ofParent {
		isRead := func(col int) bool { return columns[col].Name == a.param[len(parentPrefix):] }
		at := slices.IndexFunc(n.Parent, isRead)
		if at < 0 {
			return nil, false
		}
		col := n.Parent[at]
		// The value becomes one of the related column in the same way as through an input.
		v, err := a.parse(row.AppendJSON(nil, asStored(columns[col].Type), n.joinedValue(parent, col)))
		if err != nil || castOf(v, a.typ) != a.cast {
			return nil, false
		}
		args[a.at] = sqldialect.Arg(n.Query.Table.Engine, v)
	}
	return args, true
}

// BindAll returns a query that the related rows of all the parents match.
func (n *Nested) BindAll(root *Bound, parents []row.Row) (*Bound, error) {
	b, err := n.all.BindShared(n.input(root, func(text []byte, col int, t row.Type) []byte {
		text = append(text, '[')
		for i, parent := range parents {
			text = row.AppendJSON(append(text, ","[:min(i, 1)]...), t, n.joinedValue(parent, col))
		}
		return append(text, ']')
	}))
	return b.guardedIf(root.guarded), err
}

// input adds the parent's columns to the root's input.
func (n *Nested) input(root *Bound, appendValue func(text []byte, col int, t row.Type) []byte) Input {
	text := []byte(root.Input.Text[:len(root.Input.Text)-1])
	for _, col := range n.Parent {
		c := n.parent.Table.Columns[col]
		name, _ := json.Marshal(parentPrefix + c.Name) // a string always encodes
		text = appendValue(slices.Concat(text, []byte(","[:bit(len(text) > 1)]), name, []byte(":")), col, asStored(c.Type))
	}
	return Input{Text: string(text) + "}"}
}

// BindTotal returns the query for the count or sum of one parent. Its statements select one row of
// [Nested.TotalTable].
func (n *Nested) BindTotal(root *Bound, parent row.Row) (*Bound, error) {
	b, err := n.Bind(root, parent)
	if err != nil {
		return nil, err
	}
	q := *b.Query
	q.total = n
	q.order = nil
	b.Query = &q
	return b, nil
}

// TotalTable describes the row of a count or sum.
func (n *Nested) TotalTable() *row.Table {
	t := n.Query.Table
	return &row.Table{Name: t.Name, Engine: t.Engine, Columns: []row.Column{{Name: n.Kind, Type: n.Type}}}
}

// selectList writes the columns of a read.
func (w *writer) selectList() {
	switch q := w.q; {
	case q.total == nil:
		for i := range q.Table.Columns {
			w.text(", "[:2*min(i, 1)])
			if (q.sparse || q.omitsUnread) && !q.Reads.Has(i) || q.Table.Columns[i].Unreadable {
				w.text("NULL")
				if q.dialect().StrictSubqueries { // The read may become a derived table.
					w.text(" AS ", sqltext.Quote(q.Table.Columns[i].Name))
				}
			} else {
				w.column(i)
			}
		}
	case q.total.Kind == "count":
		w.text("count(*)")
	default:
		w.text("sum(")
		w.column(q.total.Column)
		w.text(")")
	}
}
