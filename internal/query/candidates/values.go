package candidates

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// searchBytes is how much of a text is searched for, unless the input has a lower bound.
const searchBytes = 48

// valuesFor returns values of the input, as JSON, that have a source's relation to its stored
// values. start is that of [startOfRow].
func (in Input) valuesFor(s Source, stored []row.Value, start row.Value) (all []string) {
	switch {
	case s.Relation == Unlike:
		return []string{`"qzxj"`} // Hardly any text has these letters.
	case s.Relation == Part && in.List:
		return nil
	}
	for _, v := range stored {
		if s.Relation.isLower() && precedes(start, v) {
			all = append(all, in.bounds(s, start)...)
		}
		if v.IsNull() {
			continue
		}
		switch s.Relation {
		case Equal:
			all = append(all, in.equals(s, v)...)
		case FieldName, FieldValue:
			all = append(all, in.fields(s, v)...)
		case Member:
			all = append(all, s.members(v)...)
		case Part:
			all = append(all, quote(in.beginning(in.withoutAffixes(v.String()))))
		case Pattern:
			all = append(all, quote(in.beginning(v.String())+"%"))
		default:
			all = append(all, in.bounds(s, v)...)
		}
	}
	switch s.Relation {
	case Part:
		all = append(all, `""`)
	case Pattern:
		all = append(all, `"%"`)
	}
	return all
}

// equals returns the inputs that may equal a value, once the query has joined them to other texts.
func (in Input) equals(s Source, v row.Value) []string {
	if v.Kind() != row.Text && in.Type.Kind == row.Text {
		return []string{s.encode(v), quote(v.String())}
	}
	if v.Kind() == row.Numeric && in.Type.Kind == row.Int { // 2.00 is 2.
		return []string{row.Canonical(v, row.C).String()}
	}
	if v.Kind() != row.Text || in.Extractor == nil && !s.AnyCase {
		return []string{s.encode(v)}
	}
	text := v.Text()
	if in.Extractor != nil {
		if groups := in.Extractor.FindStringSubmatch(text); len(groups) > 1 {
			text = groups[1]
		}
	}
	if s.AnyCase {
		return []string{quote(text), quote(strings.ToLower(text)), quote(strings.ToUpper(text))}
	}
	return []string{quote(text)}
}

// fields returns the names or the values of the members of an object that are not null. Both come
// in the same order, so the best candidate has a name with its own value.
func (in Input) fields(s Source, v row.Value) (all []string) {
	var object map[string]json.RawMessage
	_ = json.Unmarshal([]byte(s.document(v)), &object) // Any other value has no members.
	for _, name := range slices.Sorted(maps.Keys(object)) {
		switch value := string(object[name]); {
		case value == "null":
		case s.Relation == FieldName:
			all = append(all, quote(name))
		case in.Type.Kind == row.Text && !strings.HasPrefix(value, `"`):
			all = append(all, quote(value))
		default:
			all = append(all, value)
		}
	}
	return all
}

func (in Input) withoutAffixes(text string) string {
	for _, affix := range in.Affixes {
		rest, isPrefix := strings.CutPrefix(text, affix)
		if !isPrefix {
			rest = strings.TrimSuffix(text, affix)
		}
		text = rest
	}
	return text
}

// wholeLists returns a list of all items for each stored array, as tags <@ $allowed needs.
func (in Input) wholeLists(s Source, stored []row.Value) (lists []string) {
	if !in.List || s.Relation != Member {
		return nil
	}
	for _, v := range stored {
		if items := s.members(v); len(items) > 1 {
			lists = append(lists, "["+strings.Join(items, ",")+"]")
		}
	}
	return lists
}

func (s Source) encode(v row.Value) string { return string(row.AppendJSON(nil, s.Type, v)) }

func (s Source) document(v row.Value) string {
	if v.Kind() == row.Text { // SQLite keeps JSON in text.
		return v.Text()
	}
	return s.encode(v)
}

// members returns the items of an array, or the keys of an object. A JSON value also contains
// itself.
func (s Source) members(v row.Value) (all []string) {
	document := s.document(v)
	if v.Kind() == row.JSON {
		all = append(all, document)
	}
	var items []json.RawMessage
	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(document), &items) != nil {
		_ = json.Unmarshal([]byte(document), &object) // Any other value has no members.
	}
	for _, item := range items {
		all = append(all, string(item))
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		all = append(all, quote(key))
	}
	return all
}

func quote(text string) string {
	quoted, _ := json.Marshal(text) // A string always has an encoding.
	return string(quoted)
}

// beginning ends with a whole word if it can, since a search may find only those.
func (in Input) beginning(text string) string {
	most := searchBytes
	if in.MaxBytes > 0 {
		most = min(most, in.MaxBytes-len("%"))
	}
	if len(text) <= most {
		return text
	}
	if space := strings.LastIndexByte(text[:most+1], ' '); space > most/2 {
		return text[:space]
	}
	return strings.ToValidUTF8(text[:most], "")
}
