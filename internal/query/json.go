package query

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Predicate is a compiled predicate as JSON. With it, clients match rows that they predict, before
// the server has seen them.
//
// Where is a tree in negation normal form. A node has an op:
//
//   - and, or: args.
//   - const: value is true, false or null.
//   - param, not param: a boolean parameter; param is null, param is not null: a parameter, by its name in param.
//   - true, false, is null, is not null: column.
//   - =, <>, <, <=, >, >=, is distinct, is not distinct: column with value, {"param": name}, or other (a column).
//   - in, not in: column with values, a list of {"value"} or {"param"}; or with list, the name of a parameter that is a list.
//   - contains, not contains: column (an array) with value or param; never exact.
//   - set, not set: a subquery, with the column before its IN; never exact. In an access rule it is const true instead.
//     A simple subquery over an entity's table has inner, which spec/protocol.md describes.
//   - substring, not substring: column contains the text of param, in any case; never exact.
//   - expression: any other test; never exact. A text search also has search.
//   - like, not like: column with value or param (the pattern), escape (absent: none), fold (the case of ASCII letters does not count).
//
// A client cannot decide a node with exact false, or with a parameter that it does not know. Both
// count as true.
// Values and parameters have the form of [row.AppendJSON] for their column; a decimal beside an int
// is a string, and values for SQLite have the form of a column that holds anything. In SQLite
// parameters are converted by the affinity of the column before they are compared.
type Predicate struct {
	Engine  string                     `json:"engine"`
	Columns map[string]PredicateColumn `json:"columns"`
	Where   *PredicateNode             `json:"where"`
}

// PredicateColumn is a column that a predicate reads.
type PredicateColumn struct {
	Type      string   `json:"type"`
	Collation string   `json:"collation,omitempty"` // of text and of SQLite; absent means c
	Affinity  string   `json:"affinity,omitempty"`  // text, numeric, integer, real
	Labels    []string `json:"labels,omitempty"`    // of an enum, in their order
	// 32: cells and parameters are rounded to that (Math.fround), literals are not
	Bits int `json:"bits,omitempty"`
	// Loose means that a filter on the column may match other spellings. Only offers have it.
	Loose bool `json:"loose,omitempty"`
}

// PredicateNode is one node of the tree.
type PredicateNode struct {
	Op     string           `json:"op"`
	Args   []*PredicateNode `json:"args,omitempty"`
	Column string           `json:"column,omitempty"`
	Other  string           `json:"other,omitempty"`
	Value  json.RawMessage  `json:"value,omitempty"`
	Param  string           `json:"param,omitempty"`
	Values []PredicateValue `json:"values,omitempty"`
	List   string           `json:"list,omitempty"`
	Escape string           `json:"escape,omitempty"`
	Fold   bool             `json:"fold,omitempty"`
	Exact  *bool            `json:"exact,omitempty"` // absent means true
	// Loose marks a test that is not exact only because it follows [row.FoldsCase], or less. Older
	// clients ignore the mark, and leave the test to the server.
	Loose bool `json:"loose,omitempty"`
	// Inner describes a simple subquery, once for each entity over its table.
	Inner []InnerRows `json:"inner,omitempty"`
	// Search describes an expression that is a text search, unless it is negated.
	Search *PredicateSearch `json:"search,omitempty"`

	// Only the shape that an engine serves has the fields below.

	// Rule means that the test comes from the entity's rule, which holds in all of its queries.
	Rule bool `json:"rule,omitempty"`
	// ID names a subquery of the declared condition. It selects the same rows in two results if the
	// inputs in Reads are equal.
	ID    string   `json:"id,omitempty"`
	Reads []string `json:"reads,omitempty"`
	// Filter means that the subquery is a some or a none of the client's filter.
	Filter bool `json:"filter,omitempty"`
}

// PredicateSearch finds the words of a parameter in some columns. Without words it is true.
type PredicateSearch struct {
	Columns []string `json:"columns"`
	Param   string   `json:"param"`
}

// PredicateValue is a value or the name of a parameter.
type PredicateValue struct {
	Value json.RawMessage `json:"value,omitempty"`
	Param string          `json:"param,omitempty"`
}

var affinityNames = [...]string{"", "text", "numeric", "integer", "real"}

func columnOf(t row.Type) PredicateColumn {
	out := PredicateColumn{Type: t.Kind.String(), Affinity: affinityNames[t.Affinity], Labels: t.Labels}
	if t.Collation != row.C {
		out.Collation = t.Collation.String()
	}
	if t.Kind == row.Float && t.Bits == 32 {
		out.Bits = 32
	}
	return out
}

// Predicate returns the predicate for clients. It joins the conditions of the query, of its Visible
// and of its entity.
func (q *Query) Predicate() *Predicate { return q.predicate(nil) }

// marker adds to the description of a leaf.
type marker func(n *node, leaf *PredicateNode)

// predicate calls mark, which may be nil, for each leaf in order.
func (q *Query) predicate(mark marker) *Predicate {
	p := &Predicate{Engine: q.Table.Engine.String(), Columns: map[string]PredicateColumn{}}
	for i, c := range q.Table.Columns {
		if q.Filter.Has(i) {
			p.Columns[c.Name] = columnOf(c.Type)
		}
	}
	p.Where = q.markedTree(q.where, mark)
	return p
}

// Always reports whether the predicate is true for every row, because there is no condition.
func (p *Predicate) Always() bool {
	return p.Where.Op == opNames[opConst] && string(p.Where.Value) == "true"
}

// Ordering is the order of a query as JSON. With it, clients find the place of a row that they
// predict. They cannot compare a column whose collation is locale or custom, unless its key has
// bytes.
type Ordering struct {
	Engine  string           `json:"engine"`
	Columns []OrderingColumn `json:"columns"`
	Keys    []OrderingKey    `json:"keys"`
}

// OrderingColumn is a column that decides the order.
type OrderingColumn struct {
	Name string `json:"name"`
	PredicateColumn
}

// OrderingKey is one key of the order. The last ones are the primary key.
type OrderingKey struct {
	Column string `json:"column"`
	Desc   bool   `json:"desc"`
	Nulls  string `json:"nulls"`           // first or last
	Bytes  bool   `json:"bytes,omitempty"` // text is compared by its bytes, whatever its collation
	// Include is set if the value is a column of an included row. Column is then "include.column".
	Include string `json:"include,omitempty"`
}

// Ordering returns the order for clients, also if only the database knows it.
func (q *Query) Ordering() *Ordering { return q.ordering(q.order) }

// Orderings returns the same for each of [Definition.Orders].
func (q *Query) Orderings() map[string]*Ordering {
	all := map[string]*Ordering{}
	for name := range q.Definition.Orders {
		all[name] = q.ordering(q.orders[name])
	}
	return all
}

func (q *Query) ordering(keys []row.OrderKey) *Ordering {
	o := &Ordering{Engine: q.Table.Engine.String()}
	for _, k := range withoutSpellings(keys) {
		c := *q.terms[k.Column].Column
		key := OrderingKey{Column: c.Name, Desc: k.Desc, Bytes: k.Bytes, Nulls: "last"}
		if by, included := q.includeKeys[k.Column]; included && by.nested.Kind == "one" {
			key.Include = by.nested.Name
		}
		if k.NullsFirst {
			key.Nulls = "first"
		}
		o.Columns, o.Keys = append(o.Columns, OrderingColumn{c.Name, columnOf(c.Type)}), append(o.Keys, key)
	}
	return o
}

func (q *Query) tree(n *node) *PredicateNode { return q.markedTree(n, nil) }

func (q *Query) markedTree(n *node, mark marker) *PredicateNode {
	if n.leaf() {
		leaf := q.describeLeaf(n)
		if mark != nil {
			mark(n, leaf)
		}
		return leaf
	}
	kids := withoutExactJoins(n.kids)
	if len(kids) == 1 && len(n.kids) > 1 {
		return q.markedTree(kids[0], mark)
	}
	out := &PredicateNode{Op: opNames[n.op]}
	for _, kid := range kids {
		out.Args = append(out.Args, q.markedTree(kid, mark))
	}
	return out
}

func (q *Query) describeLeaf(n *node) *PredicateNode {
	out := &PredicateNode{Op: opNames[n.op], Escape: n.escape, Fold: n.fold}
	if n.sub != nil || q.hasExpression(n) {
		return q.opaque(n)
	}
	exact := n.exact
	if n.arg.substring {
		out.Op, exact = strings.Replace(out.Op, "like", "substring", 1), false
	}
	if n.col >= 0 {
		c := *q.terms[n.col].Column
		out.Column = c.Name
		// In the JSON of such a cell, a text cannot be told from the value that it spells.
		exact = exact && (c.Type.Kind != row.JSON || n.op == opIsNull || n.op == opNotNull)
		affinity, collation := n.stripped(c.Type)
		exact = exact && !affinity && !collation && (!n.bytes || c.Type.Collation == row.Locale || c.Type.Collation == n.collate)
	}
	if !exact {
		out.Exact = &exact
		out.Loose = n.folding == row.FoldsPadding || n.folding == row.FoldsCase
	}
	switch n.op {
	case opTrue, opFalse, opIsNull, opNotNull:
	case opIn, opNotIn:
		if n.byList {
			out.List = n.arg.param
		}
		for _, a := range n.list {
			v, param := a.json()
			out.Values = append(out.Values, PredicateValue{v, param})
		}
	default:
		if n.col2 >= 0 {
			out.Other = q.Table.Columns[n.col2].Name
		} else {
			out.Value, out.Param = n.arg.json()
		}
	}
	return out
}

// opaque describes a subquery or an expression, without its values and without any table that is
// not an entity.
func (q *Query) opaque(n *node) *PredicateNode {
	switch {
	case n.sub == nil:
		return &PredicateNode{Op: "expression", Exact: new(false), Search: n.search}
	case n.sub.presumed:
		return &PredicateNode{Op: opNames[opConst], Value: json.RawMessage("true")}
	}
	out := &PredicateNode{Op: opNames[n.op], Exact: new(false), Inner: n.sub.described}
	if link := n.sub.link; link != nil && link.col < len(q.Table.Columns) {
		out.Column = q.terms[link.col].Name
	}
	return out
}

func (a arg) json() (json.RawMessage, string) {
	if a.param != "" {
		return nil, a.param
	}
	t := a.typ
	t.Bits = 64
	if isDynamic(t) {
		t.Kind = row.Dynamic
	}
	return row.AppendJSON(nil, t, a.value), ""
}

// Explain names the conditions of the predicate that do not hold for a row. The text is like SQL,
// without values.
func (b *Bound) Explain(r row.Row) []string {
	var out []string
	b.where.explain(b.Query.Table, r, &out)
	slices.Sort(out)
	return slices.Compact(out)
}

func (b *bound) explain(t *row.Table, r row.Row, out *[]string) {
	truth := b.eval(r)
	if truth == True {
		return
	}
	for _, k := range b.kids {
		k.explain(t, r, out)
	}
	if b.op <= opOr {
		return
	}
	name := opNames[b.op]
	if b.col >= 0 && b.col < len(t.Columns) {
		name = t.Columns[b.col].Name + " " + name
	}
	*out = append(*out, name+" is "+truth.String())
}
