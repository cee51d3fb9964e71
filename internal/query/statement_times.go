package query

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// This file makes hand-written SQL for SQLite compare instants, as a condition does. If ?1 is a
// time, created >= ?1 becomes
//
//	(ranges for the index) AND CASE WHEN created has the form of ?1 THEN created >= ?1
//	ELSE coalesce(instant of created >= instant of ?1, created >= ?1) END
//
// Only a comparison of a name with a bare parameter is rewritten, so a statement that converts
// either side runs as it is written. So does one whose values have the form of its input.

// CompareInstants rewrites a statement for SQLite. inputs are the positions of the arguments that
// may be times, and declared those that are declared as times. A column that none of the tables
// describes may hold anything.
func CompareInstants(s Statement, inputs []int, tables []*row.Table, declared ...int) Statement {
	if !HasTimes(s, inputs) {
		return s
	}
	texts := map[string]string{}
	for _, i := range inputs {
		texts[strconv.Itoa(i+1)], _ = s.Args[i].(string)
	}
	r := &timeRewriter{tokens: lexNumbered(s.SQL), texts: texts, tables: tables}
	for _, i := range declared {
		r.declared = append(r.declared, strconv.Itoa(i+1))
	}
	r.w = &writer{q: &Query{Table: &row.Table{Engine: row.SQLite}}, args: slices.Clone(s.Args)}
	r.w.q.Definition.Limit = bit(r.tokens.Mentions("limit")) // It decides the ranges.
	copied := 0
	for _, start := range conditionStarts(r.tokens) {
		if r.tokens.At(start).Pos < copied {
			continue
		}
		if sql, end := r.condition(start); sql != "" {
			r.w.text(s.SQL[copied:r.tokens[start].Pos], " (", sql, ") ")
			copied = r.tokens[end-1].End()
		}
	}
	return Statement{r.w.String() + s.SQL[copied:], r.w.args}
}

// HasTimes reports whether an argument at one of some positions is a time, or a list with one.
func HasTimes(s Statement, inputs []int) bool {
	return slices.ContainsFunc(inputs, func(i int) bool {
		text, _ := s.Args[i].(string)
		return slices.ContainsFunc(itemsOf(text), isTimeText)
	})
}

// itemsOf returns the items of a text that is a list in JSON, or else the text itself.
func itemsOf(text string) (items []string) {
	if !strings.HasPrefix(text, `["`) || json.Unmarshal([]byte(text), &items) != nil {
		return []string{text}
	}
	return items
}

func isTimeText(text string) bool {
	_, isTime := timeformat.ParseZoneless(text)
	return isTime
}

// timeRewriter holds the state of [CompareInstants].
type timeRewriter struct {
	w      *writer
	tokens sqltext.Tokens
	texts  map[string]string // the inputs that are texts, by their number
	tables []*row.Table
	// declared has the numbers of the inputs that are declared as times.
	declared []string
}

// condition returns new SQL for the condition that begins at a token, and the index after that
// condition. The SQL is empty if the condition stays as it is.
func (r *timeRewriter) condition(start int) (sql string, end int) {
	left := operandAt(r.tokens, start)
	end = start + len(left)
	operator, size := operatorAt(r.tokens, end)
	o := operator.op
	end += size
	right := operandAt(r.tokens, end)
	end += len(right)
	var high sqltext.Tokens
	if o == opBetween {
		if !r.tokens.At(end).Is("and") {
			return "", 0
		}
		high = operandAt(r.tokens, end+1)
		end += 1 + len(high)
	}
	isWhole := len(left) > 0 && size > 0 && len(right) > 0 && endsCondition(r.tokens, end)
	// In a = b < c, the equality binds last. In a = b = c, it binds first.
	if !isWhole || r.tokens.At(start-1).Is("=") && (o < opLt || o > opGe) {
		return "", 0
	}
	before := len(r.w.args)
	switch {
	case o == opIn:
		sql = r.member(left, right)
	case o != opBetween:
		sql = r.compared(left, o, right)
	case len(high) > 0:
		sql = "(" + r.compared(left, opGe, right) + " AND " + r.compared(left, opLe, high) + ")"
	}
	if len(r.w.args) == before { // Each instant adds an argument.
		return "", 0
	}
	return strings.Repeat("NOT ", bit(operator.isNegated)) + sql, end
}

// compared returns a comparison, which is one of instants if it has a name and a time.
func (r *timeRewriter) compared(left sqltext.Tokens, o op, right sqltext.Tokens) string {
	if paramNumber(left) != "" {
		left, right = right, left
		o = o.flipped()
	}
	column, text := sqlOf(left), r.texts[paramNumber(right)]
	asWritten := column + operators[o] + sqlOf(right)
	n := r.leaf(left, o)
	at, isInstant := r.instantOf(n, text)
	isRange := o >= opLt && o <= opGe
	if !isInstant || !isRange && !r.mayEqual(n, paramNumber(right)) {
		return asWritten
	}
	instants := r.w.instantTest(n, n.timeInput.clock, column, at, at)
	test := "CASE WHEN " + r.comparesAsText(column, text, at) + " THEN " + asWritten +
		" ELSE coalesce(" + instants + ", " + asWritten + ") END"
	return r.w.withinRanges(n, n.timeInput.clock, column, at, test)
}

// mayEqual reports whether an equality takes an input for an instant. As in a condition, the column
// or the input must be declared as a time, because most integers are ids.
func (r *timeRewriter) mayEqual(n *node, param string) bool {
	return !n.timeInput.holdsOthers || slices.Contains(r.declared, param)
}

// comparesAsText returns the condition that a value has the form of an input, or a date that is
// too far from it for any offset to matter. That is much faster than to read the value's instant.
func (r *timeRewriter) comparesAsText(column, input string, at time.Time) string {
	arg := func(text string) string { return r.w.placeholder(row.TextValue(text), row.Type{}) }
	day := func(shift int) string { return arg(at.UTC().AddDate(0, 0, shift).Format(time.DateOnly)) }
	return fmt.Sprintf("%s GLOB %s OR %[1]s GLOB '%[3]s*' AND %[1]s NOT BETWEEN %[4]s AND %[5]s",
		column, arg(formOf(input)), dateForm, day(-2), day(3))
}

// member returns an IN, which also finds the instants of the times in its list.
func (r *timeRewriter) member(left, list sqltext.Tokens) string {
	n := r.leaf(left, opGe)
	var instants []int64
	for _, param := range listedParams(list) {
		for _, text := range itemsOf(r.texts[param]) {
			at, isInstant := r.instantOf(n, text)
			if isInstant && r.mayEqual(n, param) && at.Equal(at.Truncate(time.Millisecond)) {
				instants = append(instants, at.UnixMilli())
			}
		}
	}
	if instants == nil {
		return ""
	}
	column := sqlOf(left)
	all, _ := json.Marshal(instants) // They are only numbers.
	test := "coalesce(" + n.timeInput.reader.SQL(column) + " IN (SELECT value FROM json_each(" +
		r.w.placeholder(row.TextValue(string(all)), row.Type{}) + ")), 0)"
	test = r.w.withinRanges(n, n.timeInput.clock, column, time.UnixMilli(slices.Min(instants)), test)
	return "(" + column + " IN " + sqlOf(list) + " OR " + test + ")"
}

// leaf returns a comparison of a column, which becomes the writer's only term. It returns nil if
// the operand is no name.
func (r *timeRewriter) leaf(name sqltext.Tokens, o op) *node {
	if !isDottedName(name) {
		return nil
	}
	var found []row.Column
	for _, t := range r.tables {
		for _, c := range t.Columns {
			if name[len(name)-1].Names(c.Name) {
				found = append(found, c)
			}
		}
	}
	column := row.Column{Type: row.SQLiteType("", "", false)}
	differs := func(c row.Column) bool { return c.Type.Name != found[0].Type.Name }
	if found != nil && !slices.ContainsFunc(found, differs) {
		column = found[0]
	}
	r.w.q.terms = []term{{Column: &column, source: &source{}}}
	n := &node{op: o, dynamic: true, timeInput: newTimeInput(column)}
	n.timeInput.takesZoneless = true
	return n
}

// instantOf returns the instant of an input that is compared in a leaf, which may be nil. A date
// has none in a text column, where it is compared correctly as it is.
func (r *timeRewriter) instantOf(n *node, text string) (_ time.Time, isInstant bool) {
	if n == nil || isDay(text) && r.w.q.terms[0].Type.Affinity == row.AffinityText {
		return time.Time{}, false
	}
	return n.timeInput.instantOf(row.TextValue(text))
}

func isDay(text string) bool { return len(text) == len(dateForm) }

const dateForm = "????-??-??"

// formOf returns the GLOB pattern of the texts that compare with a time as their instants do. They
// differ from it only in the digits before the zone. For a date, they begin with a date.
func formOf(text string) string {
	if isDay(text) {
		return dateForm + "*"
	}
	form := []byte(dateForm + text[len(dateForm):])
	for i := len(dateForm); i < len(form) && form[i] != '+' && form[i] != '-'; i++ {
		if digit(form[i]) {
			form[i] = '?'
		}
	}
	return string(form)
}
