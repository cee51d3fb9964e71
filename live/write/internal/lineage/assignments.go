package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// assignments are what a block writes.
type assignments struct {
	table, alias string
	replacesRows bool
	conflict     []string // the columns of ON CONFLICT
	isInsert     bool
	columns      []string   // nil if the INSERT lists none
	rows         [][]tokens // of VALUES, or the list of a SELECT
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
func (s *Statement) parseInsert(b *block, as *assignments, ts tokens) {
	as.isInsert = true
	if columns, rest := ts.cutParentheses(); !columns.beginWith("select", "with", "values", "table", "(") {
		for _, name := range columns.split(",") {
			s.understood[name.at(0).Pos] = true
			as.columns = append(as.columns, s.nameOf(name.at(0)))
		}
		ts = rest
	}
	conflict, _ := ts.after("conflict").cutParentheses()
	for _, item := range conflict.split(",") {
		if len(item) == 1 {
			as.conflict = append(as.conflict, s.nameOf(item[0]))
		}
	}
	if update := ts.after("do").after("set"); len(update) > 0 {
		as.set = s.parseSet(update)
		if len(update.after("set")) > 0 { // SQLite allows several ON CONFLICT.
			clear(as.set)
			as.conflict = nil
			as.replacesRows = true
		}
	}
	if end := ts.index("conflict"); end < len(ts) && ts.at(end-1).Is("on") {
		ts = ts[:end-1]
	}
	switch {
	case len(ts.after(setOperations...)) > 0:
		s.parseBlock(ts, b)
	case ts.beginWith("values"):
		for _, list := range ts[1:].before("on").split(",") {
			values, _ := list.cutParentheses()
			as.rows = append(as.rows, values.split(","))
		}
	case ts.beginWith("select", "with"):
		items := s.parseBlock(ts, b).list.split(",")
		if firstStar := slices.IndexFunc(items, func(item tokens) bool { return item.last().Is("*") }); firstStar >= 0 {
			items = items[:firstStar]
		}
		as.rows = [][]tokens{items}
	}
}

// Written says what a statement stores in a column.
type Written struct {
	// IsNew means that the statement only inserts.
	IsNew bool
	// Params are parameters of which it always stores one. Comparing the column with any other
	// parameter would confirm a guess.
	Params []string
	// FollowsFromOld means that it leaves the column alone, or computes it only from its old value,
	// constants, the time and the parameters in Operands.
	FollowsFromOld bool
	Operands       []string
	IsAssigned     bool
}

func (s *Statement) markWritten(target *source, as *assignments) {
	columns := as.columns
	if columns == nil && !slices.ContainsFunc(as.rows, func(values []tokens) bool { return len(values) != len(target.outputs) }) {
		for _, o := range target.outputs {
			columns = append(columns, o.name)
		}
	}
	for i, o := range target.outputs {
		w := &Written{IsNew: as.isInsert && as.set == nil, Params: s.storedParams(as, o.name, slices.Index(columns, o.name))}
		_, w.IsAssigned = as.set[o.name]
		w.Operands, w.FollowsFromOld = s.operandsBesideOld(as, o.name)
		target.outputs[i].reads = changed(o.reads, func(r *Read) { r.Written = w })
	}
}

// Updates reports whether the statement updates rows of a table of some name.
func (s *Statement) Updates(table string) bool {
	return slices.ContainsFunc(s.writes, func(as *assignments) bool { return as.table == s.fold(table) && as.set != nil })
}

// MayReplace reports whether the statement itself may overwrite or delete values of a column.
func (s *Statement) MayReplace(table, column string) bool {
	return slices.ContainsFunc(s.writes, func(as *assignments) bool {
		_, isAssigned := as.set[s.fold(column)]
		return as.table == s.fold(table) && (isAssigned || as.replacesRows)
	})
}

// storedParams takes a column with its position in the rows of an INSERT.
func (s *Statement) storedParams(as *assignments, column string, position int) (params []string) {
	if as.isInsert && (as.rows == nil || position < 0) {
		return nil
	}
	for _, values := range as.rows {
		if position >= len(values) {
			return nil
		}
		params = append(params, soleParam(values[position]))
	}
	updated, isAssigned := as.set[column]
	takesInserted := len(updated) == 3 && updated[0].Is("excluded") && s.nameOf(updated[2]) == column
	equalsInserted := takesInserted || !isAssigned && slices.Contains(as.conflict, column)
	if as.set != nil && !equalsInserted {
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
		if !ts.beginWith("::", "as", "collate") {
			rest = append(rest, ts[0])
			ts = ts[1:]
			continue
		}
		_, _, ts = ts[1:].cutName()
		_, ts = ts.skipAny(laterTypeWords...).cutParentheses()
		ts = ts.skipAny("with", "without", "time", "zone", "array")
		for ts.beginWith("[") {
			ts = ts[1:].after("]")
		}
	}
	return rest
}

var (
	plainKeywords  = strings.Fields("not and or is null true false case when then else end current_timestamp current_date")
	plainFunctions = strings.Fields("coalesce nullif greatest least min max abs round lower upper trim now datetime unixepoch")
)

// operandsBesideOld finds [Written.FollowsFromOld] and its parameters.
func (s *Statement) operandsBesideOld(as *assignments, column string) (params []string, follows bool) {
	if as.set == nil || as.replacesRows {
		return nil, false
	}
	expression := withoutCasts(as.set[column])
	for i, t := range expression {
		var isKnown bool
		switch next := expression.at(i + 1); {
		case t.Kind == sqltext.Param:
			isKnown = true
			params = append(params, t.Text)
		case !isName(t), isAny(t, plainKeywords...):
			isKnown = true
		case next.Is("("):
			isKnown = isAny(t, plainFunctions...)
		case next.Is("."):
			isKnown = s.nameOf(t) == as.alias
		default:
			isKnown = s.nameOf(t) == column
		}
		if !isKnown {
			return nil, false
		}
	}
	_, isAssigned := as.set[column]
	return params, !isAssigned || len(expression) > 0
}
