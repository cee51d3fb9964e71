package query

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/like"
)

// Truth is a value of three-valued logic. AND is the minimum and OR the maximum.
type Truth int8

// The values. A row matches only if its predicate is True.
const (
	False Truth = iota
	Unknown
	True
)

func (t Truth) String() string { return [...]string{"false", "unknown", "true"}[t] }

func truth(b bool) Truth {
	if b {
		return True
	}
	return False
}

// Bound is a query with its parameters. It is immutable, and may be used concurrently.
type Bound struct {
	Query *Query
	Input Input
	// WriteTime is $now in the statements of a write. Nil means the present time.
	WriteTime *time.Time
	// Stamps are the values that the write stores for $now, by the position of their column. Such a
	// value counts as $now, however coarse it is. Set them only to judge the row after the write.
	Stamps map[int]row.Value

	where   *bound
	guarded bool // see [Bound.Guarded]
}

// bound is a node with its values.
type bound struct {
	boundTest
	list []row.Value // sorted, without NULL
	kids []*bound
	sub  *boundSubquery
}

// boundTest is the part of a [bound] that == compares.
type boundTest struct {
	op      op
	exact   bool
	bare    bool // as in node
	collate row.Collation
	folding row.Folding // as in node
	null    bool        // the list has a NULL
	known   Truth       // of opConst
	boolean bool        // the column holds Bool values
	col     int
	col2    int
	value   row.Value
	like    *likeTest
	clock   *clockTest
}

// likeTest has what only a LIKE needs, so that a [bound] stays within 128 bytes.
type likeTest struct {
	*like.Pattern
	caseless *like.Pattern // of a collated LIKE: the same pattern, but in any case
	// byLocale marks a contains of ASCII text that is inexact only because a locale folds the case.
	byLocale bool
}

// Bind gives a query its parameters. If the predicate cannot use the input, the error wraps
// [ErrInput].
func (q *Query) Bind(in Input) (*Bound, error) {
	b := &Bound{Query: q, Input: in}
	values, err := in.values()
	if err != nil {
		return nil, err
	}
	b.where, err = values.bind(q.where)
	if err != nil {
		return nil, err
	}
	if err := values.checkTerms(q.terms); err != nil {
		return nil, err
	}
	if from := q.sources[0].derived; from != nil && q.Definition.Derived() {
		if err := values.checkTerms(from.owner.terms); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (in values) bind(n *node) (b *bound, err error) {
	b = &bound{boundTest: boundTest{op: n.op, exact: n.exact, bare: n.bare, collate: n.collate, col: n.col, col2: n.col2, clock: n.clock}}
	b.kids = slices.Grow(b.kids, len(n.kids))
	for _, kid := range n.kids {
		k, err := in.bind(kid)
		if err != nil {
			return nil, err
		}
		b.kids = append(b.kids, k)
	}
	if !n.leaf() {
		return b, nil
	}
	b.boolean = !n.dynamic && !(n.nonzero && n.op == opTrue)
	b.folding = n.folding
	switch n.op {
	case opExists, opNotExists:
		b.sub, err = in.bindSubquery(n.sub)
		return b, err
	case opIn, opNotIn:
		return b, in.bindList(n, b)
	case opParamNull, opParamGiven:
		null := string(in[n.arg.param]) == "null"
		b.op, b.known = opConst, truth(null == (n.op == opParamNull))
		return b, nil
	}
	if n.col2 < 0 {
		b.value, err = in.resolve(n.arg)
		if err != nil {
			return nil, err
		}
	}
	if at, isInstant := n.timeInput.instantOf(b.value); isInstant {
		b.op = opInstant
		b.clock = &clockTest{clock: n.timeInput.clock, op: n.op, collate: n.collate, fixed: &at}
		if n.timeInput.holdsOthers {
			b.clock.given = b.value
		}
		return b, nil
	}
	null := b.value.IsNull() && n.col2 < 0
	if n.arg.words && null {
		b.op, b.known = opConst, truth(n.op == opTrue)
		return b, nil
	}
	switch n.op {
	case opConst, opParam, opNotParam:
		b.op, b.known = opConst, Unknown
		if !null {
			b.known = truth(b.value.Bool() != (n.op == opNotParam))
		}
	case opEq, opNe, opLt, opLe, opGt, opGe:
		if null {
			b.op, b.known = opConst, Unknown
		}
	case opNotDistinct, opDistinct:
		if null {
			b.op = opIsNull
			if n.op == opDistinct {
				b.op = opNotNull
			}
		}
	case opLike, opNotLike:
		if null {
			if !n.dynamic {
				b.op, b.known = opConst, Unknown
			}
			break
		}
		b.like = &likeTest{}
		b.like.Pattern, err = like.Compile(b.value.Text(), n.escape, n.fold)
		if err != nil {
			return nil, fmt.Errorf("%w: parameter %s: %w", ErrInput, n.arg.param, err)
		}
		b.like.Cut = n.dynamic
		b.like.byLocale = n.byLocale && n.arg.substring && row.FoldsCase.Knows(b.value.Text())
		if n.folding != row.FoldsNothing {
			b.like.caseless, err = like.Compile(b.value.Text(), n.escape, true)
		}
	}
	return b, err
}

func (in values) bindList(n *node, b *bound) error {
	if n.optional { // [Sets.Bind] has the values.
		b.op, b.known = opConst, True
		return nil
	}
	var values []row.Value
	if n.byList {
		list, given, err := in.list(n.arg)
		if err != nil {
			return err
		}
		if !given {
			b.op, b.known = opConst, Unknown
			return nil
		}
		values = list
	} else {
		for _, a := range n.list {
			v, err := in.resolve(a)
			if err != nil {
				return err
			}
			values = append(values, v)
		}
	}
	b.setList(values)
	return nil
}

// setList gives an IN or NOT IN its values.
func (b *bound) setList(values []row.Value) {
	b.list = slices.Grow(b.list, len(values))
	for _, v := range values {
		if v.IsNull() {
			b.null = true
		} else {
			b.list = append(b.list, v)
		}
	}
	compare := func(x, y row.Value) int { return row.Compare(x, y, b.collate) }
	slices.SortFunc(b.list, compare)
	b.list = slices.CompactFunc(b.list, func(x, y row.Value) bool { return compare(x, y) == 0 })
	b.list = slices.Clone(b.list) // without spare capacity, as results keep it
	if len(values) == 0 {         // an empty list decides for every row, even for NULL
		b.op, b.known = opConst, truth(b.op == opNotIn)
	}
}

// Match evaluates the predicate for a row. All columns in [Query.Filter] must be known. If the
// predicate makes the query Rerun, conditions that cannot be decided count as true: True then means
// that the row may match, and any other result that it does not. So do collated tests: see
// [Bound.Decides]. Match allocates nothing.
func (b *Bound) Match(r row.Row) Truth { return b.where.eval(r) }

func (b *bound) eval(r row.Row) Truth {
	switch b.op {
	case opAnd:
		out := True
		for _, k := range b.kids {
			out = min(out, k.eval(r))
			if out == False {
				break
			}
		}
		return out
	case opOr:
		out := False
		for _, k := range b.kids {
			out = max(out, k.eval(r))
			if out == True {
				break
			}
		}
		return out
	case opConst:
		return b.known
	}
	if !b.exact && b.folding == row.FoldsNothing {
		return truth(b.like == nil || !b.like.byLocale || b.containsInASCII(r[b.col]) != False)
	}
	if !b.exact && b.isUndecided(r) {
		return True
	}
	v := &r[b.col]
	if b.clock != nil {
		return b.clock.holds(*v, time.Now())
	}
	if v.IsNull() {
		return b.evalNull(r)
	}
	switch b.op {
	case opIsNull:
		return False
	case opNotNull:
		return True
	case opTrue:
		return truth(truthy(*v))
	case opFalse:
		return truth(!truthy(*v))
	case opIn, opNotIn:
		return b.evalList(*v)
	case opLike, opNotLike:
		if b.like == nil && v.Kind() != row.Bytes {
			return Unknown
		}
		// A blob in a text column of SQLite matches no pattern, NULL included.
		return truth((v.Kind() == row.Text && b.like.Match(v.Text())) == (b.op == opLike))
	}
	other := &b.value
	if b.col2 >= 0 {
		other = &r[b.col2]
		if other.IsNull() {
			switch b.op {
			case opDistinct:
				return True
			case opNotDistinct:
				return False
			}
			return Unknown
		}
	}
	if *v == *other {
		return truth(b.op == opEq || b.op == opLe || b.op == opGe || b.op == opNotDistinct)
	}
	return truth(b.op.holdsAt(row.Compare(*v, *other, b.collate)))
}

// containsInASCII decides a leaf with byLocale for a value. Unknown means that only the database
// can tell. Every locale folds ASCII letters alike, except that Turkish keeps I apart from i.
func (b *bound) containsInASCII(v row.Value) Truth {
	switch {
	case v.IsNull():
		return False
	case v.Kind() != row.Text || !isASCII(v.Text()):
		return Unknown
	case !b.like.Match(v.Text()):
		return truth(b.op == opNotLike)
	case strings.Contains(v.Text(), "I") || strings.Contains(b.value.Text(), "I"):
		return Unknown
	}
	return truth(b.op == opLike)
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
}

// evalNull evaluates a leaf whose column is NULL.
func (b *bound) evalNull(r row.Row) Truth {
	switch b.op {
	case opIsNull:
		return True
	case opNotNull:
		return False
	case opDistinct:
		return truth(b.col2 < 0 || !r[b.col2].IsNull())
	case opNotDistinct:
		return truth(b.col2 >= 0 && r[b.col2].IsNull())
	}
	return Unknown
}

func (b *bound) evalList(v row.Value) Truth {
	found := false
	if len(b.list) <= 8 {
		for i := range b.list {
			if row.Compare(v, b.list[i], b.collate) == 0 {
				found = true
				break
			}
		}
	} else {
		lo, hi := 0, len(b.list)
		for lo < hi && !found {
			mid := (lo + hi) / 2
			switch c := row.Compare(v, b.list[mid], b.collate); {
			case c == 0:
				found = true
			case c < 0:
				hi = mid
			default:
				lo = mid + 1
			}
		}
	}
	switch {
	case found:
		return truth(b.op == opIn)
	case b.null:
		return Unknown
	}
	return truth(b.op == opNotIn)
}

// truthy reports whether SQLite takes a value for true: a number that is not zero, or a text or
// blob that begins with such a number.
func truthy(v row.Value) bool {
	switch v.Kind() {
	case row.Bool:
		return v.Bool()
	case row.Int:
		return v.Int() != 0
	case row.Float:
		return v.Float() != 0
	}
	s := strings.TrimLeft(v.Text(), " \t\n\v\f\r")
	sign := len(s) > 0 && (s[0] == '-' || s[0] == '+')
	f, _ := strconv.ParseFloat(s[bit(sign):sqltext.NumberEnd(s, bit(sign))], 64)
	return f != 0
}
