// Package candidates proposes inputs with which a query may select a given row.
//
// A user can query a row if some input both selects it and passes the query's guard. For
//
//	team = $team AND day >= $from AND day < $to
//
// the best candidate has the row's team, its day, and the day after. No candidate is trusted: the
// caller runs the query with it, and asks the guard. A poor one can therefore only withhold columns.
package candidates

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/live/row"
)

// Max bounds the candidates for one row, and the values that are read from one [Source].
const Max = 16

// Input describes an input of a query that its guard may read.
type Input struct {
	Name           string
	Type           row.Type // of its value, or of the items of a list
	List, Optional bool
	// Determined means that only a value from the sources can select the row.
	Determined bool
	Sources    []Source
}

// Source is a column or an expression with which the query compares an input.
type Source struct {
	Type     row.Type
	Relation Relation
	// Sample is the position of its values among the samples of a row.
	Sample int
}

// Relation says how an input has to relate to the value of a source.
type Relation uint8

// The relations.
const (
	Equal   Relation = iota
	Bound            // an inclusive end of a range
	Less             // the input is less than the value
	Greater          // the input is greater than the value
	Part             // the input is a substring, or words of a search
	Pattern          // the input is a pattern of LIKE
)

// Candidate is an input of the query, by the names of its members.
type Candidate map[string]json.RawMessage

// For returns at most [Max] candidates, the likeliest first. samples has the values of each source
// for the row, and ofActor the strings and numbers of the user's id and claims, as JSON.
func For(inputs []Input, samples [][]row.Value, ofActor []string) []Candidate {
	type ranked struct {
		members Candidate
		rank    int // the sum of the positions of its values among their choices
	}
	best := []ranked{{members: Candidate{}}}
	for _, in := range inputs {
		var extended []ranked
		for position, choice := range in.choices(samples, ofActor) {
			for _, partial := range best {
				members := maps.Clone(partial.members)
				if choice != absent {
					members[in.Name] = json.RawMessage(choice)
				}
				extended = append(extended, ranked{members, partial.rank + position})
			}
		}
		slices.SortStableFunc(extended, func(a, b ranked) int { return a.rank - b.rank })
		best = extended[:min(len(extended), Max)]
	}
	all := make([]Candidate, len(best))
	for i, r := range best {
		all[i] = r.members
	}
	return all
}

// absent is the choice of leaving an input out.
const absent = ""

// choices returns at most [Max] values for the input, as JSON, the likeliest first.
func (in Input) choices(samples [][]row.Value, ofActor []string) (all []string) {
	add := func(choice string) {
		if len(all) < Max && !slices.Contains(all, choice) {
			all = append(all, choice)
		}
	}
	addValues := func(values ...string) {
		for _, value := range values {
			if choice, fits := in.spell(value); fits {
				add(choice)
			}
		}
	}
	// Guards mostly test the inputs that name something, and seldom require a search or a range.
	names := in.Sources == nil || slices.ContainsFunc(in.Sources, func(s Source) bool { return s.Relation == Equal })
	if in.Optional && !names {
		add(absent)
	}
	for _, s := range in.Sources {
		addValues(s.values(samples[s.Sample])...)
	}
	if in.Optional {
		add(absent)
	}
	if in.Determined {
		return all
	}
	if names {
		addValues(ofActor...)
	}
	switch {
	case in.Type.Kind == row.Bool:
		addValues("false", "true")
	case in.Optional:
	case in.List:
		add("[]")
	case in.Sources == nil || all == nil:
		addValues(placeholders[in.Type.Kind])
	}
	return all
}

// placeholders are for a required input that the row says nothing about.
var placeholders = map[row.Kind]string{
	row.Int: "0", row.Float: "0", row.Numeric: "0", row.Text: `""`, row.Dynamic: `""`,
	row.UUID: `"00000000-0000-0000-0000-000000000000"`, row.Date: `"1970-01-01"`,
	row.Timestamp: `"1970-01-01T00:00:00"`, row.TimestampTZ: `"1970-01-01T00:00:00Z"`,
}

// spell returns a value as queries would return it, unless it does not fit the input's type.
func (in Input) spell(value string) (choice string, fits bool) {
	parsed, err := row.ParseJSON(in.Type, []byte(value))
	if err != nil || parsed.IsNull() {
		return "", false
	}
	if in.Type.Kind == row.Int && parsed.Kind() == row.Text { // SQLite would take any text.
		return "", false
	}
	choice = string(row.AppendJSON(nil, in.Type, parsed))
	if in.List {
		choice = "[" + choice + "]"
	}
	return choice, true
}
