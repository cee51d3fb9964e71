package rlsplan

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// Many policies raise an error on purpose for an unknown user or a missing claim, and so for the
// made-up actor of a trial. A RAISE therefore closes a table only if nobody can avoid it.

var (
	// branchWords let an expression skip a call, or hold without its result.
	branchWords = strings.Fields("or case coalesce not is from where false")
	// controlWords let a function skip a statement.
	controlWords = strings.Fields("if case loop return exit")
	noticeLevels = strings.Fields("debug log info notice warning")
)

// lexSQL returns the tokens of some SQL as far as they can be read. A [reach] reports the error.
func lexSQL(sql string) sqltext.Tokens { return sqltext.Significant(sql, sqltext.PostgreSQL) }

// unavoidableRaiser names a function that always raises an error, and without whose call a policy
// cannot admit a row. It returns "" if it knows of none.
func unavoidableRaiser(db *survey.Database, policy string) string {
	s := lexSQL(policy)
	if s.Mentions(branchWords...) {
		return ""
	}
	for i := range s {
		if !s.At(i-1).Is(".") || !s.At(i+1).Is("(") { // policies name the schema of all but built-in functions
			continue
		}
		overloads, raising := 0, 0
		for _, f := range db.Functions {
			if f.Schema != nameAt(s, i-2) || f.Name != nameAt(s, i) {
				continue
			}
			overloads++
			if f.Language == "plpgsql" && alwaysRaises(f.Body) {
				raising++
			}
		}
		if raising > 0 && raising == overloads {
			return nameAt(s, i-2) + "." + nameAt(s, i)
		}
	}
	return ""
}

// alwaysRaises reports whether a body raises an error before any branch, and has no handler.
func alwaysRaises(body string) bool {
	s := lexSQL(body)
	for i, t := range s {
		if t.Is("exception") && s.At(i+1).Is("when") {
			return false
		}
	}
	for i, t := range s {
		if t.IsAny(controlWords...) {
			return false
		}
		startsStatement := s.At(i-1).Is(";") || s.At(i-1).Is("begin")
		if t.Is("raise") && startsStatement && !s.At(i+1).IsAny(noticeLevels...) {
			return true
		}
	}
	return false
}

// isConstant reports whether a policy has the same outcome for all rows and actors, at any time.
func isConstant(db *survey.Database, t *survey.Table, policy string) bool {
	r := newReach(db)
	r.follow(policy, scope{})
	for column := range t.Columns {
		if r.words[column] {
			return false
		}
	}
	return len(r.tables)+len(r.settings) == 0 && r.clock+r.dynamic+r.user == "" && !passesRow(policy)
}
