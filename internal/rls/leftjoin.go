package rls

import "slices"

// Rules have no outer join. Where only the existence of rows counts, a LEFT JOIN becomes two cases:
//
//	FROM a LEFT JOIN b ON c WHERE w
//	FROM a WHERE EXISTS (FROM b WHERE c AND w) OR w' AND NOT EXISTS (FROM b WHERE c)
//
// w' is w with NULL for the columns of b, so the condition is read once for each case. The
// translation has each row of a at most once, and none of b. It therefore fails if the rows are
// counted, or if the select list reads b.

// maxLeftJoins bounds those of one SELECT, since each doubles the cases.
const maxLeftJoins = 3

// presence says what the columns of a source are while a text is being read.
type presence uint8

const (
	stored     presence = iota
	nullRow             // a LEFT JOIN has found no row
	outOfReach          // a LEFT JOIN has become a subquery
)

// leftJoin is the right side of a LEFT JOIN.
type leftJoin struct {
	rows selection // all that its policies allow
	at   int       // its place in the innermost scope
	on   int       // the position of its condition
}

// leftJoin reads what follows LEFT JOIN. The condition is translated later.
func (p *parser) leftJoin(s *selection) {
	if len(s.leftJoins) == maxLeftJoins {
		fail("more than %d outer joins are not supported", maxLeftJoins)
	}
	j := leftJoin{rows: selection{where: truth(true)}, at: len(p.scopes[len(p.scopes)-1])}
	j.rows.from = p.source(&j.rows)
	p.expect("on")
	j.on = p.at
	p.expression()
	s.leftJoins = append(s.leftJoins, j)
}

// whereClause reads WHERE, if there is one, and returns its condition with those of some joins.
func (p *parser) whereClause(joins []leftJoin) value {
	if len(joins) == 0 && p.accept("where") {
		return p.expression().asFilter()
	}
	if len(joins) == 0 {
		return truth(true)
	}
	defer p.enter()()
	j, start, innermost := joins[0], p.at, len(p.scopes)-1
	scope := p.scopes[innermost]
	p.scopes[innermost] = slices.Clip(scope[:j.at+1]) // Later tables are not in the scope of ON.
	p.at = j.on
	scope[j.at].presence = stored
	partners := j.rows
	partners.where = and(partners.where, p.expression().asFilter())
	p.scopes[innermost] = scope

	p.at = start
	joined := p.whereClause(joins[1:])

	p.at = start
	scope[j.at].presence = nullRow
	alone := p.whereClause(joins[1:])
	scope[j.at].presence = outOfReach
	return eitherCase(partners, joined, alone)
}

// eitherCase returns the condition that a row passes joined with one of its partners, or passes
// alone and has none. The terms that both have do not read the partners. They stay outside of the
// subqueries, where they can route changes.
func eitherCase(partners selection, joined, alone value) value {
	common := truth(true)
	rests := []value{truth(true), truth(true)}
	for i, sides := range [][2]value{{joined, alone}, {alone, joined}} {
		for _, term := range sides[0].termsOf("AND") {
			if slices.ContainsFunc(sides[1].termsOf("AND"), func(other value) bool { return other.sql == term.sql }) {
				common = and(common, term.asFilter())
			} else {
				rests[i] = and(rests[i], term.asFilter())
			}
		}
	}
	passing := partners
	passing.where = and(partners.where, rests[0])
	var cases value
	switch {
	case rests[0].sql == "TRUE" && rests[1].sql == "TRUE": // The join decides nothing.
		cases = truth(true)
	case rests[1].sql == Closed:
		cases = passing.exists()
	default:
		cases = or(passing.exists(), and(rests[1], not(partners.exists())))
	}
	v := and(common, cases)
	// A term that was dropped as a constant may have been inexact.
	return value{sql: v.sql, joins: v.joins, terms: v.terms, precision: max(v.precision, joined.precision, alone.precision)}
}
