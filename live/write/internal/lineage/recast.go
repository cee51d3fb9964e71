package lineage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// reversibleCasts returns the types that keep a key of a declared type as it is, or else raise an
// error. They are written without spaces.
func reversibleCasts(key row.Type) []string {
	texts := []string{"text", "varchar", "charactervarying"}
	switch {
	case key.Kind == row.Int:
		return append(texts, "smallint", "int", "integer", "bigint", "int8", "numeric")
	case strings.EqualFold(key.Name, "uuid"): // SQLite has no kind for it.
		return append(texts, "varchar(36)", "charactervarying(36)")
	case key.Name == "character": // A cast drops its padding.
		return nil
	case key.Kind == row.Text, key.Engine == row.PostgreSQL && (key.Kind == row.Date || key.Kind == row.Numeric):
		return texts
	}
	return nil
}

// isReversibleCast recognizes one of a key in a view, to which the stored key cannot be added.
func (s *Statement) isReversibleCast(to tokens, reads []Read) bool {
	var name strings.Builder
	for _, t := range to.skipAny("::") {
		name.WriteString(lowerASCII(t.Raw))
	}
	isOther := func(r Read) bool {
		return !r.IdentifiesRow() || r.Form > Recast || !slices.Contains(reversibleCasts(r.Type), name.String())
	}
	return s.views > 0 && !slices.ContainsFunc(reads, isOther)
}

// recast takes a reversible cast. SQLite may still store a key that it changes, such as 1.5.
func (s *Statement) recast(to tokens, keys []Read) []Read {
	kind := row.Int
	if to.contain("text", "varchar", "character") {
		kind = row.Text
	}
	return changed(atLeast(Recast, keys), func(key *Read) {
		if s.catalog.AcceptCast == nil || !s.catalog.AcceptCast(*key, kind) {
			key.MayBeReplaced = true
			key.isUnreliableKey = true
		}
	})
}

func (r Read) isRecast() bool { return r.Form == Recast }

func (o output) isRecast() bool { return slices.ContainsFunc(o.reads, Read.isRecast) }

// MayGetRecastKey reports whether a key that is added for the value's row may come from a cast.
// Such a key is packed, which gives it its stored type again.
func (r Read) MayGetRecastKey() bool {
	for depth := range r.Row {
		inner := r.Row[depth:]
		for _, column := range r.RowKey {
			if inner.outputFor(r.Table, column, false).isRecast() || inner.outputFor(r.Table, column, true).isRecast() {
				return true
			}
		}
	}
	return false
}

// restored undoes a cast for SQLite, whose packed keys tell 1 from '1'. Its numeric columns may
// hold other values too.
func (s *Statement) restored(key string, stored row.Type) string {
	if s.dialect != sqltext.SQLite || stored.Kind == row.Text {
		return key
	}
	return fmt.Sprintf("CASE WHEN CAST(%[1]s AS integer) = %[1]s THEN CAST(%[1]s AS integer) ELSE %[1]s END", key)
}
