package query

import (
	"github.com/tidewire/tidewire/internal/db/row"
)

type op uint8

const (
	opAnd op = iota
	opOr
	opConst       // arg
	opParam       // a boolean parameter
	opNotParam    // its negation
	opParamNull   // a parameter is NULL
	opParamGiven  // a parameter is not NULL
	opTrue        // a boolean column
	opFalse       // its negation
	opEq          // col compared with arg or col2
	opNe          //
	opLt          //
	opLe          //
	opGt          //
	opGe          //
	opNotDistinct //
	opDistinct    //
	opIn          // col with list, or with arg, a parameter that is a list
	opNotIn       //
	opIsNull      //
	opNotNull     //
	opLike        // col with arg
	opNotLike     //
	opContains    // col, an array, with arg
	opNotContains //
	opExists      // sub: EXISTS, or IN if it has a link
	opNotExists   //
	opInstant     // only in a bound: col compared with an instant
)

var opNames = [...]string{
	"and", "or", "const", "param", "not param", "param is null", "param is not null", "true", "false", "=", "<>", "<", "<=", ">", ">=", "is not distinct", "is distinct", "in", "not in",
	"is null", "is not null", "like", "not like", "contains", "not contains", "set", "not set", "instant",
}

// negated returns the operation that is true where o is false, and unknown where o is unknown.
func (o op) negated() op {
	switch o {
	case opLt:
		return opGe
	case opGe:
		return opLt
	case opGt:
		return opLe
	case opLe:
		return opGt
	}
	for _, pair := range [][2]op{
		{opAnd, opOr},
		{opParam, opNotParam},
		{opParamNull, opParamGiven},
		{opTrue, opFalse},
		{opEq, opNe},
		{opNotDistinct, opDistinct},
		{opIn, opNotIn},
		{opIsNull, opNotNull},
		{opLike, opNotLike},
		{opContains, opNotContains},
	} {
		switch o {
		case pair[0]:
			return pair[1]
		case pair[1]:
			return pair[0]
		}
	}
	return o
}

// holdsAt reports whether a comparison holds for two values whose [cmp.Compare] is order.
func (o op) holdsAt(order int) bool {
	switch o {
	case opEq, opNotDistinct:
		return order == 0
	case opNe, opDistinct:
		return order != 0
	case opLt:
		return order < 0
	case opLe:
		return order <= 0
	case opGt:
		return order > 0
	}
	return order >= 0
}

// flipped returns the operation for exchanged sides.
func (o op) flipped() op {
	switch o {
	case opLt:
		return opGt
	case opGt:
		return opLt
	case opLe:
		return opGe
	case opGe:
		return opLe
	}
	return o
}

// node is a predicate in negation normal form: AND, OR and leaves.
type node struct {
	op       op
	kids     []*node
	col      int
	col2     int // -1 when the other side is not a column
	arg      arg
	list     []arg  // of IN
	byList   bool   // arg is a parameter that is a list
	escape   string // of LIKE; empty means none
	fold     bool   // LIKE ignores case
	byLocale bool   // it does so for a stored column, by a locale that only the database knows
	exact    bool   // the leaf can be matched here
	dynamic  bool   // the database has dynamic types
	bare     bool   // SQLite: the column is on the right side of an IN, where affinity and collation do not apply
	collate  row.Collation
	sub      *subquery
	search   *PredicateSearch
	guard    *node // in a guarded statement, the node is evaluated only where this holds
	optional bool  // the list has the values of a watch, and allows every row if they are unknown
	bytes    bool  // text is compared by its bytes, as in [row.OrderKey]
	asKey    bool  // the equality is exact whatever the collation: see [compiler.joinsLoosely]
	ofInput  bool  // in an admission, this IS NOT NULL stands for the comparison with an input
	collated bool  // text is compared by its collation: see [compiler.collate]
	reading  reading
	folding  row.Folding // of a collated leaf that memory decides for most rows
	role     string      // of a constant: in a statement it holds only under this role
	// clock is set if col2 is the clock and [Sets] can decide the leaf. Such a leaf is exact only
	// in a watch, so that elsewhere a row is routed to a result whatever the time is.
	clock *clockTest
	// timeInput is set if arg may be an instant.
	timeInput *timeInput
	// nonzero means that the boolean column holds numbers, so that several values are true.
	nonzero bool
}

// arg is a constant or a parameter, to be compared with a column of the type.
type arg struct {
	param     string
	value     row.Value
	typ       row.Type
	substring bool // the parameter becomes a pattern that finds it anywhere
	words     bool // the parameter becomes a search for its words, and NULL if it has none
	isDay     bool // an instant at midnight becomes its date
	parted    bool // of words: joiners separate them
}

// leaf reports whether the node has no children.
func (n *node) leaf() bool { return n.op > opOr }

func conjunction(parts []*node) *node {
	switch len(parts) {
	case 0:
		return &node{op: opConst, arg: arg{value: row.BoolValue(true)}, exact: true, col: -1, col2: -1}
	case 1:
		return parts[0]
	}
	return &node{op: opAnd, kids: parts}
}
