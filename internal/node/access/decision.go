package access

import "github.com/tidewire/tidewire/internal/base/rejection"

// Decision wraps a guard's error with the rule and the values behind it. Traces show them to
// operators; clients and logs never get them.
type Decision struct {
	Err      error
	Rule     string
	Operands []Operand
}

func (d *Decision) Error() string { return d.Err.Error() }
func (d *Decision) Unwrap() error { return d.Err }

// Operand is a variable that a rule reads. It has a Name, such as actor.claims.org, and either a
// Value, as JSON that may be truncated, or Missing set.
type Operand = rejection.Operand
