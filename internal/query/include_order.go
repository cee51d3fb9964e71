package query

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// An order may name an include: an aggregate by its name, or a column of a one as name.column. The
// key is then a term of the query, a correlated subquery with the include's own conditions:
//
//	ORDER BY (SELECT count(*) FROM comment WHERE comment.post_id = post.id) DESC, id
//
// Only the database knows such an order, so the query is re-run. Its watches cover the related rows
// of all parents, not only of those that are shown.

// includeKey is the part of an include by which rows are sorted.
type includeKey struct {
	nested *Nested
	column int // of a one
}

// orderTerm returns the term for an item of an order that names an include or the relevance, or -1
// for a column. That of an include has no SQL until [compiler.compileOrderTerms], so an unused
// order costs nothing.
func (c *compiler) orderTerm(o syntax.Operand) (int, error) {
	q, name := c.q, cmp.Or(o.Table, o.Text)
	at := slices.IndexFunc(q.Nested, func(n *Nested) bool { return n.Name == name })
	if at < 0 && c.isRelevance(o) {
		return c.relevanceTerm(o.Pos)
	}
	ownColumn := o.Table == "" && findColumn(q.Table, o) >= 0 ||
		strings.EqualFold(o.Table, q.Table.Identity().Table) && findColumn(q.Table, o) >= 0
	if at < 0 || ownColumn {
		return -1, nil
	}
	key := includeKey{nested: q.Nested[at]}
	column, problem := key.describe(o)
	if c.nested != nil {
		problem = "only the order of a query can name an include"
	}
	if problem != "" {
		return -1, &SyntaxError{"order", o.Pos + 1, problem}
	}
	for term, known := range q.includeKeys {
		if known == key {
			return term, nil
		}
	}
	term := c.addTerm(column.Name, column.Type)
	q.terms[term].NotNull = column.NotNull
	if q.includeKeys == nil {
		q.includeKeys = map[int]includeKey{}
	}
	q.includeKeys[term] = key
	return term, nil
}

// describe finds the value that an operand names, or says why rows cannot be sorted by it.
func (k *includeKey) describe(o syntax.Operand) (column row.Column, problem string) {
	n := k.nested
	switch {
	case n.Kind == "many":
		return column, fmt.Sprintf("include %s has several rows: sort by an include with one, count, min or max", n.Name)
	case n.Kind == "sum":
		return column, fmt.Sprintf("include %s is a sum: sort by an include with one, count, min or max", n.Name)
	case n.Aggregate() && o.Table != "":
		return column, fmt.Sprintf("include %s is a value: write %[1]s", n.Name)
	case n.Aggregate():
		return row.Column{Name: n.Name, Type: n.Type, NotNull: n.Kind == "count"}, ""
	case o.Table == "":
		return column, fmt.Sprintf("include %s is a row: write %[1]s.column", n.Name)
	}
	related := n.Query.Table
	k.column = findColumn(related, o)
	switch {
	case k.column < 0:
		return column, noColumn(related, o.Text)
	case !slices.Contains(n.Query.Columns, k.column):
		return column, fmt.Sprintf("include %s does not show column %q, which the order would reveal", n.Name, o.Text)
	}
	return row.Column{Name: n.Name + "." + related.Columns[k.column].Name, Type: related.Columns[k.column].Type}, ""
}

// isTerm reports whether a key of an order is no column of the query's table.
func (q *Query) isTerm(k row.OrderKey) bool { return k.Column >= len(q.Table.Columns) }

func (q *Query) sortsByTerm(order []row.OrderKey) bool { return slices.ContainsFunc(order, q.isTerm) }

func (q *Query) sortsByInclude() bool {
	return slices.ContainsFunc(q.order, func(k row.OrderKey) bool { return q.includeKeys[k.Column].nested != nil })
}

// compileOrderTerms gives the terms of the query's order their subqueries.
func (c *compiler) compileOrderTerms() (err error) {
	defer catch(&err)
	q := c.q
	c.part = "where" // an include's conditions may read the input
	c.repeats = true
	c.generates = true
	for _, k := range q.order {
		key, ok := q.includeKeys[k.Column]
		if !ok {
			continue
		}
		c.scope = &scope{aliases: []string{"parent"}, sources: q.sources[:1]}
		e, err := syntax.ParseScaled("EXISTS ("+c.correlated(key)+")", c.scale())
		if err != nil {
			return inPart("order", err)
		}
		n := key.nested
		related := e.(syntax.Test).Selects[0]
		// An inherited rule is left out, because it would keep actors from sharing the result.
		related.From[0].Inherited = n.Inherited
		n.markJunction(related.Where)
		sub, _ := c.subquery(related, n.Kind != "count")
		if n.Kind == "one" {
			sub.first = n.Query.order
			for _, k := range sub.first {
				c.use(syntax.Operand{Term: sub.sources[0].base + k.Column})
			}
		}
		q.terms[k.Column].sql = []any{sub}
	}
	return nil
}

// aliasOf returns the name of a related table in [compiler.relatedFrom].
func aliasOf(t *row.Table) string { return sqltext.Quote(t.Identity().Table) }

func qualified(t *row.Table, column int) string {
	return aliasOf(t) + "." + sqltext.Quote(t.Columns[column].Name)
}

// correlated returns a SELECT of an include's value for the row that is called parent.
func (c *compiler) correlated(key includeKey) string {
	n, related := key.nested, key.nested.Query.Table
	value := map[string]string{"count": "count(*)", "one": qualified(related, key.column)}[n.Kind]
	if value == "" {
		value = n.Kind + "(" + qualified(related, n.Column) + ")"
	}
	return "SELECT " + value + " " + c.relatedFrom(n)
}

// relatedFrom returns the FROM and WHERE of an include's rows for the row that is called parent.
func (c *compiler) relatedFrom(n *Nested) string {
	related, inc := n.Query.Table, c.q.Definition.Include[n.Name]
	own := func(column int) string { return qualified(related, column) }
	ofParent := func(column int) string { return "parent." + sqltext.Quote(c.q.Table.Columns[column].Name) }
	var conditions []string
	for _, l := range n.Links {
		conditions = append(conditions, c.equalJoin(tableColumn{related, l.Child}, tableColumn{c.q.Table, l.Parent}, own(l.Child), ofParent(l.Parent)))
	}
	if m := throughSyntax.FindStringSubmatch(inc.Through); m != nil {
		key := n.junctionLink.Parent
		toParent := c.equalJoin(n.junctionParent, tableColumn{c.q.Table, key}, "j."+m[2], ofParent(key))
		conditions = append(conditions, fmt.Sprintf("%s IN (SELECT j.%s FROM %s j WHERE %s)", own(n.junctionLink.Child), m[3], m[1], toParent))
	}
	if strings.TrimSpace(inc.Where) != "" {
		conditions = append(conditions, "("+inc.Where+"\n)") // it may end in a comment
	}
	return fmt.Sprintf("FROM VISIBLE %s %s WHERE %s", sqltext.Quote(n.Entity), aliasOf(related), strings.Join(conditions, " AND "))
}
