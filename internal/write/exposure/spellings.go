package exposure

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
)

// A guard sees an input as a client has spelled it. Over an integer column, the guard
// input.owner == actor.id admits "7" and denies 7, although the query finds the same rows for both.
// A user can query a row if any spelling is admitted, so a response tries the likely ones.

// maxSpellings bounds the forms of one input, including the first.
const maxSpellings = 8

// RowInput is the input of a query as a row gives it.
type RowInput struct {
	JSON  json.RawMessage
	Types map[string]row.Type // of its members, or of the one item of a list
	// Filters are the members that are no ids, such as the ends of a range.
	Filters []string
	// Candidate means that the server has made it up, so the guard may not be written for it.
	Candidate bool
}

// OtherSpellings returns inputs that mean the same to the query. Their values are spelled as in the
// actor's id and claims. If the guard is cheap to ask, or could not decode the first spelling,
// numbers are also tried with and without quotes. Any other guard is asked once with all ids
// in quotes, as a page sends those that it takes from its URL.
func (q *Query) OtherSpellings(in RowInput, actor mutation.Actor, wantsOtherType bool) (others []json.RawMessage) {
	var first map[string]json.RawMessage
	if len(in.Types) == 0 || json.Unmarshal(in.JSON, &first) != nil {
		return nil
	}
	ofActor := ScalarsOf(actor)
	all := []map[string]json.RawMessage{first}
	for _, name := range slices.Sorted(maps.Keys(first)) {
		earlier := all
		for _, spelling := range spellingsOf(in.Types[name], first[name], ofActor, wantsOtherType || !q.GuardMayWait()) {
			for _, input := range earlier[:min(len(earlier), maxSpellings-len(all))] {
				respelled := maps.Clone(input)
				respelled[name] = json.RawMessage(spelling)
				all = append(all, respelled)
			}
		}
	}
	quoted := in.withQuotedIDs(first)
	isQuoted := func(input map[string]json.RawMessage) bool {
		return maps.EqualFunc(input, quoted, slices.Equal[json.RawMessage])
	}
	if len(all) < maxSpellings && !slices.ContainsFunc(all, isQuoted) {
		all = append(all, quoted)
	}
	for _, input := range all[1:] {
		text, _ := json.Marshal(input) // Its values have been parsed.
		others = append(others, text)
	}
	return others
}

func (in RowInput) withQuotedIDs(input map[string]json.RawMessage) map[string]json.RawMessage {
	quoted := maps.Clone(input)
	for name, value := range input {
		isID := in.Types[name].Kind == row.Int && !slices.Contains(in.Filters, name)
		if spellings := spellingsOf(in.Types[name], value, nil, true); isID && spellings != nil {
			quoted[name] = json.RawMessage(spellings[0])
		}
	}
	return quoted
}

// spellingsOf returns the other spellings of one member of an input.
func spellingsOf(t row.Type, value json.RawMessage, candidates []string, requotes bool) (spellings []string) {
	var items []json.RawMessage
	if t.Kind != row.JSON && json.Unmarshal(value, &items) == nil && len(items) == 1 {
		for _, item := range spellingsOf(t, items[0], candidates, requotes) {
			spellings = append(spellings, "["+item+"]")
		}
		return spellings
	}
	if requotes {
		candidates = append([]string{toggleQuotes(string(value))}, candidates...)
	}
	return synonyms(t, string(value), candidates)
}

// synonyms returns the other JSON texts among some candidates that stand for the same value.
func synonyms(t row.Type, text string, candidates []string) (found []string) {
	value, err := row.ParseJSON(t, []byte(text))
	if err != nil || t.Equatable() != nil {
		return nil
	}
	value = row.Canonical(value, t.Collation)
	for _, candidate := range candidates {
		other, err := row.ParseJSON(t, []byte(candidate))
		isSame := err == nil && row.Canonical(other, t.Collation) == value
		if isSame && candidate != text && !slices.Contains(found, candidate) {
			found = append(found, candidate)
		}
	}
	return found
}

func toggleQuotes(text string) string {
	if unquoted, err := strconv.Unquote(text); err == nil {
		return unquoted
	}
	return strconv.Quote(text)
}

// scalarsOf returns the strings, keys and numbers of a JSON document, each as JSON.
func scalarsOf(document json.RawMessage) (scalars []string) {
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	for {
		token, err := decoder.Token()
		if err != nil {
			return scalars
		}
		switch token.(type) {
		case json.Number, string:
			text, _ := json.Marshal(token) // It has just been decoded.
			scalars = append(scalars, string(text))
		}
	}
}

// ScalarsOf returns the actor's id, and then the values in its claims and the keys of their
// objects, each as JSON.
func ScalarsOf(actor mutation.Actor) []string {
	id, _ := json.Marshal(actor.ID) // A string always has an encoding.
	scalars := []string{string(id)}
	claims := map[string]json.RawMessage{}
	_ = json.Unmarshal(query.Attributes(actor.ID, actor.Claims), &claims) // Attributes are an object.
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		scalars = append(scalars, scalarsOf(claims[name])...)
	}
	return scalars
}

// Controls returns a copy of a spelling for each respelled id, with a value in its place that names
// nothing. A guard that allows one lets that form of a value pass unchecked, as a list of denied
// values does, so its consent to the spelling itself is an oversight.
func Controls(in RowInput, spelling json.RawMessage) (controls []json.RawMessage) {
	var first, members map[string]json.RawMessage
	if json.Unmarshal(in.JSON, &first) != nil || json.Unmarshal(spelling, &members) != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		value, unused := members[name], unusedValues[in.Types[name].Kind]
		if unused == "" || bytes.Equal(value, first[name]) {
			continue
		}
		item := bytes.Trim(value, "[]")
		if bytes.HasPrefix(item, []byte(`"`)) {
			unused = strconv.Quote(unused)
		}
		replaced := maps.Clone(members)
		replaced[name] = bytes.Replace(value, item, []byte(unused), 1)
		control, _ := json.Marshal(replaced) // Its values are valid JSON.
		controls = append(controls, control)
	}
	return controls
}

// unusedNumber fits the 32 bits of a backend's own integer column.
const unusedNumber = "2147483629"

var unusedValues = map[row.Kind]string{
	row.Int: unusedNumber, row.Numeric: unusedNumber, row.Text: unusedNumber, row.Dynamic: unusedNumber,
	row.UUID: "FFFFFFFF-FFFF-4FFF-BFFF-FFFFFFFFFFFF",
}
