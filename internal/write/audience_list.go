package write

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// examineTogether is [audience.examineEach] with one statement for many subjects. Without its
// input, a subquery may have to scan its table, which must not happen once for each row of a list.
func (a *audience) examineTogether(ctx context.Context, w witness, subjects []*subject, run admitter) (isComplete bool, _ error) {
	var keys []keyParts
	byKey := map[string]*subject{}
	for _, s := range subjects {
		if a.couldAdd(w.view, s) {
			key := s.keyParts()
			keys = append(keys, key)
			byKey[key.text()] = s
		}
	}
	var bounds []*query.Bound
	for _, group := range fewestGroups(keys, len(w.table.Key)) {
		bounds = append(bounds, a.admissionsOfKeys(w.view, group)...)
	}
	if len(bounds) == 0 {
		return true, nil
	}
	results, err := w.readEach(ctx, bounds, query.MaxKeys, run)
	if err != nil {
		return false, err
	}
	for _, result := range results {
		for _, r := range result.Rows {
			if s := byKey[keyPartsOf(w.table, r).text()]; s != nil {
				a.addWitnesses(ctx, trial{subject: s}, w, []row.Row{r})
			}
		}
	}
	return len(results) == len(bounds), nil
}

func (a *audience) admissionsOfKeys(v *view, keys []keyParts) (bounds []*query.Bound) {
	for some := range slices.Chunk(keys, query.MaxKeys) {
		b, err := v.bind(listsOf(some), a.attributes())
		if half := len(some) / 2; err != nil && half > 0 { // One key may be too long for an input.
			bounds = slices.Concat(bounds, a.admissionsOfKeys(v, some[:half]), a.admissionsOfKeys(v, some[half:]))
		}
		if err != nil {
			continue
		}
		bounds = append(bounds, atTime(b, a.at))
	}
	return bounds
}

// keyParts has the value of each column of a primary key.
type keyParts []json.RawMessage

func (s *subject) keyParts() (key keyParts) {
	params := fieldsOf(json.RawMessage(s.key))
	for i := range s.table.Key {
		key = append(key, params.value(query.KeyParam+strconv.Itoa(i)))
	}
	return key
}

func keyPartsOf(t *row.Table, r row.Row) (key keyParts) {
	for _, i := range t.Key {
		key = append(key, row.AppendJSON(nil, t.Columns[i].Type, r[i]))
	}
	return key
}

func (key keyParts) text() string {
	var text []byte
	for _, part := range key {
		text = append(text, marshaled(part)...)
		text = append(text, ',')
	}
	return string(text)
}

// fewestGroups returns groups of keys that differ in only one column, such as the lines of each
// order. A list for each column then selects exactly the rows of a group.
func fewestGroups(keys []keyParts, columns int) (fewest [][]keyParts) {
	for differing := range columns {
		var groups [][]keyParts
		positions := map[string]int{}
		for _, key := range keys {
			shared := key.without(differing).text()
			if _, isKnown := positions[shared]; !isKnown {
				positions[shared] = len(groups)
				groups = append(groups, nil)
			}
			groups[positions[shared]] = append(groups[positions[shared]], key)
		}
		if fewest == nil || len(groups) < len(fewest) {
			fewest = groups
		}
	}
	return fewest
}

func (key keyParts) without(column int) (rest keyParts) {
	for i, part := range key {
		if i != column {
			rest = append(rest, part)
		}
	}
	return rest
}

// listsOf returns the input of an admission for keys that differ in only one column.
func listsOf(group []keyParts) json.RawMessage {
	lists := map[string][]json.RawMessage{}
	for n, key := range group {
		for i, part := range key {
			name := query.KeysParam + strconv.Itoa(i)
			if n == 0 || !slices.Equal(part, group[0][i]) {
				lists[name] = append(lists[name], part)
			}
		}
	}
	input, _ := json.Marshal(lists) // The parts are valid JSON.
	return input
}
