package analysis

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// joinWords may stand between a table and the JOIN that follows it.
var joinWords = []string{"left", "right", "full", "inner", "cross", "outer", "natural"}

// join is an element of FROM.
type join struct {
	source sqltext.Tokens
	on     sqltext.Tokens
	isLeft bool
}

// joins adds the elements of FROM, or of some joins in parentheses, to a block. Their conditions
// become facts of the context outer, but only if trustsOn is set.
func (a *analyzer) joins(ts sqltext.Tokens, b *block, outer *context, trustsOn bool) {
	if len(ts) == 0 {
		return
	}
	// Under these joins, ON need not hold for a row of the result, whichever table it is from.
	trustsOn = trustsOn && !ts.Contains("right", "full")
	b.scope.mergesColumns = b.scope.mergesColumns || ts.Contains("using", "natural")
	for _, j := range joinsOf(ts) {
		within := outer
		if j.isLeft { // ON holds only for the rows of this element.
			within = &context{outer: outer}
		}
		if len(j.source) == 1 && j.source.Has(0, "(") && !isSubquery(j.source) {
			a.joins(j.source[0].Inner(), b, within, trustsOn)
		} else {
			added, alias := a.source(j.source, b, within)
			b.scope.items = append(b.scope.items, a.aliased(added, alias))
		}
		switch {
		case j.on.Contains("on"): // The joins are nested without parentheses.
			a.giveUp()
		case trustsOn:
			within.add(a.condition(j.on, b, within))
		default:
			a.scan(j.on, b, b.context)
		}
	}
}

func joinsOf(ts sqltext.Tokens) (joins []join) {
	isNextLeft := false
	for _, element := range ts.Split(",", "join", "straight_join") {
		j := join{isLeft: isNextLeft}
		isNextLeft = false
		for last := len(element) - 1; element.Has(last, joinWords...); last-- {
			isNextLeft = isNextLeft || element[last].Is("left")
			element = element[:last]
		}
		element, j.on = element.Cut("on")
		j.source, _ = element.Cut("using")
		joins = append(joins, j)
	}
	return joins
}

// source analyzes a table, a subquery or a function in FROM, and also returns what follows it.
func (a *analyzer) source(ts sqltext.Tokens, b *block, within *context) (_ item, alias sqltext.Tokens) {
	// Only a lateral subquery sees the earlier elements. It never sees the later ones.
	visible := b.scope.outer
	if ts.Has(0, "lateral") {
		visible = new(*b.scope)
	}
	ts = ts.Skip("lateral", "only")
	if ts.Has(0, "(") && isSubquery(ts[:1]) {
		return a.derived(row.Name{}, ts[0].Inner(), visible, within), ts[1:]
	}
	if ts.Has(0, "(") && ts[0].Inner().Has(0, "values") {
		a.scan(ts[:1], b, within)
		return item{}, ts[1:]
	}
	parts, rest := ts.Dotted()
	if parts == nil {
		a.giveUp()
		return item{}, nil
	}
	name := tableName(parts)
	if rest.Has(0, "(") { // It is a function.
		a.scan(ts[:len(ts)-len(rest)+1], b, within)
		return item{name: name}, rest[1:]
	}
	switch common := a.findCommon(b.scope, name.Table); {
	case common == nil || name.Schema != "":
		return a.table(name, within), rest
	case common.body != nil:
		return a.derived(name, common.body, &scope{common: common.previous}, within), rest
	}
	return item{name: name}, rest
}

// derived returns the item for a subquery.
func (a *analyzer) derived(name row.Name, query sqltext.Tokens, visible *scope, within *context) item {
	inner, shown := a.subquery(query, visible, within)
	output := func(name string) (column, bool) { return a.output(shown(), name) }
	return item{name: name, block: inner, column: output}
}

// aliased applies what follows a source, such as AS t, to its item.
func (a *analyzer) aliased(it item, alias sqltext.Tokens) item {
	alias = alias.Skip("as")
	if len(alias) > 0 && alias[0].IsName() {
		it.name = row.Name{Table: alias[0].Text}
		alias = alias[1:]
	}
	if len(alias) == 1 && alias[0].Opens() { // The columns get other names.
		a.takeRowsOf(it)
		return item{name: it.name}
	}
	if len(alias) > 0 {
		a.giveUp()
	}
	return it
}

// table records a use of a table.
func (a *analyzer) table(name row.Name, within *context) item {
	a.spend(len(a.Names))
	if a.isSpent() {
		a.giveUp()
		return item{name: name}
	}
	if !slices.Contains(a.Names, name) {
		a.Names = append(a.Names, name)
	}
	t := a.describe(name)
	if t == nil {
		return item{name: name}
	}
	u := &use{table: t, context: within}
	a.uses = append(a.uses, u)
	return item{name: name, table: t, column: func(name string) (column, bool) {
		i := slices.IndexFunc(t.Columns, func(c row.Column) bool { return a.isSameName(c.Name, name) })
		return column{u, i}, i >= 0
	}}
}
