package analysis

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// commonTable is a name that WITH defines.
type commonTable struct {
	name     string
	previous *commonTable // the next one that is visible, of this WITH or of an outer one
	// body is set if the table has one use, where it is analyzed as a subquery. Any other common
	// table gets no facts from its uses, and gives them none.
	body sqltext.Tokens
}

// latestCommon returns the first of the common tables that a scope sees, or nil.
func (s *scope) latestCommon() *commonTable {
	for ; s != nil; s = s.outer {
		if s.common != nil {
			return s.common
		}
	}
	return nil
}

func (a *analyzer) findCommon(s *scope, name string) *commonTable {
	for c := s.latestCommon(); c != nil && !a.isSpent(); c = c.previous {
		a.spend(1)
		if a.isSameName(c.name, name) {
			return c
		}
	}
	return nil
}

// commonTables adds the names after WITH to a scope, and returns the query that follows them.
func (a *analyzer) commonTables(ts sqltext.Tokens, into *scope) sqltext.Tokens {
	isRecursive := ts.Has(0, "recursive")
	ts = ts.Skip("recursive")
	// A body is analyzed without the outer names, although it may take their whole rows.
	a.takesAll = a.takesAll || into.outer != nil
	for {
		head, rest := ts.Cut("as")
		rest = rest.Skip("not", "materialized")
		if len(head) == 0 || len(rest) == 0 || !isSubquery(rest[:1]) {
			a.giveUp()
			return nil
		}
		c := &commonTable{name: head[0].Text, previous: into.latestCommon()}
		into.common = c
		switch body := rest[0].Inner(); {
		case isRecursive:
			a.query(body, &scope{common: c}, nil)
		case len(head) == 1 && a.mentions[strings.ToLower(c.name)] == 2: // One of the two defines it.
			c.body = body
		default:
			a.query(body, &scope{common: c.previous}, nil)
		}
		if !rest.Has(1, ",") {
			return rest[1:]
		}
		ts = rest[2:]
	}
}

// countMentions counts the names that may stand for a common table.
func (a *analyzer) countMentions(ts sqltext.Tokens) {
	for i, t := range ts {
		if t.IsName() && !ts.Has(i-1, ".", "as") && !ts.Has(i+1, ".") {
			a.mentions[strings.ToLower(t.Text)]++
		}
		a.countMentions(t.Inner())
	}
}
