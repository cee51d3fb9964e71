package rls

import (
	"fmt"
	"slices"
	"strings"
)

// reflexiveTypes are types of which each value equals itself.
var reflexiveTypes = slices.Concat(numericTypes, strings.Fields("text uuid boolean date timestamp timestamptz"))

// compareValues is [compare] for the operands of a comparison in the text.
//
// A column that is compared with itself is nearly always a mistake: in a subquery, m.team = team
// means m.team = m.team. PostgreSQL serves the policy as it is, and so does the translation, with a
// warning. Rules that are copied for people to keep do not take over such a mistake.
func (p *parser) compareValues(a value, operator string, b value) value {
	same := a.kind == isColumn && a.qualified != "" && a.qualified == b.qualified && a.sql == b.sql
	if !same || mirrored[operator] == "" {
		return compare(a, operator, b)
	}
	holds := slices.Contains([]string{"=", "<=", ">="}, operator)
	warning := fmt.Sprintf("%s is compared with itself, which holds for every value but NULL", a.qualified)
	if !holds {
		warning = fmt.Sprintf("%s is compared with itself, which never holds", a.qualified)
	}
	if p.function != nil {
		warning = "in " + p.function.Name + "(): " + warning
	}
	if !p.Token || !a.enum && !slices.Contains(reflexiveTypes, a.typ) {
		return compare(a, operator, b)
	}
	p.warnings = union(p.warnings, []string{warning})
	v := fromOutcomes(func(o outcome) value {
		switch ifKnown := o.hasTrue() == holds; {
		case ifKnown == o.hasNull():
			return truth(ifKnown)
		case ifKnown:
			return negation(isNull(a))
		}
		return isNull(a)
	})
	v.falseForNull = true
	return v
}
