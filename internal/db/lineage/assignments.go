package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/row"
)

// assignments are what an UPDATE or an INSERT stores.
type assignments struct {
	alias    string
	isInsert bool
	columns  []string   // nil if the INSERT lists none
	rows     [][]tokens // of VALUES, or the list of a SELECT
	// set has the expression of each column. It is nil for an INSERT that never updates.
	set map[string]tokens
}

func (s *Statement) parseSet(ts tokens) map[string]tokens {
	set := map[string]tokens{}
	for _, item := range ts.before("from", "where").split(",") {
		names, rest := item.cutParentheses()
		values, _ := rest.skipAny("=", "row").cutParentheses()
		if item.at(1).Is("=") {
			names, values = item[:1], item[2:]
		}
		for _, name := range names.split(",") {
			s.understood[name.at(0).Pos] = true
			set[s.nameOf(name.at(0))] = values.before(",")
			if !values.beginWith("select", "with") {
				values = values.after(",")
			}
		}
	}
	return set
}

// parseInsert takes what follows the table and its alias.
func (s *Statement) parseInsert(b *block, ts tokens) *assignments {
	as := &assignments{isInsert: true}
	if columns, rest := ts.cutParentheses(); !columns.beginWith("select", "with", "values", "table", "(") {
		for _, name := range columns.split(",") {
			s.understood[name.at(0).Pos] = true
			as.columns = append(as.columns, s.nameOf(name.at(0)))
		}
		ts = rest
	}
	if update := ts.after("do").after("set"); len(update) > 0 {
		as.set = s.parseSet(update)
		if len(update.after("set")) > 0 { // SQLite allows several ON CONFLICT.
			clear(as.set)
		}
	}
	switch {
	case len(ts.after(setOperations...)) > 0:
	case ts.beginWith("values"):
		for _, list := range ts[1:].before("on").split(",") {
			values, _ := list.cutParentheses()
			as.rows = append(as.rows, values.split(","))
		}
	case ts.beginWith("select", "with"):
		selection := s.parseBlock(ts.before("do"), b)
		leading, _ := outsideStars(selection.outputs)
		items := selection.list.before("on").split(",")
		as.rows = [][]tokens{items[:min(leading, len(items))]}
	}
	return as
}

// StoredParams returns parameters of which the statement always stores one in a column of a row, or
// nil. Comparing the column with any other parameter would confirm a guess.
func (s *Statement) StoredParams(r Row, t *row.Table, column string) (params []string) {
	if r == nil || r.table().assigns == nil {
		return nil
	}
	as := r.table().assigns
	position := slices.Index(as.columns, s.fold(column))
	if as.columns == nil && !slices.ContainsFunc(as.rows, func(values []tokens) bool { return len(values) != len(t.Columns) }) {
		position = t.Column(column)
	}
	if as.isInsert && (as.rows == nil || position < 0) {
		return nil
	}
	for _, values := range as.rows {
		if position >= len(values) {
			return nil
		}
		params = append(params, soleParam(values[position]))
	}
	updated := as.set[s.fold(column)]
	takesInserted := len(updated) == 3 && updated[0].Is("excluded") && s.nameOf(updated[2]) == s.fold(column)
	if as.set != nil && !takesInserted {
		params = append(params, soleParam(updated))
	}
	if slices.Contains(params, "") {
		return nil
	}
	return params
}

func soleParam(expression tokens) string {
	rest := slices.DeleteFunc(withoutCasts(expression), func(t sqltext.Token) bool { return isAny(t, "(", ")") })
	if len(rest) == 1 && rest[0].Kind == sqltext.Param {
		return rest[0].Text
	}
	return ""
}

// withoutCasts returns a copy of an expression without the names of types and the word CAST.
func withoutCasts(ts tokens) (rest tokens) {
	for ts = ts.skipAny("cast"); len(ts) > 0; ts = ts.skipAny("cast") {
		if !ts.beginWith("::", "as") {
			rest = append(rest, ts[0])
			ts = ts[1:]
			continue
		}
		_, _, ts = ts[1:].cutName()
		_, ts = ts.skipAny("precision", "varying").cutParentheses()
		ts = ts.skipAny("with", "without", "time", "zone", "[", "]")
	}
	return rest
}

var (
	plainKeywords  = strings.Fields("not and or is null true false case when then else end current_timestamp current_date")
	plainFunctions = strings.Fields("coalesce nullif greatest least min max abs round lower upper trim now datetime unixepoch")
)

// IsPredictable reports whether an UPDATE computes a column of a row only from its old value,
// constants, the time and known parameters.
func (s *Statement) IsPredictable(r Row, column string, isKnownParam func(name string) bool) bool {
	if r == nil || r.table().assigns == nil || r.table().assigns.isInsert {
		return false
	}
	as := r.table().assigns
	expression := withoutCasts(as.set[s.fold(column)])
	for i, t := range expression {
		var isKnown bool
		switch next := expression.at(i + 1); {
		case t.Kind == sqltext.Param:
			isKnown = isKnownParam(t.Text)
		case !isName(t), isAny(t, plainKeywords...):
			isKnown = true
		case next.Is("("):
			isKnown = isAny(t, plainFunctions...)
		case next.Is("."):
			isKnown = s.nameOf(t) == as.alias
		default:
			isKnown = s.nameOf(t) == s.fold(column)
		}
		if !isKnown {
			return false
		}
	}
	return len(expression) > 0
}
