package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// AlwaysReturned reports whether a mutation's responses have a column of an entity for all users
// and rows, provided that they have it for some. t describes the entity's table. If it is nil, a
// row that no input selects because of a NULL does not count.
func AlwaysReturned(cfg declared.All, m declared.Mutation, entity, column string, t *row.Table) bool {
	views := viewsOf(cfg, entity)
	return len(views) == 0 || slices.ContainsFunc(views, func(v view) bool {
		if v.included || !v.shows(column) || !v.admitsAllOf(m) {
			return false
		}
		if restricts(v.query.Visible) || v.query.Policy != "" {
			return false
		}
		where, _ := syntax.ParseCondition(v.where)
		return v.where == "" || inputFilter{cfg.EntityNamed(entity), *v.query, t}.selectsAnyRow(where)
	})
}

// AlwaysReturnedBySQL is [AlwaysReturned] for a RETURNING column of a table, to which the rules of
// entities apply as well.
func AlwaysReturnedBySQL(cfg declared.All, m declared.Mutation, table, column string, t *row.Table) bool {
	cfg.Queries = slices.Clone(cfg.Queries)
	entities := entitiesOver(cfg, strings.ToLower(table))
	for i, q := range cfg.Queries { // A query that names the table is like the only one of an entity.
		if e := (declared.Entity{Name: "query " + q.Name, From: q.From}); strings.EqualFold(tableOf(e), table) {
			cfg.Queries[i].Entity = e.Name
			entities = append(entities, e)
		}
	}
	return len(entities) == 0 || slices.ContainsFunc(entities, func(e declared.Entity) bool {
		hidesRows := restricts(e.Visible) || e.Policy != "" || e.RowSecurity && !m.RowSecurity
		return entityShows(e, column) && AlwaysReturned(cfg, m, e.Name, column, t) && (!hidesRows || len(viewsOf(cfg, e.Name)) == 0)
	})
}

func entityShows(e declared.Entity, column string) bool {
	return !hasName(e.Hide, column) && (len(e.Columns) == 0 || hasName(e.Columns, column))
}

// inputFilter judges the conditions of queries over an entity.
type inputFilter struct {
	entity declared.Entity
	query  declared.Query
	table  *row.Table // nil if rows with NULL do not count
}

// selectsAnyRow reports whether each row is certain to satisfy a condition with some input.
func (f inputFilter) selectsAnyRow(where syntax.Expr) bool {
	l, isLogical := where.(syntax.Logical)
	switch {
	case !isLogical:
		t, isTest := where.(syntax.Test)
		return isTest && f.satisfies(t)
	case l.Op == "or":
		return slices.ContainsFunc(l.Args, f.selectsAnyRow)
	case l.Op == "not":
		return false
	}
	var earlier []string
	for _, operand := range l.Args {
		inputs := paramsIn(operand)
		sharesInput := slices.ContainsFunc(inputs, func(name string) bool { return slices.Contains(earlier, name) })
		if sharesInput || !f.selectsAnyRow(operand) {
			return false
		}
		earlier = append(earlier, inputs...)
	}
	return true
}

// satisfies reports whether a test only compares inputs with one shown column, or with literals.
func (f inputFilter) satisfies(t syntax.Test) bool {
	findsAll := t.Left.Function().EmptyMatchesAll
	var inputs, columns, literals int
	for _, o := range syntax.All[syntax.Operand](t) {
		switch {
		case o.Function().ReachesAll:
		case o.Call != nil, o.IsNow(), o.Kind == syntax.IsParam && isActor("$"+o.Text):
			return false
		case o.Kind == syntax.IsParam:
			inputs++
		case findsAll:
		case o.Kind != syntax.IsColumn:
			literals++
		case !entityShows(f.entity, o.Text), f.mayBeNull(o.Text):
			return false
		default:
			columns++
		}
	}
	isPlain := columns == 0 || columns == 1 && literals == 0 && t.Op != "any"
	return inputs > 0 && isPlain && t.Selects == nil && t.Set == "" && !f.missesValues(t)
}

// missesValues reports whether a test of one column fails for some of its values with any input.
func (f inputFilter) missesValues(t syntax.Test) bool {
	operands := syntax.All[syntax.Operand](t)
	at := slices.IndexFunc(operands, func(o syntax.Operand) bool { return o.Kind == syntax.IsColumn && f.position(o.Text) >= 0 })
	if at < 0 {
		return false
	}
	stored := f.table.Columns[f.position(operands[at].Text)].Type.Kind
	if t.Op == "<" || t.Op == ">" {
		return stored == row.Enum || stored == row.Bool
	}
	if t.Op != "=" && t.Op != "in" {
		return false
	}
	for _, in := range f.query.Input {
		isRead := slices.ContainsFunc(operands, func(o syntax.Operand) bool { return o.Kind == syntax.IsParam && o.Text == in.Name })
		if isRead && !syntax.TakesEveryValue(in.Type, in.Max > 0 && !in.List, stored) {
			return true
		}
	}
	// No input satisfies email = lower($email) for an address with capitals.
	lowers := func(kind syntax.OperandKind) bool {
		return slices.ContainsFunc(operands, func(o syntax.Operand) bool {
			return o.Calls("lower") && len(o.Call.Args) == 1 && o.Call.Args[0].Kind == kind
		})
	}
	return lowers(syntax.IsParam) && !lowers(syntax.IsColumn)
}

// position returns that of a column, or -1 if it or the table is unknown.
func (f inputFilter) position(column string) int {
	if f.table == nil {
		return -1
	}
	return slices.IndexFunc(f.table.Columns, func(c row.Column) bool { return strings.EqualFold(c.Name, column) })
}

func (f inputFilter) mayBeNull(column string) bool {
	if f.table == nil {
		return false
	}
	i := f.position(column)
	return i < 0 || !f.table.Columns[i].NotNull && !slices.Contains(f.table.Key, i)
}
