// Package syntax parses Tidewire's language of conditions and orders, which is the same for both
// databases. The query compiler, the linter, doctor and the planner of row security read its tree,
// so a rule means the same to all of them.
//
// The tree has no types, and its names are not looked up. Each position is the offset of a byte,
// From 0. A text has at most [MaxText] bytes, 64 levels and 1,024 comparisons and values.
package syntax

import "github.com/tidewire/tidewire/internal/db/sqltext"

// Expr is a condition: a [Logical] or a [Test]. Parentheses leave no node.
type Expr any

// Logical joins conditions, or negates one.
type Logical struct {
	Op   string // and, or, not
	Args []Expr
	// Truth marks the AND that stands for x IS TRUE or x IS FALSE. Its first argument is
	// x IS NOT NULL, and its second tests x.
	Truth bool
	// Parenthesized means that the text has parentheses around it.
	Parenthesized bool
}

// Test is "Left Op Args", or Left alone if Op is empty.
type Test struct {
	Left    Operand
	Op      string // = <> < <= > >= between in any set exists like ilike null distinct
	Not     bool
	Args    []Operand
	List    bool // Args is a single parameter, which is a list
	Escape  *string
	Set     string       // of IN SET
	Selects []*Selection // of in and exists
	Pos     int
}

// Operand is a column, a parameter, a literal or a computed value.
type Operand struct {
	Kind OperandKind
	Text string // column, parameter or the text of a literal
	Type string // of a typed literal, in lower case
	Bare bool   // a column without quotes
	Pos  int

	Table string // that qualifies a column
	Call  *Call
	Shift *Interval // of $now

	// The parser leaves these zero. The compiler sets them in its copy of an operand once it has
	// looked the operand up, and Term is then the number that it has given to a column.
	Resolved bool
	Term     int
}

// OperandKind classifies an [Operand].
type OperandKind uint8

// The kinds of operands. IsColumn includes computed values. Only the compiler sets IsClock and
// IsArray.
const (
	IsColumn OperandKind = iota
	IsParam
	IsNumber
	IsString
	IsTyped
	IsTrue
	IsFalse
	IsNull
	IsClock
	IsArray
)

// Call is the syntax of a computed operand: a function, an operator, a cast or a scalar subquery.
type Call struct {
	Name   string // a function in lower case, an operator, "array" or "select"
	Args   []Operand
	Type   string // of a cast
	Scalar *Selection
}

// Computed returns an operand that comparisons treat as a column.
func Computed(pos int, c Call) Operand {
	return Operand{Kind: IsColumn, Text: c.Name, Pos: pos, Call: &c}
}

// Calls reports whether the operand is computed by the given function or operator.
func (o Operand) Calls(name string) bool { return o.Call != nil && o.Call.Name == name }

// Selection is the syntax of one SELECT.
type Selection struct {
	Result    *Operand // nil for * and count(*)
	Aggregate string   // count, min or max
	From      []FromItem
	Where     Expr // nil if there is none
	ByKey     bool // selects the primary key: IN VISIBLE entity
	Pos       int
	// OfJunction is set by the compiler on the subquery that it has written for a through.
	OfJunction bool
}

// FromItem is a table or an entity in FROM.
type FromItem struct {
	Schema, Name, Alias sqltext.Token
	Visible             bool // it names an entity
	Writable            bool // IN WRITABLE: the entity's rules for updates apply as well
	On                  Expr
	// Inherited means that a join implies the entity's rule. No text says so: the compiler sets it.
	Inherited bool
}

// OrderItem is one item of an order.
type OrderItem struct {
	Column Operand
	Desc   bool
	Nulls  string // first, last or empty
	Bytes  bool
	Pos    int
}
