package write

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

// A response may keep a value that its user knows without a query: an input that the statement
// stores, or the outcome of done = NOT done for a row that the user had. This file finds those in
// the text of a statement. A form that it does not recognize keeps nothing.

// assignments are those of the outermost UPDATE or INSERT. The zero value has none.
type assignments struct {
	table, alias sqltext.Token
	isInsert     bool
	// columns and values are those of an INSERT. values is nil unless it lists a single row.
	columns, values [][]sqltext.Token
	// set has the items of SET, also that of an upsert.
	set [][]sqltext.Token
}

// cutOutermost splits tokens around the first of some words that is outside all brackets.
func cutOutermost(tokens []sqltext.Token, words ...string) (before, after []sqltext.Token) {
	depth := 0
	for i, t := range tokens {
		switch {
		case depth == 0 && slices.ContainsFunc(words, t.Is):
			return tokens[:i], tokens[i+1:]
		case t.Is("("), t.Is("["), t.Is("case"):
			depth++
		case t.Is(")"), t.Is("]"), t.Is("end"):
			depth--
		}
	}
	return tokens, nil
}

func splitAtCommas(tokens []sqltext.Token) (items [][]sqltext.Token) {
	for len(tokens) > 0 {
		var item []sqltext.Token
		item, tokens = cutOutermost(tokens, ",")
		items = append(items, item)
	}
	return items
}

// leadingList returns the items in the parentheses with which tokens begin, if they do.
func leadingList(tokens []sqltext.Token) (items [][]sqltext.Token, rest []sqltext.Token) {
	if !beginsWith(tokens, "(") {
		return nil, tokens
	}
	inside, rest := cutOutermost(tokens[1:], ")")
	return splitAtCommas(inside), rest
}

func beginsWith(tokens []sqltext.Token, words ...string) bool {
	return len(tokens) > 0 && slices.ContainsFunc(words, tokens[0].Is)
}

// assignmentsOf parses a statement without comments.
func assignmentsOf(tokens []sqltext.Token) (as assignments) {
	before, rest := cutOutermost(tokens, "update", "into", "merge")
	if rest == nil || tokens[len(before)].Is("merge") {
		return as
	}
	as.isInsert = tokens[len(before)].Is("into")
	target, _ := cutOutermost(rest, "set", "(", "values", "select", "default", "with")
	if len(target) == 0 {
		return as
	}
	as.alias = target[len(target)-1]
	as.table = target[slices.IndexFunc(target[:len(target)-1], func(t sqltext.Token) bool { return t.Is(".") })+1]
	as.columns, rest = leadingList(rest[len(target):])
	if beginsWith(rest, "values") {
		if values, next := leadingList(rest[1:]); beginsWith(next, "on", "returning") {
			as.values = values
		}
	}
	_, rest = cutOutermost(rest, "set")
	if _, second := cutOutermost(rest, "set"); second != nil { // SQLite allows several ON CONFLICT.
		return assignments{}
	}
	list, _ := cutOutermost(rest, "from", "where", "returning")
	as.set = splitAtCommas(list)
	return as
}

// writes reports whether a returned column is one of the written row.
func (as assignments) writes(c sqltx.Column) bool {
	return isNameOf(as.table, c.Table.Table) && !c.Indirect && (c.Alias == "" || isNameOf(as.alias, c.Alias))
}

// setTo returns the expression that SET gives a column, or nil. On SQLite, the last one counts.
func (as assignments) setTo(column string) []sqltext.Token {
	for _, item := range slices.Backward(as.set) {
		if len(item) > 2 && isNameOf(item[0], column) && item[1].Is("=") {
			return item[2:]
		}
	}
	return nil
}

func (as assignments) inserted(column string, t *row.Table) []sqltext.Token {
	at := slices.IndexFunc(as.columns, func(name []sqltext.Token) bool { return len(name) == 1 && isNameOf(name[0], column) })
	if as.columns == nil && len(as.values) == len(t.Columns) {
		at = t.Column(column)
	}
	if at < 0 || at >= len(as.values) {
		return nil
	}
	return as.values[at]
}

// storedParam returns the parameter that the statement always stores in a column, or "". Comparing
// a column with any other one would confirm a guess.
func (as assignments) storedParam(c sqltx.Column, t *row.Table) string {
	if !as.writes(c) {
		return ""
	}
	updated := as.setTo(c.Origin)
	if !as.isInsert {
		return soleParam(updated)
	}
	param := soleParam(as.inserted(c.Origin, t))
	takesInserted := len(updated) == 3 && updated[0].Is("excluded") && isNameOf(updated[2], c.Origin)
	if as.set == nil || takesInserted || soleParam(updated) == param {
		return param
	}
	return ""
}

func soleParam(expression []sqltext.Token) string {
	value, _ := cutOutermost(expression, "::")
	hasOnlyCast := len(expression) == 3
	if len(value) == 1 && value[0].Kind == sqltext.Param && (len(expression) == 1 || hasOnlyCast) {
		return value[0].Text
	}
	return ""
}

var (
	plainKeywords  = strings.Fields("not and or is null true false case when then else end current_timestamp current_date")
	plainFunctions = strings.Fields("coalesce nullif greatest least min max abs round lower upper trim now datetime unixepoch")
)

// isPredictable reports whether an UPDATE computes a column only from its old value, constants, the
// time and what the client knows.
func (as assignments) isPredictable(c sqltx.Column) bool {
	rest := as.setTo(c.Origin)
	if rest == nil || as.isInsert || !as.writes(c) {
		return false
	}
	for i, t := range rest {
		var isKnown bool
		switch next := rest[i+1:]; {
		case t.Kind == sqltext.Param:
			isKnown = isClientParam(t.Text) || t.Text == now
		case t.Kind != sqltext.Word && t.Kind != sqltext.QuotedName, slices.ContainsFunc(plainKeywords, t.Is):
			isKnown = true
		case beginsWith(next, "("):
			isKnown = slices.ContainsFunc(plainFunctions, t.Is)
		case beginsWith(next, "."):
			isKnown = isNameOf(t, as.alias.Text)
		default:
			isKnown = isNameOf(t, c.Origin)
		}
		if !isKnown {
			return false
		}
	}
	return true
}

// isClientParam is [source.isKnownToClient] for a parameter of a statement.
func isClientParam(name string) bool { return isInput(name) || name == actorPrefix+"id" }
