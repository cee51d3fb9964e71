package analysis

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// joinWords may stand between a table and the JOIN that follows it.
var joinWords = []string{"left", "right", "full", "inner", "cross", "outer", "natural"}

// join is an element of FROM.
type join struct {
	source terms
	on     terms
	isLeft bool
}

// from adds the elements of FROM to a block.
func (a *analyzer) from(ts terms, b *block) {
	if len(ts) == 0 {
		return
	}
	// Under these joins, ON need not hold for a row of the result, whichever table it is from.
	a.joins(ts, b, !ts.contains("right", "full"))
}

// joins adds some elements to a block. Their conditions become facts only if trustsOn is set.
func (a *analyzer) joins(ts terms, b *block, trustsOn bool) {
	b.scope.mergesColumns = b.scope.mergesColumns || ts.contains("using", "natural")
	for _, j := range joinsOf(ts) {
		within := b.context
		if j.isLeft { // ON holds only for the rows of this element.
			within = &context{outer: b.context}
		}
		a.source(j.source, b, within)
		switch {
		case j.on.contains("on"): // The joins are nested without parentheses.
			a.giveUp()
		case trustsOn:
			within.add(a.condition(j.on, b, within))
		default:
			a.scan(j.on, b, b.context)
		}
	}
}

func joinsOf(ts terms) (joins []join) {
	isNextLeft := false
	for _, element := range ts.split(",", "join", "straight_join") {
		j := join{isLeft: isNextLeft}
		isNextLeft = false
		for last := len(element) - 1; element.has(last, joinWords...); last-- {
			isNextLeft = isNextLeft || element[last].Is("left")
			element = element[:last]
		}
		element, j.on = element.cut("on")
		j.source, _ = element.cut("using")
		joins = append(joins, j)
	}
	return joins
}

// source adds a table, a subquery or a function to a block.
func (a *analyzer) source(ts terms, b *block, within *context) {
	// Only a lateral subquery sees the earlier elements. It never sees the later ones.
	visible := b.scope.outer
	if ts.has(0, "lateral") {
		visible = new(*b.scope)
	}
	ts = ts.skip("lateral", "only")
	name, rest := ts.dotted()
	var added item
	if name != nil {
		added.name = name[len(name)-1]
	}
	switch {
	case name == nil && !rest.has(0, "("):
		a.giveUp()
		return
	case name == nil && rest[:1].isSubquery():
		shown := a.subquery(rest[0].inner, visible, within)
		added.column = func(name string) (column, bool) { return a.output(shown(), name) }
		rest = rest[1:]
	case name == nil && len(rest) == 1: // These are joins in parentheses.
		a.joins(rest[0].inner, b, false)
		return
	case name == nil && !rest[0].inner.has(0, "values"):
		a.giveUp()
		return
	case rest.has(0, "("): // This is a function, or VALUES.
		rest = rest[1:]
		a.scan(ts[:len(ts)-len(rest)], b, within)
	case len(name) > 1 || !a.containsName(b.scope.allCommonTables(), name[0]):
		added = a.table(tableName(name), within)
	}
	rest = rest.skip("as")
	if len(rest) > 0 && rest[0].isName() {
		added.name = rest[0].Text
		rest = rest[1:]
	}
	if len(rest) == 1 && rest[0].isGroup() { // The columns get other names.
		added = item{name: added.name}
	} else if len(rest) > 0 {
		a.giveUp()
	}
	b.scope.items = append(b.scope.items, added)
}

// table records a use of a table.
func (a *analyzer) table(name row.Name, within *context) item {
	if a.spend(len(a.Names)) && !slices.Contains(a.Names, name) {
		a.Names = append(a.Names, name)
	}
	if a.steps > maxSteps {
		a.giveUp()
		return item{name: name.Table}
	}
	t := a.describe(name)
	if t == nil {
		return item{name: name.Table}
	}
	u := &use{table: t, context: within}
	a.uses = append(a.uses, u)
	return item{name: name.Table, knowsAll: true, column: func(name string) (column, bool) {
		i := slices.IndexFunc(t.Columns, func(c row.Column) bool { return a.isSameName(c.Name, name) })
		return column{u, i}, i >= 0
	}}
}
