package query

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// This file turns the filter of an input into a condition. For
//
//	{"state": {"in": ["open"]}, "or": [{"assignee": 7}, {"assignee": null}]}
//
// that is (("assignee" = $filter.v1) OR ("assignee" IS NULL)) AND "state" IN $filter.v3, and the
// values join the input under those names. A condition consists of declared names and numbered
// parameters, so no text of a client reaches SQL. Members are read in the order of their names, so
// equal filters have equal conditions.

// Bounds of a filter.
const (
	maxFilterTests  = 16
	maxRelatedTests = 2
	maxFilterLevels = 3
)

// filterPrefix begins the names of the parameters that hold the values of a filter.
const filterPrefix = "filter."

// instantPrefix begins the names of those parameters that are compared as instants.
const instantPrefix = filterPrefix + "t"

// filterOperators are the tests of a column. Each has the column and a parameter in its text.
var filterOperators = map[string]string{
	"not": "%s <> %s", "in": "%s IN %s", "notIn": "%s NOT IN %s",
	"lt": "%s < %s", "lte": "%s <= %s", "gt": "%s > %s", "gte": "%s >= %s",
	"contains": "contains(%s, %s)",
}

// equalityFormat is the test of a column that has a value in place of operators.
const equalityFormat = "%s = %s"

// filterParser reads one filter. Each of its methods takes the path of its part for errors.
type filterParser struct {
	values  values // by the name of their parameter
	tests   int
	related int
}

// takeFilter replaces the filter of an input by its values, and returns its condition. That is
// empty if the filter tests nothing.
func (q *Query) takeFilter(given values) (string, error) {
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if strings.HasPrefix(name, filterPrefix) {
			return "", fmt.Errorf("the query has no parameter %.64q", name)
		}
	}
	raw := given["filter"]
	delete(given, "filter")
	if isAbsent(raw) {
		return "", nil
	}
	p := filterParser{values: given}
	parts, err := p.filter("filter", raw, q.offer.filter, 1)
	return strings.Join(parts, " AND "), err
}

func isAbsent(raw json.RawMessage) bool { return raw == nil || string(raw) == "null" }

// filter returns the conditions of an object, all of which must hold.
func (p *filterParser) filter(path string, raw json.RawMessage, in *filterable, level int) ([]string, error) {
	if level > maxFilterLevels {
		return nil, fmt.Errorf("%s: a filter has at most %d levels", path, maxFilterLevels)
	}
	return eachMember(path, raw, func(path, name string, raw json.RawMessage) ([]string, error) {
		if name == "and" || name == "or" {
			return p.list(path, strings.ToUpper(name), raw, in, level)
		}
		if column, listed := in.columns[name]; listed {
			return p.column(path, raw, column)
		}
		if include, listed := in.includes[name]; listed {
			return p.include(path, raw, include, level)
		}
		return nil, fmt.Errorf("%s: not among %s", path, in.names())
	})
}

// eachMember joins the conditions of the members of an object, in the order of their names.
func eachMember(path string, raw json.RawMessage, read func(path, name string, raw json.RawMessage) ([]string, error)) (all []string, err error) {
	if raw[0] != '{' {
		return nil, fmt.Errorf("%s: an object is expected", path)
	}
	members, err := ObjectUpTo(raw, MaxParams)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		parts, err := read(fmt.Sprintf("%s.%.64s", path, name), name, members[name])
		if err != nil {
			return nil, err
		}
		all = append(all, parts...)
	}
	return all, nil
}

// list returns the condition that joins a list of filters by AND or OR. It leaves out those that
// test nothing, since they stand for the empty fields of a form, and would make an OR true.
func (p *filterParser) list(path, operator string, raw json.RawMessage, in *filterable, level int) ([]string, error) {
	var filters []json.RawMessage
	if raw[0] != '[' || json.Unmarshal(raw, &filters) != nil {
		return nil, fmt.Errorf("%s: a list of filters is expected", path)
	}
	if len(filters) > maxFilterTests {
		return nil, fmt.Errorf("%s: a filter has at most %d conditions", path, maxFilterTests)
	}
	var branches []string
	for i, filter := range filters {
		parts, err := p.filter(fmt.Sprintf("%s[%d]", path, i), filter, in, level+1)
		if err != nil {
			return nil, err
		}
		if parts != nil {
			branches = append(branches, "("+strings.Join(parts, " AND ")+")")
		}
	}
	switch {
	case operator == "OR" && len(filters) == 0:
		return []string{"FALSE"}, nil
	case operator == "AND", branches == nil:
		return branches, nil
	}
	return []string{"(" + strings.Join(branches, " OR ") + ")"}, nil
}

// include returns the conditions of some and none.
func (p *filterParser) include(path string, raw json.RawMessage, include *relatedRows, level int) ([]string, error) {
	if raw[0] != '{' {
		return nil, fmt.Errorf("%s: an object with some or none is expected", path)
	}
	return eachMember(path, raw, func(path, name string, raw json.RawMessage) ([]string, error) {
		if name != "some" && name != "none" {
			return nil, fmt.Errorf("%s: not among some, none", path)
		}
		p.related++
		if p.related > maxRelatedTests {
			return nil, fmt.Errorf("%s: a filter has at most %d conditions with some or none", path, maxRelatedTests)
		}
		parts, err := p.filter(path, raw, &include.filterable, level+1)
		if err != nil {
			return nil, err
		}
		if name == "none" {
			return []string{"NOT " + include.exists(parts)}, nil
		}
		return []string{include.exists(parts)}, nil
	})
}

// column returns the conditions on one column: that of a value, or one for each operator.
func (p *filterParser) column(path string, raw json.RawMessage, column filterColumn) ([]string, error) {
	if raw[0] != '{' {
		return p.test(path, "", raw, column)
	}
	return eachMember(path, raw, func(path, operator string, raw json.RawMessage) ([]string, error) {
		if filterOperators[operator] == "" {
			return nil, fmt.Errorf("%s: not among %s", path, strings.Join(slices.Sorted(maps.Keys(filterOperators)), ", "))
		}
		return p.test(path, operator, raw, column)
	})
}

// test returns the condition of one operator. The operator is empty for a plain value.
func (p *filterParser) test(path, operator string, raw json.RawMessage, column filterColumn) ([]string, error) {
	p.tests++
	if p.tests > maxFilterTests {
		return nil, fmt.Errorf("%s: a filter has at most %d conditions", path, maxFilterTests)
	}
	switch {
	case isAbsent(raw) && operator == "":
		return []string{column.sql + " IS NULL"}, nil
	case isAbsent(raw) && operator == "not":
		return []string{column.sql + " IS NOT NULL"}, nil
	}
	value, err := column.operand(operator, raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	name := filterPrefix + "v" + strconv.Itoa(p.tests)
	if operator != "contains" && column.holdsUntypedTimes() && column.hasInstant(value) {
		name = instantPrefix + strconv.Itoa(p.tests)
	}
	p.values[name] = value
	format := cmp.Or(filterOperators[operator], equalityFormat)
	return []string{fmt.Sprintf(format, column.sql, "$"+name)}, nil
}

// holdsUntypedTimes reports whether the column's declaration or default says that it holds times,
// in a database that does not compare them as such.
func (c filterColumn) holdsUntypedTimes() bool {
	return isDynamic(c.Type) && timeformat.Of(c.Column) != timeformat.Auto
}

// hasInstant reports whether an operand, or an item of its list, stands for an instant.
func (c filterColumn) hasInstant(operand json.RawMessage) bool {
	var items []any
	if operand[0] != '[' {
		operand = slices.Concat([]byte("["), operand, []byte("]"))
	}
	_ = json.Unmarshal(operand, &items) // It is canonical.
	return slices.ContainsFunc(items, func(item any) bool {
		text, _ := item.(string)
		_, isInstant := newTimeInput(c.Column).instantOf(row.TextValue(text))
		return isInstant
	})
}

// operand checks what an operator compares the column with, and returns it in canonical form.
func (c filterColumn) operand(operator string, raw json.RawMessage) (json.RawMessage, error) {
	p := param{typ: wide(c.Type)}
	switch operator {
	case "in", "notIn":
		return canonicalSet(p, raw)
	case "contains":
		if !holdsText(c.Type) {
			return nil, fmt.Errorf("the column is %s, and contains needs text", c.Type.Kind)
		}
		p.typ = row.Type{Kind: row.Text}
	}
	return canonicalValue(p, raw)
}

func canonicalValue(p param, raw json.RawMessage) (json.RawMessage, error) {
	switch {
	case isAbsent(raw):
		return nil, errors.New("null can only stand alone, or after not")
	case raw[0] == '[', raw[0] == '{':
		return nil, errors.New("one value is expected; a list belongs after in or notIn")
	}
	value, err := p.scalar(nil, raw)
	if example := exampleOf(p.typ); err != nil && example != "" {
		return nil, fmt.Errorf("%w; give a value such as %s", err, example)
	}
	return value, err
}

// exampleOf returns a value of a type whose spelling is easy to get wrong, or "".
func exampleOf(t row.Type) string {
	switch t.Kind {
	case row.Date:
		return "2027-01-31"
	case row.TimestampTZ:
		return "2027-01-31T12:00:00Z"
	case row.Enum:
		return fmt.Sprintf("%.200s", strings.Join(t.Labels, ", "))
	}
	return ""
}

// canonicalSet returns a list sorted and without repeated values, so that equal sets share a
// result.
func canonicalSet(p param, raw json.RawMessage) (json.RawMessage, error) {
	var items []json.RawMessage
	if raw[0] != '[' || json.Unmarshal(raw, &items) != nil {
		return nil, errors.New("a list is expected")
	}
	if len(items) > defaultLen {
		return nil, fmt.Errorf("a list has at most %d values", defaultLen)
	}
	set := make([][]byte, len(items))
	for i, item := range items {
		var err error
		if set[i], err = canonicalValue(p, item); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(set, bytes.Compare)
	set = slices.CompactFunc(set, bytes.Equal)
	return slices.Concat([]byte("["), bytes.Join(set, []byte(",")), []byte("]")), nil
}
