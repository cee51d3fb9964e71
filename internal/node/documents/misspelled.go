package documents

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// HasLooseReference reports whether a column of the foreign key can take the keys of two rows for
// equal, as one that ignores case does with a case-sensitive key.
func (t Tables) HasLooseReference() bool {
	return slices.ContainsFunc(t.referenceColumns(), func(c keyColumn) bool { return c.inBytes != "" })
}

// maxMisspelled bounds the result of [FindMisspelled].
const maxMisspelled = 100

// Misspelled is a key that edits have and no row has, although a row matches it under the
// collation of the edits.
//
// Only an operator can tell whose edits they are. Renaming the row 'a' to 'A' can leave the same
// edits behind as deleting 'a' while another user has 'A'.
type Misspelled struct {
	Key string // as SQL literals
	// Update is the SQL that gives the edits to the matching row. It is empty if several match.
	Update string
}

// FindMisspelled searches a table of updates that has a loose reference.
func FindMisspelled(ctx context.Context, db feed.Database, t Tables) (found []Misspelled, _ error) {
	l := &layout{Tables: t}
	text := l.computed("key", row.Text)
	search := l.selection(l.statement(t.misspelledSQL()), text, text, text)
	rows, err := sqldialect.Latest{DB: db}.Select(ctx, search)
	for _, r := range rows {
		m := Misspelled{Key: r[0].Text()}
		if firstMatch, lastMatch := r[1].Text(), r[2].Text(); firstMatch == lastMatch {
			m.Update = t.respellSQL(m.Key, firstMatch)
		}
		found = append(found, m)
	}
	return found, err
}

// misspelledSQL selects each misspelled key with the first and the last key that match it.
func (t Tables) misspelledSQL() string {
	var references, keys, matches []string
	for i, column := range t.entityColumns() {
		reference, key := qualified(t.Updates, t.Reference[i]), qualified(t.Entity, column.name)
		references = append(references, reference)
		keys = append(keys, key)
		// SQLite compares two columns under the collation of the left one.
		matches = append(matches, reference+" = "+key+t.castTo(t.Reference[i]))
	}
	match := t.asLiterals(keys)
	selected := fmt.Sprintf("%s, min(%s), max(%s)", t.asLiterals(references), match, match)
	tables := sqltext.QuoteTable(t.Entity.Name) + ", " + sqltext.QuoteTable(t.Updates.Name)
	return fmt.Sprintf("SELECT %s FROM %s WHERE %s AND %s GROUP BY 1 LIMIT %d",
		selected, tables, strings.Join(matches, " AND "), t.lacksRow(), maxMisspelled)
}

// castTo returns the cast without which PostgreSQL would compare a citext column as text.
func (t Tables) castTo(reference string) string {
	i := t.Updates.Column(reference)
	if i < 0 || t.Updates.Columns[i].Type.Kind != row.Opaque {
		return ""
	}
	return sqldialect.Of(t.Updates.Engine).Cast(t.Updates.Columns[i].Type.Name)
}

// respellSQL gives edits another key, unless a row has got theirs meanwhile.
func (t Tables) respellSQL(from, to string) string {
	columns := quotedList(t.Reference)
	// The first comparison can use the index, and the second is exact.
	hasKey := fmt.Sprintf("(%s) = (%s) AND (%s) = (%s)", columns, from, exactList(t.referenceColumns()), from)
	assignment := fmt.Sprintf("(%s) = (%s)", columns, to)
	if len(t.Reference) == 1 {
		assignment = columns + " = " + to
	}
	return fmt.Sprintf("UPDATE %s SET %s WHERE %s AND %s;", sqltext.QuoteTable(t.Updates.Name), assignment, hasKey, t.lacksRow())
}

// lacksRow returns the condition that no row has exactly the key of an edit.
func (t Tables) lacksRow() string {
	var same []string
	references := t.referenceColumns()
	for i, key := range t.entityColumns() {
		reference := qualified(t.Updates, references[i].name)
		if sqldialect.Of(t.Updates.Engine).Locales {
			reference += references[i].inBytes
		}
		same = append(same, qualified(t.Entity, key.name)+key.inBytes+" = "+reference)
	}
	return fmt.Sprintf("NOT EXISTS (SELECT 1 FROM %s WHERE %s)", sqltext.QuoteTable(t.Entity.Name), strings.Join(same, " AND "))
}

func qualified(table *row.Table, column string) string {
	return sqltext.Quote(table.Table) + "." + sqltext.Quote(column)
}

// asLiterals returns the expression that lists the values of some columns as SQL literals.
func (t Tables) asLiterals(columns []string) string {
	var literals []string
	for _, column := range columns {
		literals = append(literals, fmt.Sprintf(sqldialect.Of(t.Updates.Engine).AsLiteral, column))
	}
	return strings.Join(literals, " || ', ' || ")
}
