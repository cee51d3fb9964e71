package lineage

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

// Key is a column that is added to a result, with a part of a row's primary key or all of it.
type Key struct {
	// Columns has one element unless the key is packed.
	Columns []sqltx.Column
	Row     Row
	// IsPacked means that the column has any number of whole keys: see [Key.Unpack].
	IsPacked   bool
	aggregates []aggregate
}

// Keys takes the primary key of the read's table, and returns the columns to add for it.
func (r Read) Keys(primary []row.Column) (keys []Key) {
	var columns []sqltx.Column
	for _, c := range primary {
		columns = append(columns, sqltx.Column{Column: c, Table: r.Table, Origin: c.Name, Key: true, RowID: r.RowID})
	}
	if r.IsAggregated() || r.Row.isInScalar() || r.MayGetRecastKey() {
		return []Key{{Columns: columns, Row: r.Row, IsPacked: true, aggregates: r.aggregates}}
	}
	for single := range slices.Chunk(columns, 1) {
		keys = append(keys, Key{Columns: single, Row: r.Row})
	}
	return keys
}

func (k Key) inner() Key {
	k.Row = k.Row[1:]
	return k
}

// isAggregatedWithin reports whether the first source of the key's row has collected it in a list.
func (k Key) isAggregatedWithin() bool {
	return len(k.aggregates) > 0 && k.aggregates[0].depth < len(k.Row)
}

// WithKeys yields texts whose result ends with one more column for each key. That is NULL where the
// key's row is not behind a row of the result. There is none if a key could reach anything else
// that the statement writes or returns. Use the first that the database accepts.
func (s *Statement) WithKeys(keys []Key, isVolatile func(function string) bool) iter.Seq[string] {
	return func(yield func(string) bool) {
		compact, ok := s.inForm(compactForm, keys, isVolatile)
		if !ok || !yield(compact) {
			return
		}
		if direct, ok := s.inForm(directForm, keys, isVolatile); ok && direct != compact {
			yield(direct)
		}
	}
}

// keyForm says how a [distinctList] outside a scalar subquery gets its keys.
type keyForm uint8

const (
	compactForm keyForm = iota // A copy of its FROM finds one row for each value.
	directForm                 // It collects the keys of all its rows.
)

func (s *Statement) inForm(form keyForm, keys []Key, isVolatile func(function string) bool) (text string, ok bool) {
	r := &rewrite{Statement: s, form: form, keys: keys, isVolatile: isVolatile, edits: map[int]edit{}, added: map[*block][]string{}}
	ok = r.addAll()
	if !ok {
		return "", false
	}
	// A repeated subquery needs the shields of later keys too, so all keys are added again.
	r.keepOnlyReplacements(s.tokens)
	ok = r.addAll()
	if !ok {
		return "", false
	}
	return r.render(s.tokens), true
}

func (r *rewrite) addAll() bool {
	for n, key := range r.keys {
		if key.Row == nil {
			return false
		}
		isAdded := r.addTo(r.outer, key, "_tidewire_key_"+strconv.Itoa(n))
		if !isAdded {
			return false
		}
	}
	return true
}

// rewrite adds columns only at the ends of lists, so that all others keep their positions.
type rewrite struct {
	*Statement
	form       keyForm
	keys       []Key
	edits      map[int]edit // by the positions of tokens
	isVolatile func(function string) bool
	// added has the names of the new columns of each block.
	added map[*block][]string
	// copied has the scalar subquery of which SQLite is getting a copy.
	copied tokens
}

// edit has what is written for a token, in this order.
type edit struct {
	opening     string
	replacement string // empty to keep the token
	columns     string
	closing     string
}

func (r *rewrite) change(t sqltext.Token, f func(*edit)) {
	e := r.edits[t.Pos]
	f(&e)
	r.edits[t.Pos] = e
}

func (r *rewrite) replace(ts tokens, text string) {
	for _, t := range ts {
		r.change(t, func(e *edit) { e.replacement = " " })
	}
	r.change(ts[0], func(e *edit) { e.replacement = " " + text + " " })
}

func (r *rewrite) keepOnlyReplacements(ts tokens) {
	for _, t := range ts {
		r.edits[t.Pos] = edit{replacement: r.edits[t.Pos].replacement}
	}
}

func (r *rewrite) render(ts tokens) string {
	var text strings.Builder
	for i, t := range ts {
		e := r.edits[t.Pos]
		if i > 0 {
			text.WriteString(r.text[ts[i-1].End():t.Pos])
		}
		if e.replacement == "" {
			e.replacement = t.Raw
		}
		text.WriteString(e.opening + e.replacement + e.columns + e.closing)
	}
	return text.String()
}

// addTo makes a block return a key under a name, or a NULL of its type if the key has no row.
func (r *rewrite) addTo(b *block, key Key, name string) bool {
	if !slices.Contains(r.added[b], name) {
		r.added[b] = append(r.added[b], name)
	}
	isShielded := r.shieldReaders(b)
	keepsRows := r.keepDistinct(b)
	if !isShielded || !keepsRows {
		return false
	}
	if len(b.list) == 0 {
		return r.addToBranches(b, key, name)
	}
	value, ok := r.columnFor(b, key, name)
	r.change(b.list.last(), func(e *edit) { e.columns += ", " + value + " AS " + name + " " })
	return ok
}

// columnFor returns the expression of a key for the list of a block.
func (r *rewrite) columnFor(b *block, key Key, name string) (expression string, ok bool) {
	// A name of the copy might find a source of the block instead of an outer one. Only PostgreSQL
	// rejects that, as an ungrouped column.
	if list, isDistinct := r.distinctListIn(b, key); isDistinct && r.dialect == sqltext.PostgreSQL && r.form == compactForm {
		r.keepInlined(b, b.body)
		expression, ok = r.keysOfDistinct(list, key, name)
		return expression, ok && len(expression) <= maxScalar
	}
	value, ok := r.expressionFor(b, key, name+"_")
	if !ok {
		return "", false
	}
	return r.collected(b, key, value)
}

func (r *rewrite) addToBranches(b *block, key Key, name string) bool {
	isInBlock := key.Row == nil
	for _, from := range b.sources {
		own := Key{Columns: key.Columns, IsPacked: key.IsPacked}
		if key.Row != nil && key.Row[0] == from {
			own = key.inner()
			isInBlock = true
		}
		if from.kind != branchSource {
			return false
		}
		isAdded := r.addTo(from.block, own, name)
		if !isAdded {
			return false
		}
	}
	return isInBlock && b.sources != nil
}

// expressionFor reads a key from the first source of its row. A subquery that lacks the key returns
// it as a new column named carrier.
func (r *rewrite) expressionFor(b *block, key Key, carrier string) (expression string, ok bool) {
	switch {
	case key.Row == nil && r.dialect == sqltext.SQLite:
		return "NULL", true
	case key.Row == nil && key.IsPacked:
		return "NULL::pg_catalog.jsonb", true
	case key.Row == nil:
		c := key.Columns[0]
		return "(NULL::" + sqltext.QuoteTable(c.Table) + ")." + sqltext.Quote(c.Origin), true
	case key.Row[0].kind == scalarSource && r.mayFindOtherNames(b, key.Row[0]):
		return "", false
	case key.Row[0].kind == scalarSource:
		expression, ok = r.keyOfScalar(key.Row[0].block, key.inner(), carrier)
		return r.guarded(b, key.Row[0].guards, expression), ok
	}
	from := key.Row[0]
	switch parts := r.existingParts(key); {
	case isName(from.alias) && r.sourceNamed(b, from.alias) != from: // An inner source has its name.
		return "", false
	case parts != nil && key.IsPacked:
		return r.packed(key, parts), true
	case parts != nil:
		return parts[0], true
	case from.isView:
		return r.keyFromForeignKeys(key)
	case from.block == nil:
		return "", false
	}
	ok = r.addTo(from.block, key.inner(), carrier)
	return from.qualifier() + carrier, ok
}

// existingParts returns an expression for each column of a key, if its first source has them all.
func (r *rewrite) existingParts(key Key) (parts []string) {
	from := key.Row[0]
	isFixed := from.block == nil || r.tokens.contain("recursive")                           // Its branches have to share a key.
	needsTable := r.mayBeNull(key) && !isFixed && r.tokens.contain("left", "right", "full") // See [rewrite.packed].
	if key.isAggregatedWithin() || needsTable {
		return nil
	}
	for _, c := range key.Columns {
		o := key.Row.outputFor(c.Table, c.Origin, isFixed)
		if o.name == "" {
			return nil
		}
		part := from.column(o)
		if o.isRecast() {
			part = r.restored(part, c.Type)
		}
		parts = append(parts, part)
	}
	return parts
}

// outputFor returns where the first source of a row has one of its columns, or the zero value.
// mayShare accepts an output that has the same column of other rows too. A cast is the last choice.
func (r Row) outputFor(table row.Name, column string, mayShare bool) (found output) {
	isOther := func(read Read) bool {
		return read.Form > Recast || read.MayBeReplaced || read.Table != table || read.Origin != column
	}
	isOfRow := func(read Read) bool { return slices.Equal(read.Row, r) || r[0].isView && r.leadsTo(read.Row) }
	for _, o := range r[0].outputs {
		isAlone := len(o.reads) == 1 && !o.reads[0].IsMixedKey
		hasColumn := slices.ContainsFunc(o.reads, isOfRow) && !slices.ContainsFunc(o.reads, isOther)
		isUsable := hasColumn && (isAlone || mayShare) && len(outputsNamed(r[0].outputs, o.name)) == 1
		switch {
		case isUsable && !o.isRecast():
			return o
		case isUsable && found.name == "":
			found = o
		}
	}
	return found
}

func (from *source) column(o output) string { return from.qualifier() + sqltext.Quote(o.name) }

func (from *source) qualifier() string {
	if !isName(from.alias) {
		return ""
	}
	return from.alias.Raw + "."
}
