// Package candidates proposes inputs with which a query may select a given row.
//
// A user can query a row if some input both selects it and passes the query's guard. For
//
//	team = $team AND day >= $from AND day < $to
//
// the best candidate has the row's team, its day, and the day after. No candidate is trusted: the
// caller runs the query with it, and asks the guard. A poor one can therefore only withhold
// columns.
package candidates

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

// Max bounds the candidates for one row, and the values that are read from one [Source].
const Max = 16

// Input describes an input of a query.
type Input struct {
	Name           string
	Type           row.Type // of its value, or of the items of a list
	List, Optional bool
	// Determined means that only a value from the sources can select the row.
	Determined bool
	Sources    []Source
	// Literals are those with which the query compares it, as JSON.
	Literals []string
	// Affixes are the texts that the query joins to it before a comparison.
	Affixes []string
	// Extractor matches the joined text, with the input as its first group. It may be nil.
	Extractor *regexp.Regexp
	// Nullable means that the query gives null a meaning.
	Nullable bool
	// Unguarded means that the guard does not read it, so any value that selects the row will do.
	Unguarded bool
	// MaxBytes bounds a text, unless it is zero.
	MaxBytes int
}

// Source is a column or an expression with which the query compares an input.
type Source struct {
	Type     row.Type
	Relation Relation
	// Sample is the position of its values among the samples of a row.
	Sample int
	// AnyCase means that the query may change the case of those values before it compares them.
	AnyCase bool
}

// Relation says how an input has to relate to the value of a source.
type Relation uint8

// The relations.
const (
	Equal      Relation = iota
	Member              // the input is an item of an array, or a key of an object
	AtMost              // the input is at most the value
	Less                // the input is less than the value
	AtLeast             // the input is at least the value
	Greater             // the input is greater than the value
	Part                // the input is a substring, or words of a search
	Pattern             // the input is a pattern of LIKE
	Unlike              // the input is a text that the value does not match
	FieldName           // the input names a member of an object
	FieldValue          // the input is the value of such a member
)

// Candidate is an input of the query, by the names of its members.
type Candidate map[string]json.RawMessage

// For returns at most [Max] candidates, the likeliest first. samples has the values of each source
// for the row, and ofActor the strings and numbers of the user's id and claims, as JSON.
func For(inputs []Input, samples [][]row.Value, ofActor []string) (all []Candidate) {
	choices := map[string][]string{}
	for _, in := range inputs {
		choices[in.Name] = in.choices(samples, startOfRow(inputs, samples), ofActor)
	}
	var found []ranked
	for position, isGiven := range selections(inputs) {
		best := []ranked{{Candidate{}, position}}
		for _, in := range inputs {
			if !in.Optional || in.Unguarded || isGiven(in) && choices[in.Name] != nil {
				best = extend(best, in.Name, choices[in.Name])
			}
		}
		found = append(found, best...)
	}
	slices.SortStableFunc(found, byRank)
	for _, r := range found {
		if len(all) < Max && !slices.ContainsFunc(all, r.members.equals) {
			all = append(all, r.members)
		}
	}
	return all
}

func (c Candidate) equals(other Candidate) bool {
	return maps.EqualFunc(c, other, slices.Equal[json.RawMessage])
}

// selections returns the sets of optional inputs that are given together. Guards mostly test the
// inputs that name something, and seldom require a search or a range. Trying every subset would
// cost a denied user many calls of the guard.
func selections(inputs []Input) []func(Input) bool {
	none := func(Input) bool { return false }
	every := func(Input) bool { return true }
	all := []func(Input) bool{Input.Names, none, every}
	for _, one := range inputs {
		if one.Optional && one.Names() {
			all = append(all, func(in Input) bool { return in.Name == one.Name })
		}
	}
	return all
}

// Names reports whether the input may be the id of something, and is no search or range.
func (in Input) Names() bool {
	return in.Sources == nil || slices.ContainsFunc(in.Sources, func(s Source) bool { return s.Relation == Equal || s.Relation == Member })
}

// ranked is a candidate with the sum of the positions of its choices.
type ranked struct {
	members Candidate
	rank    int
}

func byRank(a, b ranked) int { return a.rank - b.rank }

// extend returns the best ways to add a member to some candidates.
func extend(partial []ranked, name string, choices []string) (extended []ranked) {
	for position, choice := range choices {
		for _, p := range partial {
			members := maps.Clone(p.members)
			members[name] = json.RawMessage(choice)
			extended = append(extended, ranked{members, p.rank + position})
		}
	}
	slices.SortStableFunc(extended, byRank)
	return extended[:min(len(extended), Max)]
}

// choices returns the values for the input, as JSON, the likeliest first.
func (in Input) choices(samples [][]row.Value, start row.Value, ofActor []string) (all []string) {
	add := func(values ...string) {
		for _, value := range values {
			choice, fits := in.spell(value)
			if fits && len(all) < Max && !slices.Contains(all, choice) {
				all = append(all, choice)
			}
		}
	}
	for _, s := range in.Sources {
		all = append(all, in.wholeLists(s, samples[s.Sample])...)
		add(in.valuesFor(s, samples[s.Sample], start)...)
	}
	add(in.Literals...)
	if in.Unguarded {
		all = append(all, in.neutralChoices()...)
		add(ofActor...)
		return all
	}
	if in.Nullable && !in.Optional {
		all = append(all, "null")
	}
	if in.Determined && in.List && all == nil { // Even an empty array contains an empty list.
		return []string{"[]"}
	}
	if in.Determined {
		return all
	}
	if in.Names() || all == nil && !in.Optional {
		add(ofActor...)
	}
	switch {
	case in.Type.Kind == row.Bool:
		add("false", "true")
	case in.Optional:
	case in.List:
		all = append(all, "[]")
	case in.Sources == nil || all == nil:
		add(placeholders[in.Type.Kind]...)
	}
	return all
}

// neutralChoices returns the values that say least about a row.
func (in Input) neutralChoices() []string {
	switch {
	case in.List:
		return []string{"[]", "null"}
	case in.Type.Kind == row.Bool:
		return []string{"false", "true", "null"}
	case slices.ContainsFunc(in.Sources, func(s Source) bool { return s.Relation == FieldName }):
		return []string{"null"} // SQLite raises an error for an empty name.
	}
	return append([]string{"null"}, placeholders[in.Type.Kind]...)
}

// placeholders are for a required input that the row says nothing about.
var placeholders = map[row.Kind][]string{
	row.Int: {"0"}, row.Float: {"0"}, row.Numeric: {"0"}, row.Text: {`""`}, row.Dynamic: {`""`},
	row.UUID:        {`"00000000-0000-0000-0000-000000000000"`},
	row.Date:        {`"1970-01-01"`, `"2100-01-01"`},
	row.Timestamp:   {`"1970-01-01T00:00:00"`, `"2100-01-01T00:00:00"`},
	row.TimestampTZ: {`"1970-01-01T00:00:00Z"`, `"2100-01-01T00:00:00Z"`},
}

// Converts reports whether an input of a kind may be read as a value of another type.
func Converts(from row.Kind, to row.Type) bool {
	isNumber := func(k row.Kind) bool { return k == row.Int || k == row.Float || k == row.Numeric || k == row.Bool }
	if to.Engine == row.SQLite && isNumber(from) {
		return to.Affinity != row.AffinityText
	}
	if to.Engine == row.SQLite { // It sorts every text after every number.
		return !isNumber(to.Kind) && !to.Numbers()
	}
	return from == to.Kind || slices.ContainsFunc(placeholders[from], func(value string) bool {
		_, err := row.ParseJSON(to, []byte(value))
		return err == nil
	})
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
