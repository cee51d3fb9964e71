package documents

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// HasLooseReference reports whether a column of the foreign key can take the keys of two rows for
// equal, as one that ignores case does with a case-sensitive key.
func (t Tables) HasLooseReference() bool {
	return slices.ContainsFunc(t.referenceColumns(), func(c keyColumn) bool { return c.inBytes != "" })
}

// RespellingSQL returns a query for SQLite that finds misspelled edits. These refer to no row, but
// match one under the collation of their own columns. For each such row, the query selects an
// UPDATE that adds the edits to its document.
//
// Only an operator can decide to run it. Renaming the row 'a' to 'A' can leave the same edits
// behind as deleting 'a' while another user has 'A'.
func (t Tables) RespellingSQL(limit int) string {
	updates, entity := sqltext.Quote(t.Updates.Table), sqltext.Quote(t.Entity.Table)
	var matches, refers, literals []string
	keys := t.entityColumns()
	for i, reference := range t.referenceColumns() {
		key := entity + "." + sqltext.Quote(keys[i].name)
		// SQLite compares two columns under the collation of the left one.
		matches = append(matches, updates+"."+sqltext.Quote(reference.name)+" = "+key)
		refers = append(refers, key+keys[i].inBytes+" = "+updates+"."+sqltext.Quote(reference.name))
		literals = append(literals, "quote("+key+")")
	}
	hasNoRow := fmt.Sprintf("NOT EXISTS (SELECT 1 FROM %s WHERE %s)", entity, strings.Join(refers, " AND "))
	equation := sqltext.Literal("("+quotedList(t.Reference)+") = (") + " || " + strings.Join(literals, " || ', ' || ") + " || ')'"
	update := []string{sqltext.Literal("UPDATE " + updates + " SET "), equation, "' WHERE '", equation, sqltext.Literal(" AND " + hasNoRow + ";")}
	return fmt.Sprintf("SELECT DISTINCT %s FROM %s, %s WHERE %s AND %s LIMIT %d",
		strings.Join(update, " || "), entity, updates, strings.Join(matches, " AND "), hasNoRow, limit)
}
