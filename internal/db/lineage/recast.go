package lineage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// reversibleCasts has the types that keep a key of each kind as it is, or else raise an error.
var reversibleCasts = map[row.Kind][]string{
	row.Int:  {"text", "varchar", "character varying", "smallint", "int", "integer", "bigint", "numeric"},
	row.Text: {"text", "varchar", "character varying"},
	row.UUID: {"text", "varchar", "character varying"},
}

// isReversibleCast recognizes one of a key in a view, to which the stored key cannot be added.
func (s *Statement) isReversibleCast(to tokens, reads []Read) bool {
	var words []string
	for _, t := range to.skipAny("::") {
		words = append(words, s.nameOf(t))
	}
	isOther := func(r Read) bool {
		isPadded := r.Type.Name == "character" // A cast drops its spaces.
		return !r.IdentifiesRow() || isPadded || r.Form > Recast || !slices.Contains(reversibleCasts[r.Type.Kind], strings.Join(words, " "))
	}
	return s.views > 0 && !slices.ContainsFunc(reads, isOther)
}

func (r Read) isRecast() bool { return r.Form == Recast }

// mayHaveRecastKey reports whether the key has to be packed, which gives it its stored type again.
func (r Read) mayHaveRecastKey() bool {
	isKey := func(key Read) bool { return key.isRecast() && key.Table == r.Table }
	hasKey := func(o output) bool { return slices.ContainsFunc(o.reads, isKey) }
	return slices.ContainsFunc(r.Row, func(from *source) bool { return from.isView && slices.ContainsFunc(from.outputs, hasKey) })
}

// restored undoes a cast for SQLite, whose packed keys tell 1 from '1'. Its integer columns may
// hold other values too.
func (s *Statement) restored(key string, stored row.Type) string {
	if s.dialect != sqltext.SQLite || stored.Kind != row.Int {
		return key
	}
	return fmt.Sprintf("CASE WHEN CAST(%[1]s AS integer) = %[1]s THEN CAST(%[1]s AS integer) ELSE %[1]s END", key)
}
