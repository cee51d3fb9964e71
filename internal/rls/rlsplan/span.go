package rlsplan

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file recognizes what surrounds an expression in a text. Each method gives the negative
// answer for a form that it does not know.

// span is the positions of the first and the last token of an expression.
type span struct{ from, to int }

var (
	textTypes = strings.Fields("text json jsonb")
	// beforeGroup are the words after which a parenthesis begins no call and no list.
	beforeGroup = strings.Fields("select return and or not when then else where if elsif on")
)

// closing returns the position of the parenthesis that closes the one at a position.
func (s text) closing(open int) int {
	depth := 0
	for i := open; i < len(s); i++ {
		if s[i].Is("(") {
			depth++
		} else if s[i].Is(")") {
			depth--
		}
		if depth == 0 {
			return i
		}
	}
	return len(s)
}

// opening returns the position of the innermost parenthesis that is open at a position, or -1.
func (s text) opening(at int) int {
	depth := 1
	for i := at - 1; i >= 0; i-- {
		if s.at(i).Is(")") {
			depth++
		} else if s.at(i).Is("(") {
			depth--
		}
		if depth == 0 {
			return i
		}
	}
	return -1
}

// afterCasts returns the position of the last token of the casts to text or JSON after a position.
func (s text) afterCasts(i int) int {
	for s.at(i+1).Is("::") && isAny(s.at(i+2), textTypes) {
		i += 2
	}
	return i
}

// afterAlias returns the position after a value of a select list and its name.
func (s text) afterAlias(e span) int {
	if s.at(e.to + 1).Is("as") {
		return e.to + 3
	}
	return e.to + 1
}

// widen returns the largest expression that passes on the value of another.
func (s text) widen(e span) span {
	for {
		e.to = s.afterCasts(e.to)
		if end := s.afterAlias(e); s.at(e.from-1).Is("select") && s.at(e.from-2).Is("(") && s.at(end).Is(")") {
			e = span{e.from - 1, end - 1}
		}
		before, after := s.at(e.from-1), s.at(e.to+1)
		if !before.Is("(") && !before.Is(",") || !after.Is(")") && !after.Is(",") {
			return e
		}
		open := s.opening(e.from)
		if open < 0 {
			return e
		}
		end, caller := s.closing(open), s.name(open-1)
		isEmpty := s.at(e.to+2).Kind == sqltext.String && s.at(e.to+2).Text == ""
		switch {
		case caller == "coalesce", caller == "nullif" && isEmpty:
			e = span{open - 1, end}
		case before.Is("(") && after.Is(")") && (caller == "" || slices.Contains(beforeGroup, caller)):
			e = span{open, end}
		default:
			return e
		}
	}
}

// isReturned reports whether an expression is the whole of a RETURN, or of the last SELECT.
func (s text) isReturned(e span) bool {
	if s.at(e.from - 1).Is("return") {
		return e.to+1 >= len(s) || s.at(e.to+1).Is(";")
	}
	end := s.afterAlias(e)
	isFirst := e.from == 1 || s.at(e.from-2).Is("atomic")
	return s.at(e.from-1).Is("select") && isFirst && (end >= len(s) || s.at(end).Is(";"))
}

// memberAfter returns the constant name of the member that is taken from an expression, and the
// position at which that ends.
func (s text) memberAfter(e span) (name string, end int) {
	operator, key := s.at(e.to+1), s.at(e.to+2)
	switch {
	case key.Kind != sqltext.String:
	case operator.Is("->"), operator.Is("->>"), operator.Is("?"):
		return key.Text, s.afterCasts(e.to + 2)
	case operator.Is("#>"), operator.Is("#>>"):
		path := strings.FieldsFunc(key.Text, func(r rune) bool { return strings.ContainsRune("{,} ", r) })
		if len(path) > 0 && !strings.ContainsAny(key.Text, `"\`) {
			return path[0], e.to + 2
		}
	}
	return "", 0
}

// isComparedWithAll reports whether an expression is tested for equality with one string or with a
// list of them, all of which are accepted.
func (s text) isComparedWithAll(e span, accepts func(string) bool) bool {
	isEquality := func(i int) bool { return s.at(i).Is("=") || s.at(i).Is("<>") || s.at(i).Is("!=") }
	isAccepted := func(i int) bool { return s.at(i).Kind == sqltext.String && accepts(s.at(i).Text) }
	open := 0
	switch next := e.to + 1; {
	case isEquality(next) && isAccepted(next+1):
		return !s.at(s.afterCasts(next+1) + 1).Is("||")
	case isEquality(e.from-1) && s.at(e.from-3).Is("::"):
		return isAccepted(e.from - 4)
	case isEquality(e.from - 1):
		return isAccepted(e.from - 2)
	case s.at(next).Is("in"):
		open = next + 1
	case s.at(next).Is("not") && s.at(next+1).Is("in"), isEquality(next) && (s.at(next+1).Is("any") || s.at(next+1).Is("all")):
		open = next + 2
	default:
		return false
	}
	for i, end := open+1, s.closing(open); i < end; i++ {
		if !isAccepted(i) && !isAny(s[i], []string{"array", "[", "]", ",", "::", "text"}) {
			return false
		}
	}
	return true
}

// assignedTo returns the PL/pgSQL variable that gets the value of an expression, or "".
func (s text) assignedTo(e span) string {
	if s.at(e.from-1).Is("select") && s.at(e.to+1).Is("into") && s.at(e.to+3).Is(";") {
		return s.name(e.to + 2)
	}
	if !s.at(e.to+1).Is(";") || !s.at(e.from-1).Is("=") || !s.at(e.from-2).Is(":") {
		return ""
	}
	target := e.from - 3
	if isAny(s.at(target), textTypes) { // it is a declaration
		target--
	}
	if !isAny(s.at(target-1), []string{";", "declare", "begin", "then", "else", "loop"}) {
		return ""
	}
	return s.name(target)
}

// isAssigned reports whether the variable at a position is declared or set there, and not read.
func (s text) isAssigned(i int) bool {
	return s.at(i+1).Is(":") || isAny(s.at(i-1), []string{";", "declare", "begin", "into"})
}

// settingName returns the constant argument of current_setting at a position in lower case, or "".
func (s text) settingName(argument int) string {
	end := s.at(s.afterCasts(argument) + 1)
	if s.at(argument).Kind != sqltext.String || !end.Is(")") && !end.Is(",") {
		return ""
	}
	return strings.ToLower(s.at(argument).Text)
}
