package query

import (
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Junction is an entity whose records link the rows of an include to their parents. Clients use it
// for optimistic updates.
type Junction struct {
	Of  string   `json:"of"`  // the entity
	Key []string `json:"key"` // the columns of its primary key
	// Parent and Related are its columns for the keys of the parent and of the related row.
	Parent  string `json:"parent"`
	Related string `json:"related"`
}

// junctionColumn finds a column as [Include].Through spells it.
func junctionColumn(t *row.Table, text string) int {
	name := strings.Trim(text, `"`)
	return findColumn(t, syntax.Operand{Text: name, Bare: name == text})
}

// junctionEntity returns the entity that the table of [Include].Through names with VISIBLE.
func junctionEntity(from string) (name string, visible bool) {
	word, name, ok := strings.Cut(from, " ")
	return strings.Trim(name, `" `), ok && strings.EqualFold(word, "visible")
}

// isOver reports whether t is the entity's table.
func (v Visibility) isOver(t *row.Table) bool {
	from := row.ParseName(t.Engine, v.From)
	return from == t.Name || sqldialect.Of(t.Engine).FoldsNames && strings.EqualFold(from.String(), t.String())
}

// junctions returns the entities over the junction table of a compiled [Include].Through that show
// both of its columns. With VISIBLE, only the named entity counts.
func (catalog Catalog) junctions(through string, t *row.Table) (all []Junction) {
	m := throughSyntax.FindStringSubmatch(through)
	column := func(text string) string {
		if i := junctionColumn(t, text); i >= 0 {
			return t.Columns[i].Name
		}
		return ""
	}
	j := Junction{Parent: column(m[2]), Related: column(m[3])}
	for _, k := range t.Key {
		j.Key = append(j.Key, t.Columns[k].Name)
	}
	names := slices.Sorted(maps.Keys(catalog.Entities))
	if name, visible := junctionEntity(m[1]); visible {
		names = []string{name}
	}
	for _, j.Of = range names {
		entity := catalog.Entities[j.Of]
		if !entity.isOver(t) {
			continue
		}
		if shown := entity.Shown(t); j.Key != nil && slices.Contains(shown, j.Parent) && slices.Contains(shown, j.Related) {
			all = append(all, j)
		}
	}
	return all
}
