package lineage

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

// Key is a column of a row's primary key.
type Key struct {
	sqltx.Column
	Row            Row
	belowAggregate int // as in [Read]
	// isNullArray means that a key without a row stands beside an array in another branch.
	isNullArray bool
}

// KeyColumn returns a part of the key of the read's row. Behind an aggregate, it becomes an array.
func (r Read) KeyColumn(c row.Column) Key {
	column := sqltx.Column{Column: c, Table: r.Table, Origin: c.Name, Key: true, RowID: r.RowID}
	key := Key{Column: column, Row: r.Row, belowAggregate: r.belowAggregate}
	if r.IsAggregated && r.belowAggregate == 0 {
		key.Row = nil
	}
	return key
}

// MaxAggregated bounds an array of keys. One of this length may be incomplete.
const MaxAggregated = 10_000

// maxScalar bounds the bytes that are repeated, since they multiply with each nested subquery.
const maxScalar = 8 << 10

func (k Key) inner() Key {
	return Key{Column: k.Column, Row: k.Row[1:], belowAggregate: k.belowAggregate}
}

// isArray reports whether the aggregate is within the first source of the row.
func (k Key) isArray() bool { return 0 < k.belowAggregate && k.belowAggregate < len(k.Row) }

// WithKeys returns a text whose result ends with one more column for each key. That is NULL where
// the key's row is not behind a row of the result. It fails if a key could reach anything else that
// the statement writes or returns. The database may still reject the text.
func (s *Statement) WithKeys(keys []Key, isVolatile func(function string) bool) (text string, ok bool) {
	r := &rewrite{Statement: s, isVolatile: isVolatile, edits: map[int]edit{}}
	if !r.addAll(keys) {
		return "", false
	}
	// A repeated subquery needs the shields of later keys too, so all keys are added again.
	r.keepOnlyReplacements(s.tokens)
	if !r.addAll(keys) {
		return "", false
	}
	return r.render(s.tokens), true
}

func (r *rewrite) addAll(keys []Key) bool {
	for n, key := range keys {
		needsArrays := key.belowAggregate > 0 && r.dialect == sqltext.SQLite
		if key.Row == nil || needsArrays || !r.addTo(r.outer, key, "_tidewire_key_"+strconv.Itoa(n)) {
			return false
		}
	}
	return true
}

// rewrite adds columns only at the ends of lists, so that all others keep their positions.
type rewrite struct {
	*Statement
	edits      map[int]edit // by the positions of tokens
	isVolatile func(function string) bool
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
	if !r.shieldReaders(b) || !r.keepDistinct(b) {
		return false
	}
	if len(b.list) == 0 {
		return r.addToBranches(b, key, name)
	}
	value, ok := r.expressionFor(key, name+"_")
	isGrouped := b.body.beginWith("select") && len(b.body.after("group")) > 0
	switch {
	case key.isNullArray:
		value = "CASE WHEN false THEN ARRAY[" + value + "] END"
	case key.belowAggregate > 0 && key.belowAggregate == len(key.Row):
		value = fmt.Sprintf("(pg_catalog.array_agg(%s))[1:%d]", value, MaxAggregated)
	case isGrouped && key.isArray():
		return false
	case isGrouped && r.dialect == sqltext.PostgreSQL: // Each row of a group has the grouped values.
		value = "(pg_catalog.array_agg(" + value + "))[1]"
	}
	r.change(b.list.last(), func(e *edit) { e.columns += ", " + value + " AS " + name + " " })
	return ok
}

func (r *rewrite) addToBranches(b *block, key Key, name string) bool {
	isInBlock := key.Row == nil
	for _, from := range b.sources {
		own := Key{Column: key.Column, isNullArray: key.isNullArray || key.isArray()}
		if key.Row != nil && key.Row[0] == from {
			own = key.inner()
			isInBlock = true
		}
		if from.kind != branchSource || !r.addTo(from.block, own, name) {
			return false
		}
	}
	return isInBlock && b.sources != nil
}

// expressionFor reads a key from the first source of its row. A subquery that lacks the key returns
// it as a new column named carrier.
func (r *rewrite) expressionFor(key Key, carrier string) (expression string, ok bool) {
	switch {
	case key.Row == nil && r.dialect == sqltext.SQLite:
		return "NULL", true
	case key.Row == nil:
		return "(NULL::" + sqltext.QuoteTable(key.Table) + ")." + sqltext.Quote(key.Origin), true
	case key.Row[0].kind == scalarSource:
		return r.keyOfScalar(key.Row[0].block, key.inner(), carrier)
	}
	from := key.Row[0]
	isOther := func(read Read) bool {
		return read.Form != Plain || read.Table != key.Table || read.Origin != key.Origin
	}
	isOfRow := func(read Read) bool { return slices.Equal(read.Row, key.Row) }
	isFixed := from.block == nil || r.tokens.contain("recursive") // Its branches have to share a key.
	for _, o := range from.outputs {
		isAlone := len(o.reads) == 1 && !o.reads[0].IsMixedKey
		isKey := slices.ContainsFunc(o.reads, isOfRow) && !slices.ContainsFunc(o.reads, isOther) && (isAlone || isFixed)
		if isKey && !key.isArray() && len(outputsNamed(from.outputs, o.name)) == 1 {
			return from.qualifier() + sqltext.Quote(o.name), true
		}
	}
	return from.qualifier() + carrier, from.block != nil && r.addTo(from.block, key.inner(), carrier)
}

func (from *source) qualifier() string {
	if !isName(from.alias) {
		return ""
	}
	return from.alias.Raw + "."
}

// keyOfScalar repeats a scalar subquery with the key in place of its value.
func (r *rewrite) keyOfScalar(b *block, key Key, carrier string) (expression string, ok bool) {
	if !r.isRepeatable(b, key.Row) {
		return "", false
	}
	defer r.keepOnlyReplacements(b.tokens) // The original must keep its single column.
	if r.dialect == sqltext.PostgreSQL {
		expression, ok = r.repeatForPostgres(b, key, carrier)
	} else {
		expression, ok = r.repeatForSQLite(b, key, carrier)
	}
	if len(expression) > maxScalar {
		return "", false
	}
	return expression, ok
}

func (r *rewrite) repeatForPostgres(b *block, key Key, carrier string) (expression string, ok bool) {
	condition := "true"
	if b.choosesRows() {
		condition = "_value::text IS NOT DISTINCT FROM (" + r.render(b.tokens) + ")::text"
	}
	ok = r.addTo(b, key, carrier)
	return fmt.Sprintf("(SELECT %s FROM (%s) AS _scalar (_value) WHERE %s LIMIT 1)", carrier, r.render(b.tokens), condition), ok
}

func (r *rewrite) repeatForSQLite(b *block, key Key, carrier string) (expression string, ok bool) {
	if len(b.list) == 0 || key.Row.IsInBranch() {
		return "", false
	}
	// SQLite takes any of several rows, so the key counts only if its row has the returned value. A
	// subquery in FROM would not do, because that is evaluated once for all written rows.
	inner, ok := r.expressionFor(key, carrier+"_")
	item, _ := cutLabel(b.list)
	value := r.render(item)
	first := slices.Index(b.tokens, b.list[0])
	selecting := func(list string) string {
		return "(" + r.render(b.tokens[:first]) + " " + list + " " + r.render(b.tokens[first+len(b.list):]) + ")"
	}
	found := selecting(fmt.Sprintf("CASE WHEN %s IS %s THEN %s END", value, value, inner)) // It reads the same columns.
	return fmt.Sprintf("CASE WHEN %s IS (%s, %s) THEN %s END", selecting(value+", "+inner), selecting(value), found, found), ok
}

// isRepeatable reports whether a subquery has no effects, and finds the same row each time.
func (r *rewrite) isRepeatable(b *block, inner Row) bool {
	if r.dialect == sqltext.SQLite { // It may evaluate a block of WITH anew for each mention.
		isRandom := func(b *block) bool { return b != nil && b.tokens.contain("random", "randomblob") }
		return !isRandom(b) && !slices.ContainsFunc(inner, func(from *source) bool { return isRandom(from.block) })
	}
	for i, t := range b.tokens {
		named := b.parent.findNamed(r.nameOf(t))
		// A view may call anything, and a second mention makes PostgreSQL compute all of a WITH.
		if slices.Contains(r.viewNames, r.nameOf(t)) || named != nil && !named.body.beginWith("insert", "update", "delete") {
			return false
		}
		if t.Is("for") && isAny(b.tokens.at(i+1), "update", "share", "no", "key") {
			return false
		}
	}
	return !r.callsVolatile(b.tokens)
}

func (r *rewrite) callsVolatile(ts tokens) bool {
	return slices.ContainsFunc(r.callsIn(ts), r.isVolatile)
}
