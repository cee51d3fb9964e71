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

// afterCasts returns the position of the last token of the casts to text or JSON after a position.
func afterCasts(s sqltext.Tokens, i int) int {
	for s.At(i+1).Is("::") && s.At(i+2).IsAny(textTypes...) {
		i += 2
	}
	return i
}

// afterAlias returns the position after a value of a select list and its name.
func afterAlias(s sqltext.Tokens, e span) int {
	if s.At(e.to + 1).Is("as") {
		return e.to + 3
	}
	return e.to + 1
}

// widen returns the largest expression that passes on the value of another.
func widen(s sqltext.Tokens, e span) span {
	for {
		e.to = afterCasts(s, e.to)
		if end := afterAlias(s, e); s.At(e.from-1).Is("select") && s.At(e.from-2).Is("(") && s.At(end).Is(")") {
			e = span{e.from - 1, end - 1}
		}
		before, after := s.At(e.from-1), s.At(e.to+1)
		if !before.Is("(") && !before.Is(",") || !after.Is(")") && !after.Is(",") {
			return e
		}
		open := s.Opening(e.from)
		if open < 0 {
			return e
		}
		end, caller := s.Closing(open), nameAt(s, open-1)
		isEmpty := s.At(e.to+2).Kind == sqltext.String && s.At(e.to+2).Text == ""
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
func isReturned(s sqltext.Tokens, e span) bool {
	if s.At(e.from - 1).Is("return") {
		return e.to+1 >= len(s) || s.At(e.to+1).Is(";")
	}
	end := afterAlias(s, e)
	isFirst := e.from == 1 || s.At(e.from-2).Is("atomic")
	return s.At(e.from-1).Is("select") && isFirst && (end >= len(s) || s.At(end).Is(";"))
}

// memberAfter returns the constant name of the member that is taken from an expression, and the
// position at which that ends.
func memberAfter(s sqltext.Tokens, e span) (name string, end int) {
	operator, key := s.At(e.to+1), s.At(e.to+2)
	switch {
	case key.Kind != sqltext.String:
	case operator.Is("->"), operator.Is("->>"), operator.Is("?"):
		return key.Text, afterCasts(s, e.to+2)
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
func isComparedWithAll(s sqltext.Tokens, e span, accepts func(string) bool) bool {
	isEquality := func(i int) bool { return s.At(i).Is("=") || s.At(i).Is("<>") || s.At(i).Is("!=") }
	isAccepted := func(i int) bool { return s.At(i).Kind == sqltext.String && accepts(s.At(i).Text) }
	open := 0
	switch next := e.to + 1; {
	case isEquality(next) && isAccepted(next+1):
		return !s.At(afterCasts(s, next+1) + 1).Is("||")
	case isEquality(e.from-1) && s.At(e.from-3).Is("::"):
		return isAccepted(e.from - 4)
	case isEquality(e.from - 1):
		return isAccepted(e.from - 2)
	case s.At(next).Is("in"):
		open = next + 1
	case s.At(next).Is("not") && s.At(next+1).Is("in"), isEquality(next) && (s.At(next+1).Is("any") || s.At(next+1).Is("all")):
		open = next + 2
	default:
		return false
	}
	for i, end := open+1, s.Closing(open); i < end; i++ {
		if !isAccepted(i) && !s[i].IsAny("array", "[", "]", ",", "::", "text") {
			return false
		}
	}
	return true
}

// assignedTo returns the PL/pgSQL variable that gets the value of an expression, or "".
func assignedTo(s sqltext.Tokens, e span) string {
	if s.At(e.from-1).Is("select") && s.At(e.to+1).Is("into") && s.At(e.to+3).Is(";") {
		return nameAt(s, e.to+2)
	}
	if !s.At(e.to+1).Is(";") || !s.At(e.from-1).Is("=") || !s.At(e.from-2).Is(":") {
		return ""
	}
	target := e.from - 3
	if s.At(target).IsAny(textTypes...) { // it is a declaration
		target--
	}
	if !s.At(target-1).IsAny(";", "declare", "begin", "then", "else", "loop") {
		return ""
	}
	return nameAt(s, target)
}

// isAssigned reports whether the variable at a position is declared or set there, and not read.
func isAssigned(s sqltext.Tokens, i int) bool {
	return s.At(i+1).Is(":") || s.At(i-1).IsAny(";", "declare", "begin", "into")
}

// settingName returns the constant argument of current_setting at a position in lower case, or "".
func settingName(s sqltext.Tokens, argument int) string {
	end := s.At(afterCasts(s, argument) + 1)
	if s.At(argument).Kind != sqltext.String || !end.Is(")") && !end.Is(",") {
		return ""
	}
	return strings.ToLower(s.At(argument).Text)
}
