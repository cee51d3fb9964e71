package query

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// A relation is withheld from a role that lacks its grant but is not denied the query. Outside
// access rules it then has no rows, so neither the result nor an error depends on its contents.
//
// That alone would lift a deny list, such as id NOT IN (SELECT doc FROM embargoes). So a test that
// reads such a relation in a negation, a scalar subquery or a set is false. The compiler does not
// know the negations of handwritten SQL, where all other tables are emptied as well. Rows that
// come from no table cannot be emptied, so only those stay that say nothing, such as a count of 0.

func (c *compiler) withholds(relation row.Name) bool {
	return !c.inAccessRule() && !c.inWatch && slices.Contains(c.catalog.Withheld, relation)
}

// noteWithheldRead notes a read of a withheld relation. It is counted if its lack of rows may make
// a test true.
func (c *compiler) noteWithheldRead(relation row.Name) {
	missed := c.missed()
	*missed = append(*missed, relation)
	if c.negations > 0 {
		c.negatedWithheld++
	}
}

func (c *compiler) missed() *[]row.Name { return &cmp.Or(c.root, c.q).Missed }

// falsified makes a test false. The test stays, since its parameters and sources are registered.
func (c *compiler) falsified(test *node) *node {
	never := c.leaf(opConst)
	never.arg.value = row.BoolValue(false)
	return conjunction([]*node{never, test})
}

func (s *statement) readsWithheld() bool { return s.namesWithheld(s.info) }

// missesRows reports whether the result could differ if the withheld relations had their rows.
func (s *statement) missesRows() bool { return len(s.lacking) > 0 }

// withheldRelations returns those that the statement reads, also through views.
func (s *statement) withheldRelations() (names []row.Name) {
	for _, rel := range s.info.Relations {
		if s.shadowed && s.withholds(rel.Name) {
			names = append(names, rel.Name)
		}
	}
	return names
}

func (s *statement) namesWithheld(info *sqlinfo.Select) bool {
	return s.shadowed && slices.ContainsFunc(info.Relations, func(rel sqlinfo.Relation) bool { return s.withholds(rel.Name) })
}

// unshadowable handles a statement that does not compile with its shadows. If it reads a withheld
// relation, it may need that table's key or system columns, and selects no rows instead of failing.
func (s *statement) unshadowable(cause error) ([]row.Column, error) {
	if !s.readsWithheld() {
		return nil, cause
	}
	return s.withoutRows(), nil
}

// withoutRows replaces the statement by one that reads nothing, and returns its columns.
func (s *statement) withoutRows() []row.Column {
	s.lacking = s.withheldRelations()
	s.out.sql = []any{selectNone(s.info.Columns)}
	return s.info.Columns
}

// keepBlankRows removes each row that has a value other than NULL, zero, false or an empty one. The
// labels of a total are exempt, since no table decides whether they are shown.
func (s *statement) keepBlankRows(shadowed *sqlinfo.Select) {
	conditions := []string{"TRUE"}
	for i, c := range shadowed.Columns {
		isLabel := len(shadowed.Columns) == len(s.info.Columns) && slices.Contains(s.info.Labels, i)
		if !isLabel {
			conditions = append(conditions, "btrim(coalesce(_q."+sqltext.Quote(c.Name)+"::text, ''), '0.:') IN ('', 'false', '[]', '{}')")
		}
	}
	s.out.sql = slices.Concat([]any{"SELECT * FROM ("}, s.out.sql, []any{") AS _q WHERE " + strings.Join(conditions, " AND ")})
}

// emptyView returns a CTE in the place of a withheld view, whose definition may hold data too.
func (s *statement) emptyView(view row.Name) ([]any, error) {
	info, err := s.analyze([]any{"SELECT * FROM " + sqltext.QuoteTable(view)})
	if err != nil {
		return nil, err
	}
	return []any{sqltext.Quote(view.Table) + " AS (" + selectNone(info.Columns) + ") "}, nil
}

// selectNone returns a SELECT for PostgreSQL that has some columns and no rows.
func selectNone(columns []row.Column) string {
	var list []string
	for _, c := range columns {
		list = append(list, "NULL::"+cellCast(c.Type)+" AS "+sqltext.Quote(c.Name))
	}
	return "SELECT " + strings.Join(list, ", ") + " WHERE FALSE"
}
