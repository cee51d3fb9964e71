package secure

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// NoteAccesses returns a hook for the compiler that collects the accesses to which the grants of
// the actor's role apply. It skips the tables of entities without row_security, whose rules replace
// those grants.
func NoteAccesses(declared map[string]query.Visibility, secured []rlsplan.Entity, accesses *[]sqlinfo.Access) func(sqlinfo.Access) {
	isSecured := func(name string) bool {
		return slices.ContainsFunc(secured, func(e rlsplan.Entity) bool { return e.Name == name && e.Imported == "" })
	}
	handWritten := map[row.Name]bool{}
	for name, entity := range declared {
		if !isSecured(name) {
			handWritten[row.ParseName(row.PostgreSQL, entity.From)] = true
		}
	}
	return func(a sqlinfo.Access) {
		takesGrants := isSecured(a.Entity) || !handWritten[a.Table]
		if takesGrants && !slices.Contains(*accesses, a) {
			*accesses = append(*accesses, a)
		}
	}
}

// GrantedByColumn reports whether the role has only column grants on a relation.
func (v View) GrantedByColumn(relation row.Name) bool {
	grants := v.Set.ReadGrants(relation)
	return grants.Any&v.Roles != 0 && grants.All&v.Roles == 0
}

// MayName reports whether the role may use the schema of a relation.
func (v View) MayName(relation row.Name) bool { return v.Set.ReadGrants(relation).Usage&v.Roles != 0 }

// PinColumns lists the present columns in a query that shows all of a table, if the role has only
// column grants. The query may be compiled for a later version of the table before the grants of
// that version have been checked.
func (v View) PinColumns(def query.Definition, table *row.Table) query.Definition {
	if def.Entity != "" || def.Columns != nil || def.Derived() || !v.GrantedByColumn(table.Identity()) {
		return def
	}
	def.SkipDropped = true
	def.Implicit = true
	for _, column := range table.Columns {
		def.Columns = append(def.Columns, column.Name)
	}
	return def
}

// Withhold empties some relations for a query whose catalog already has the policies.
func (v View) Withhold(def *query.Definition, c *query.Catalog, relations []row.Name) {
	c.Withheld = relations
	c.Anonymous = v.Roles == survey.Anonymous
	if def.Entity != "" || def.From == "" {
		return
	}
	// Grants go by the table's identity, which may differ from the name in the definition.
	if own, err := c.Table(row.ParseName(row.PostgreSQL, def.From)); err != nil || slices.Contains(relations, own.Identity()) {
		def.EntityVisible = query.Both(def.EntityVisible, c.NoRows())
	}
}

// CalledWithColumns returns the tables that the functions of a statement read and whose entities
// list their columns. Each has the columns for which the statement's plan was made.
func (v View) CalledWithColumns(plan string, entities map[string]query.Visibility) (tables []sqlinfo.Mention) {
	listed := map[row.Name]bool{}
	for _, e := range entities {
		if e.Columns != nil {
			listed[row.ParseName(row.PostgreSQL, e.From)] = true
		}
	}
	for _, called := range v.Set.Plan(plan).Called {
		if !listed[called.Table] {
			continue
		}
		m := sqlinfo.Mention{Relation: sqlinfo.Relation{Name: called.Table}}
		for _, column := range v.Set.Survey().Find(called.Table).Def.Columns {
			m.Present = append(m.Present, column.Name)
		}
		tables = append(tables, m)
	}
	return tables
}
