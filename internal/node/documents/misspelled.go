package documents

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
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

// FindMisspelled searches a table of updates. Only SQLite can store edits without a row.
func FindMisspelled(ctx context.Context, db feed.Database, t Tables) (found []Misspelled, _ error) {
	if db.Engine() != row.SQLite || !t.HasLooseReference() {
		return nil, nil
	}
	updates, entity := sqltext.Quote(t.Updates.Table), sqltext.Quote(t.Entity.Table)
	var references, keys, exactKeys []string
	for i, key := range t.entityColumns() {
		references = append(references, updates+"."+sqltext.Quote(t.Reference[i]))
		keys = append(keys, entity+"."+sqltext.Quote(key.name))
		exactKeys = append(exactKeys, entity+"."+key.exact())
	}
	// SQLite compares two columns under the collation of the left one.
	matches := rowValue(references) + " = " + rowValue(keys)
	hasNoRow := fmt.Sprintf("NOT EXISTS (SELECT 1 FROM %s WHERE %s = %s)", entity, rowValue(exactKeys), rowValue(references))
	l := &layout{Tables: t}
	s := l.statement(fmt.Sprintf("SELECT %s, min(%s), max(%[2]s) FROM %s, %s WHERE %s AND %s GROUP BY 1 LIMIT %d",
		asLiterals(references), asLiterals(keys), entity, updates, matches, hasNoRow, maxMisspelled))
	text := l.computed("key", row.Text)
	var rows []row.Row
	err := db.Read(ctx, func(snapshot feed.Snapshot) (err error) {
		rows, err = snapshot.Select(ctx, l.selection(s, text, text, text))
		return err
	})
	for _, r := range rows {
		m := Misspelled{Key: r[0].Text()}
		if first, last := r[1].Text(), r[2].Text(); first == last {
			m.Update = fmt.Sprintf("UPDATE %s SET (%s) = (%s) WHERE (%[2]s, %[4]s) = (%[5]s, %[5]s) AND %s;",
				updates, quotedList(t.Reference), first, exactList(t.referenceColumns()), m.Key, hasNoRow)
		}
		found = append(found, m)
	}
	return found, err
}

func rowValue(columns []string) string { return "(" + strings.Join(columns, ", ") + ")" }

// asLiterals returns the expression that lists the values of some columns as SQL literals.
func asLiterals(columns []string) string {
	return "quote(" + strings.Join(columns, ") || ', ' || quote(") + ")"
}
