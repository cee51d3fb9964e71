package query

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Statement is SQL with its arguments. For PostgreSQL, parameters are written as $1 with a cast,
// and arguments are strings in text format or nil. For SQLite, parameters are written as ?1, and
// arguments are int64, float64, string, []byte or nil. MySQL has those arguments too, and $1.
type Statement struct {
	SQL  string
	Args []any
}

// Read says which part of a result is read.
type Read struct {
	// Limit is the number of rows. Zero means the limit of the definition.
	Limit int
	// After limits the read to the rows behind this one, in the order of the query. Nil reads from
	// the start. The query must have an [Query.Order].
	After row.Row
	// Lock makes PostgreSQL lock the rows that subqueries find against changes (FOR SHARE).
	Lock bool
}

// SQL returns the statement that reads rows of the query, in its order. It selects every column of
// the table, in the table's order. The text of a query's statements depends only on Read and, for
// SQLite, on the length of lists.
func (b *Bound) SQL(r Read) Statement {
	w := newWriter(b)
	w.lock = r.Lock
	w.read(r)
	return Statement{w.String(), w.args}
}

// Many is a statement that reads the query for many inputs at once.
type Many struct {
	// SQL selects the number of the input, counted from 1, and then the columns of [Bound.SQL].
	// Rows are in the order of the numbers and, for each input, in that of the query. The first
	// parameters are Shared. Then follows one array of texts for each of Args; its n-th element is
	// the argument of input n.
	SQL    string
	Shared []any
	Args   []any

	// ofParent lists the Args that are values of an include's parent. It is nil if the parent also
	// decides about the text.
	ofParent []parentArg
}

// Many returns a statement that reads the first rows of the query for this input and others. It
// serves all inputs of the query for which Many returns the same SQL; their Shared is equal too.
// Conditions on parameters alone are decided here, because the database must know them to choose an
// index.
//
// ok is false where separate statements are as good or better: for SQLite, for a query without
// parameters, and where an index could only serve a LIKE with a pattern from the input. The
// database uses an index for such a LIKE only if it knows the pattern when it plans the statement.
// It is also false for MySQL, which has no arrays.
func (b *Bound) Many(limit int) (m Many, ok bool) {
	q := b.Query
	if !q.dialect().ArrayParams || q.sortsByTerm(q.order) {
		return m, false
	}
	w := newWriter(b)
	w.many, w.row = true, "r."
	w.Grow(usualStatement)
	w.read(Read{Limit: limit})
	if len(w.each) == 0 || slices.Contains(w.casts, "") || w.pattern && slices.ContainsFunc(b.Access(), func(a Access) bool { return len(a.Columns) == 0 }) {
		return m, false
	}
	read := w.String()
	w.Reset()
	w.Grow(len(read) + usualStatement)
	// The casts are in a subquery of their own, so that each is done once. Its ORDER BY keeps the
	// database from merging it with the reads.
	w.text(" FROM (SELECT u.n")
	for i, cast := range w.casts {
		a := strconv.Itoa(i + 1)
		w.text(", u.a", a, "::", cast, " AS a", a)
	}
	w.text(" FROM unnest(")
	for i := range w.each {
		if i > 0 {
			w.text(", ")
		}
		w.text("$", strconv.Itoa(len(w.args)+i+1), "::text[]")
	}
	w.text(") WITH ORDINALITY AS u(")
	for i := range w.each {
		w.text("a", strconv.Itoa(i+1), ", ")
	}
	w.text("n) ORDER BY u.n) AS _p CROSS JOIN LATERAL (")
	if q.Definition.SQL != "" {
		return Many{SQL: w.manyInOrder(w.String(), read), Shared: w.args, Args: w.each}, true
	}
	w.text(read, ") AS t ORDER BY _p.n", strings.Repeat(", ", bit(len(q.order) > 0)))
	w.row = "t."
	w.order()
	m = Many{SQL: "SELECT _p.n, t.*" + w.String(), Shared: w.args, Args: w.each}
	if !w.parentDecides && !w.pattern {
		m.ofParent = w.ofParent
	}
	return m, true
}

func (w *writer) read(r Read) {
	w.limited = r.Limit > 0 && !r.Lock
	w.readWhere(r, func() {
		if r.Limit > 0 && w.q.isAboutIncluded() {
			w.parentsOfRecord(w.q.where, r.Limit)
		} else {
			w.node(w.q.where)
		}
	})
}

// readWhere writes a read whose condition the function writes.
func (w *writer) readWhere(r Read, condition func()) {
	q := w.q
	if !w.branch {
		w.text("SELECT ")
	}
	w.selectList()
	from := w.Len()
	w.text(" FROM ")
	w.table(q.sources[0])
	if w.many || q.sources[0].derived != nil { // a table without a column must not read the column's name from the inputs instead
		w.text(" AS r")
	} else if q.sources[0].unread {
		w.text(" AS ", sqltext.Quote(q.Table.Identity().Table))
	}
	w.text(" WHERE ")
	condition()
	if r.After != nil {
		w.text(" AND ")
		w.after(r.After)
	}
	if q.total != nil {
		return
	}
	if r.Limit == 0 {
		r.Limit = q.Definition.Limit
	}
	if r.Limit > 0 && w.canBoundFirstRows() {
		w.boundFirstRows(w.String()[from:], r.Limit)
	}
	if len(q.order) > 0 {
		w.text(" ORDER BY ")
		w.order()
	}
	if r.Limit > 0 && !w.branch {
		w.text(" LIMIT ", strconv.Itoa(r.Limit))
	}
}

func (w *writer) order() { w.orderKeys(w.q.order, 0) }

// orderKeys writes an order of the source whose terms begin at base.
func (w *writer) orderKeys(keys []row.OrderKey, base int) {
	for i, k := range keys {
		if i > 0 {
			w.text(", ")
		}
		k.Column += base
		w.placeNulls(k)
		w.key(k)
		if k.Desc {
			w.text(" DESC")
		}
		switch {
		case w.q.dialect().NoNullsClause:
		case k.NullsFirst:
			w.text(" NULLS FIRST")
		default:
			w.text(" NULLS LAST")
		}
	}
}

// movesNulls reports whether a key needs another before it, because the database would put its
// NULLs at the wrong end.
func (w *writer) movesNulls(k row.OrderKey) bool {
	d := w.q.dialect()
	isNative := k.NullsFirst == (k.Desc != d.NullsFirst)
	return d.NoNullsClause && !isNative && (!w.q.terms[k.Column].NotNull || w.q.isTerm(k))
}

// placeNulls writes that other key with its comma, if one is needed.
func (w *writer) placeNulls(k row.OrderKey) {
	if w.movesNulls(k) {
		w.column(k.Column)
		w.text(" IS NULL", strings.Repeat(" DESC", bit(k.NullsFirst)), ", ")
	}
}

// writer builds a statement.
type writer struct {
	strings.Builder
	q       *Query
	in      values // read it through [writer.inputOf]
	bound   *Bound
	leaves  map[*node]*bound // of the bound; made when a watch needs them
	row     string           // the prefix of a column
	args    []any
	nested  int // within a subquery or an expression, where every column needs its table
	lock    bool
	guarded bool // see [Bound.Guarded]
	single  bool // the condition is asked about one row
	limited bool // the statement reads the first rows, and locks none
	branch  bool // see [Branch]

	enclosing []*node // the conditions of the subqueries around the present text

	stamps map[int]row.Value // see [Bound.Stamps]

	writeTime *time.Time // see [Bound.WriteTime]
	inverted  bool       // unreadable times have the opposite outcome: see [writer.timedLeaf]

	// Used for [Bound.Many].
	many          bool
	each          []any    // the arguments that differ between inputs: _p.a1 and so on
	casts         []string // the types of each
	pattern       bool     // each has a pattern
	ofParent      []parentArg
	parentDecides bool // a value of the parent was read for anything but an argument
}

func newWriter(b *Bound) *writer {
	in, _ := b.Input.values() // Bind has checked them
	return &writer{
		q: b.Query, in: in, bound: b, guarded: b.guarded, writeTime: b.WriteTime, stamps: b.Stamps,
	}
}

func (w *writer) text(parts ...string) {
	for _, p := range parts {
		w.WriteString(p)
	}
}

func (w *writer) column(i int) {
	switch t := &w.q.terms[i]; {
	case t.source == nil:
		w.fragments(t.sql)
	case t.source.index > 0:
		w.text(t.source.alias(), ".", sqltext.Quote(t.Name))
	case w.nested > 0 && w.row == "":
		w.text(sqltext.Quote(w.q.Table.Identity().Table), ".", sqltext.Quote(t.Name))
	default:
		w.text(w.row, sqltext.Quote(t.Name))
	}
}

// key writes a column of the order, with its collation.
func (w *writer) key(k row.OrderKey) {
	t := w.q.terms[k.Column].Type
	if w.needsExactForm(k.Column) && k.Bytes {
		w.text(w.q.dialect().Exact(t, w.columnSQL(k.Column)))
		return
	}
	w.column(k.Column)
	if k.Bytes {
		w.text(w.q.dialect().InBytes)
	}
}

// arg writes the value of an argument.
func (w *writer) arg(a arg) {
	v, _ := w.in.resolve(a) // Bind has resolved it before
	if w.many && strings.HasPrefix(a.param, parentPrefix) {
		w.ofParent = append(w.ofParent, parentArg{arg: a, at: len(w.each), cast: castOf(v, a.typ)})
	}
	w.value(v, a.typ, a.param != "")
}

// inputOf returns the input, for reading an argument whose value may decide about the text.
func (w *writer) inputOf(a arg) values {
	w.parentDecides = w.parentDecides || strings.HasPrefix(a.param, parentPrefix)
	return w.in
}

// value writes a parameter of the statement, with a cast for the comparison with a column of the
// type.
func (w *writer) value(v row.Value, t row.Type, input bool) {
	if d := w.q.dialect(); !d.TypedParams {
		if d.WallTimes {
			v = nearestStorable(w.onWallClock(v, t))
		}
		w.args = append(w.args, sqldialect.Arg(w.q.Table.Engine, v))
		if format, isCast := d.TextParams[v.Kind()]; isCast {
			w.text(fmt.Sprintf(format, d.Placeholder(len(w.args))))
		} else {
			w.text(d.ParamMark, strconv.Itoa(len(w.args)))
		}
		return
	}
	w.cast(sqldialect.Arg(w.q.Table.Engine, v), castOf(v, t), input)
}

// castOf returns the type in which a value is compared with a column of type t.
func castOf(v row.Value, t row.Type) string {
	if t.Kind == row.Int && v.Kind() == row.Numeric {
		t = row.Type{Kind: row.Numeric}
	}
	return castName(t)
}

func (w *writer) cast(a any, name string, input bool) {
	if w.many && input {
		w.each, w.casts = append(w.each, a), append(w.casts, name)
		w.text("_p.a", strconv.Itoa(len(w.each)))
		return
	}
	w.args = append(w.args, a)
	w.text(w.q.dialect().ParamMark, strconv.Itoa(len(w.args)))
	if name != "" {
		w.text("::", name)
	}
}

// castName returns the widest type of the kind, so that no value is rounded before it is compared.
func castName(t row.Type) string {
	switch t.Kind {
	case row.Bool:
		return "boolean"
	case row.Int:
		return "bigint"
	case row.Float:
		return "double precision"
	case row.Numeric:
		return "numeric"
	case row.Text:
		if t.Name == "character" {
			return "bpchar"
		}
		return "text"
	case row.UUID:
		return "uuid"
	case row.Timestamp:
		return "timestamp"
	case row.TimestampTZ:
		if t.Zoneless() {
			return "timestamp"
		}
		return "timestamptz"
	case row.Date:
		return "date"
	case row.Bytes:
		return "bytea"
	case row.JSON:
		return "jsonb"
	case row.Array:
		if t.Name == "character[]" { // which means character(1)[]
			return "bpchar[]"
		}
	}
	return t.Name
}

func (w *writer) node(n *node) { w.guardedBy(n.guard, func() { w.unguarded(n) }) }

func (w *writer) unguarded(n *node) {
	if !n.leaf() {
		sep := " AND "
		if n.op == opOr {
			sep = " OR "
		}
		for i, kid := range w.operands(n) {
			if i > 0 {
				w.text(sep)
			} else {
				w.text("(")
			}
			w.node(kid)
		}
		w.text(")")
		return
	}
	w.timedLeaf(n)
}

func (w *writer) leaf(n *node) {
	if n.sub != nil {
		w.quantified(n)
		return
	}
	if n.role != "" {
		w.roleTest(n.role)
		return
	}
	if n.optional && w.watched(n).op == opConst && w.watched(n).known == True {
		w.text("TRUE")
		return
	}
	if n.arg.words && w.inputOf(n.arg).blankSearch(n.arg.param) {
		w.truth(row.BoolValue(n.op == opTrue))
		return
	}
	if n.op == opContains || n.op == opNotContains {
		if n.op == opNotContains {
			w.text("NOT ")
		}
		w.arg(n.arg)
		w.text(" = ANY(")
		w.column(n.col)
		w.text(")")
		return
	}
	if w.exactLeaf(n) {
		return
	}
	if n.col >= 0 {
		if n.op == opFalse {
			w.text("NOT ")
		}
		w.member(n)
	}
	switch n.op {
	case opConst:
		w.truth(n.arg.value)
	case opParam, opNotParam:
		if n.op == opNotParam {
			w.text("NOT ")
		}
		v, _ := w.inputOf(n.arg).resolve(n.arg)
		if w.many {
			w.truth(v)
			return
		}
		w.value(v, row.Type{Kind: row.Bool}, true)
	case opParamNull, opParamGiven:
		var v row.Value
		if raw := string(w.inputOf(n.arg)[n.arg.param]); raw != "null" {
			v = row.TextValue(raw)
		}
		if w.many {
			w.truth(row.BoolValue(v.IsNull() == (n.op == opParamNull)))
			return
		}
		w.value(v, row.Type{Kind: row.Text}, true)
		w.text(map[op]string{opParamNull: " IS NULL", opParamGiven: " IS NOT NULL"}[n.op])
	case opTrue, opFalse:
	case opIsNull:
		w.text(" IS NULL")
	case opNotNull:
		w.text(" IS NOT NULL")
	case opIn, opNotIn:
		w.inList(n)
	case opLike, opNotLike:
		w.like(n)
	default:
		w.text(operators[n.op])
		if n.col2 >= 0 {
			if n.bare {
				w.text("+")
			}
			w.column(n.col2)
			return
		}
		w.arg(n.arg)
		w.andSameSpelling(n)
	}
}

// operators has the standard SQL of the comparisons.
var operators = map[op]string{
	opEq: " = ", opNe: " <> ", opLt: " < ", opLe: " <= ", opGt: " > ", opGe: " >= ",
	opNotDistinct: " IS NOT DISTINCT FROM ", opDistinct: " IS DISTINCT FROM ",
}

// member writes the column of a leaf. If its affinity or collation must not apply but would make a
// difference, member writes an expression instead, which no index serves.
func (w *writer) member(n *node) {
	if n.asKey {
		w.exactColumn(n.col)
		return
	}
	affinity, collation := n.stripped(w.q.terms[n.col].Type)
	if affinity {
		w.text("+")
	}
	w.key(row.OrderKey{Column: n.col, Bytes: n.bytes})
	if collation {
		w.text(w.q.dialect().InBytes)
	}
}

// stripped reports whether the affinity and the collation of the leaf's column must be removed.
func (n *node) stripped(t row.Type) (affinity, collation bool) {
	if !n.bare || n.col2 >= 0 {
		return false, false
	}
	kind := n.arg.typ.Kind
	if n.arg.param == "" {
		kind = n.arg.value.Kind()
	}
	number := kind == row.Int || kind == row.Float || kind == row.Bool
	return t.Affinity.Number() && !number || t.Affinity == row.AffinityText && kind != row.Text, t.Collation != row.C
}

// truth writes a boolean, or NULL.
func (w *writer) truth(v row.Value) {
	w.text(map[bool]string{true: "NULL", false: strings.ToUpper(v.String())}[v.IsNull()])
}

// watched returns the bound form of a leaf that compares with the values of a watch.
func (w *writer) watched(n *node) *bound {
	if w.leaves == nil {
		w.leaves = map[*node]*bound{}
		w.bound.where.collectLeaves(w.q.where, w.leaves)
	}
	return w.leaves[n]
}

func (w *writer) inList(n *node) {
	not := n.op == opNotIn
	var values []row.Value
	given := true
	if n.optional {
		values = w.watched(n).list
		if w.q.dialect().ArrayParams {
			w.text(" = ANY(")
			w.cast(ArrayText(values), castName(n.arg.typ)+"[]", true)
			w.text(")")
			return
		}
	} else if n.byList {
		values, given, _ = w.inputOf(n.arg).list(n.arg)
		if w.q.dialect().ArrayParams {
			w.text(map[bool]string{false: " = ANY(", true: " <> ALL("}[not])
			w.array(n.arg)
			w.text(")")
			return
		}
	}
	w.text(map[bool]string{false: " IN (", true: " NOT IN ("}[not])
	if !given {
		w.text("NULL")
	}
	for i, v := range values {
		if i > 0 {
			w.text(", ")
		}
		w.value(v, n.arg.typ, true)
	}
	for i, a := range n.list {
		if i > 0 {
			w.text(", ")
		}
		w.arg(a)
	}
	w.text(")")
}

var arrayEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// ArrayText writes an array for PostgreSQL.
func ArrayText(values []row.Value) string {
	b := []byte{'{'}
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		if v.IsNull() {
			b = append(b, "NULL"...)
			continue
		}
		b = append(b, '"')
		b = append(b, arrayEscapes.Replace(v.String())...)
		b = append(b, '"')
	}
	return string(append(b, '}'))
}

func (w *writer) like(n *node) {
	if n.op == opNotLike {
		w.text(" NOT")
	}
	folds := w.q.dialect().LikeFoldsCase
	if n.fold && !folds {
		w.text(" ILIKE ")
	} else {
		w.text(" LIKE ")
	}
	w.pattern = w.pattern || n.arg.param != "" || n.col2 >= 0
	if n.col2 >= 0 {
		w.column(n.col2)
	} else {
		w.arg(n.arg)
	}
	if folds && n.escape == "" || !folds && n.escape == `\` {
		return
	}
	w.text(" ESCAPE ", sqltext.Literal(n.escape))
}

// after writes the condition that a row comes after r: its first key is greater, or that is equal
// and the second is greater, and so on. It adds that the first key is not smaller. This follows
// from the rest, but lets an index begin there.
func (w *writer) after(r row.Row) {
	if k := w.q.order[0]; !r[k.Column].IsNull() && !w.nullsAfter(k) {
		w.key(k)
		w.text(map[bool]string{false: " >= ", true: " <= "}[k.Desc])
		w.value(r[k.Column], w.q.Table.Columns[k.Column].Type, false)
		w.text(" AND ")
	}
	w.text("(")
	for i := range w.q.order {
		if i > 0 {
			w.text(" OR ")
		}
		w.text("(")
		for _, k := range w.q.order[:i] {
			w.key(k)
			if v := r[k.Column]; v.IsNull() {
				w.text(" IS NULL")
			} else {
				w.text(" = ")
				w.value(v, w.q.Table.Columns[k.Column].Type, false)
			}
			w.text(" AND ")
		}
		w.beyond(w.q.order[i], r)
		w.text(")")
	}
	w.text(")")
}

// nullsAfter reports whether NULLs may come after a value.
func (w *writer) nullsAfter(k row.OrderKey) bool {
	return !k.NullsFirst && !w.q.Table.Columns[k.Column].NotNull
}

// beyond writes the condition that one key comes after that of r.
func (w *writer) beyond(k row.OrderKey, r row.Row) {
	v := r[k.Column]
	if v.IsNull() {
		if k.NullsFirst {
			w.column(k.Column)
			w.text(" IS NOT NULL")
		} else {
			w.text("FALSE")
		}
		return
	}
	if w.nullsAfter(k) {
		w.text("(")
	}
	w.key(k)
	w.text(map[bool]string{false: " > ", true: " < "}[k.Desc])
	w.value(v, w.q.Table.Columns[k.Column].Type, false)
	if w.nullsAfter(k) {
		w.text(" OR ")
		w.column(k.Column)
		w.text(" IS NULL)")
	}
}

// usualStatement is the number of bytes that most statements stay below.
const usualStatement = 512
