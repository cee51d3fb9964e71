package lineage

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Key is a column of a row's primary key.
type Key struct {
	Row    Row
	Column string
}

const addedPrefix = "_tidewire_"

// IsAdded reports whether [Statement.WithKeys] has put a column into the result. Besides the keys,
// a star returns the columns that carry them through subqueries.
func IsAdded(name string) bool { return strings.HasPrefix(name, addedPrefix) }

// WithKeys returns a text that ends its result with some keys. It fails if that could change what
// the statement writes or otherwise returns. The database may still reject the text, as it does for
// a column that is not in GROUP BY.
func (s *Statement) WithKeys(keys []Key) (text string, ok bool) {
	r := &rewrite{Statement: s, insertions: map[int]string{}}
	for n, key := range keys {
		if key.Row == nil || !r.addTo(s.outer, key, addedPrefix+"key_"+strconv.Itoa(n)) {
			return "", false
		}
	}
	return r.render(0, len(s.text)), true
}

// rewrite adds columns at the ends of lists, where they do not disturb ORDER BY 1.
type rewrite struct {
	*Statement
	insertions map[int]string // by their positions in the text
}

func (r *rewrite) addTo(b *block, key Key, name string) bool {
	value, ok := r.expressionFor(key, name+"_")
	if !ok || !r.canWiden(b, map[*block]bool{}) {
		return false
	}
	r.insertions[b.list.last().End()] += ", " + value + " AS " + name + " "
	return true
}

// expressionFor reads a key from the first source of its row. A subquery that lacks the key returns
// it as a new column named carrier.
func (r *rewrite) expressionFor(key Key, carrier string) (expression string, ok bool) {
	from := key.Row[0]
	inner := Key{key.Row[1:], key.Column}
	if from.isScalar {
		return r.keyOfScalar(from.block, inner, carrier)
	}
	qualifier := ""
	if isName(from.alias) {
		qualifier = from.alias.Raw + "."
	}
	if name := r.outputFor(key); name != "" {
		return qualifier + sqltext.Quote(name), true
	}
	return qualifier + carrier, from.block != nil && r.addTo(from.block, inner, carrier)
}

// outputFor returns the name under which the first source of a row already has a key, or "".
func (r *rewrite) outputFor(key Key) string {
	outputs := key.Row[0].outputs
	isKey := func(to route) bool { return slices.Equal(to.row, key.Row) && to.column == r.fold(key.Column) }
	for _, o := range outputs {
		name := o.name
		if o.isStar {
			name = r.fold(key.Column)
		}
		if routes := routesByName(outputs, name); slices.ContainsFunc(routes, isKey) && len(routes) == len(o.routes) {
			return name
		}
	}
	return ""
}

// keyOfScalar repeats a scalar subquery, which only SQLite describes as a stored column. Another
// plan may find another row first, so the copy takes only a row that has the returned value.
func (r *rewrite) keyOfScalar(b *block, key Key, carrier string) (expression string, ok bool) {
	inner, ok := r.expressionFor(key, carrier+"_")
	qualifier, name, _ := b.list.skipAny("(").cutName()
	if !ok || r.isRandom(b, key.Row) {
		return "", false
	}
	value := strings.TrimPrefix(qualifier.Raw+"."+name.Raw, ".")
	head := r.render(b.tokens[0].Pos, b.list.last().End())
	tail := r.render(b.list.last().End(), b.tokens.last().End())
	// The original stays as it is, since SQLite names a column after its text.
	maps.DeleteFunc(r.insertions, func(position int, _ string) bool {
		return b.tokens[0].Pos < position && position <= b.tokens.last().End()
	})
	original := r.text[b.tokens[0].Pos:b.tokens.last().End()]
	widened := fmt.Sprintf("%s, %s AS %s, %s AS %svalue %s", head, inner, carrier, value, carrier, tail)
	return fmt.Sprintf("(SELECT %s FROM (%s) WHERE %svalue IS (%s) COLLATE BINARY)", carrier, widened, carrier, original), true
}

// isRandom reports whether a block of SQLite may find another row each time.
func (r *rewrite) isRandom(b *block, inner Row) bool {
	if b == nil {
		return false
	}
	return b.tokens.contain("random", "randomblob") || r.isRandom(inner[0].block, inner[1:])
}

// render returns a part of the text, with the insertions after its start.
func (r *rewrite) render(start, end int) string {
	var text strings.Builder
	for _, position := range slices.Sorted(maps.Keys(r.insertions)) {
		if start < position && position <= end {
			text.WriteString(r.text[start:position] + r.insertions[position])
			start = position
		}
	}
	return text.String() + r.text[start:end]
}

// canWiden reports whether a new column of a block can reach nothing but the statement's result.
// INSERT INTO log SELECT * FROM moved would store it, and to_json(moved) would include it.
func (s *Statement) canWiden(b *block, seen map[*block]bool) bool {
	if seen[b] {
		return true
	}
	seen[b] = true
	if b.comparesRows || b != s.outer && !b.isTable || s.isUsedWhole(b.name) {
		return false
	}
	for _, reader := range s.blocks {
		for _, from := range reader.sources {
			if from.block != b {
				continue
			}
			if s.isUsedWhole(s.nameOf(from.alias)) || reader.tokens.contain("natural") || from.isExpanded && !s.canWiden(reader, seen) {
				return false
			}
		}
	}
	return true
}

// isUsedWhole reports whether a name may stand for all columns of a source in an unknown place.
func (s *Statement) isUsedWhole(name string) bool {
	for i, t := range s.tokens {
		if name == "" || s.nameOf(t) != name || s.understood[t.Pos] {
			continue
		}
		qualifiesColumn := s.tokens.at(i+1).Is(".") && isName(s.tokens.at(i+2))
		if !qualifiesColumn && !isAny(s.tokens.at(i-1), ".", "as") {
			return true
		}
	}
	return false
}
