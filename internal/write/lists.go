package write

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// item has the parameters of one item of a list: $item, or each $item.NAME.
type item map[string]json.RawMessage

// readLists checks the names in the input of steps, and returns the items of its lists by name.
func (w *Write) readLists(in input) (map[string][]item, error) {
	var names []string
	itemParams := map[string][]string{} // of all steps that share a list
	for _, s := range w.steps {
		names = append(names, s.inputs...)
		if s.Each != "" {
			names = append(names, s.list())
			itemParams[s.list()] = append(itemParams[s.list()], s.itemParams...)
		}
	}
	if err := in.known(names); err != nil {
		return nil, err
	}
	lists := map[string][]item{}
	for _, s := range w.steps {
		if _, read := lists[s.list()]; s.Each == "" || read {
			continue
		}
		items, err := readList(s.list(), in.given[s.list()], itemParams[s.list()])
		if err != nil {
			return nil, err
		}
		in.markDefaulted(s.list(), items)
		lists[s.list()] = items
	}
	return lists, nil
}

func readList(name string, raw json.RawMessage, params []string) ([]item, error) {
	var values []json.RawMessage
	if json.Unmarshal(raw, &values) != nil || values == nil {
		return nil, fmt.Errorf("%s must be a list, which may be empty", name)
	}
	if len(values) > maxItems {
		return nil, fmt.Errorf("%s has %d items, and at most %d fit one mutation: send them in several", name, len(values), maxItems)
	}
	items := make([]item, len(values))
	for i, value := range values {
		items[i] = item{}
		if slices.Contains(params, itemParam) {
			items[i][itemParam] = value
		}
		if !slices.ContainsFunc(params, func(param string) bool { return param != itemParam }) {
			continue
		}
		given, err := members(value)
		if err != nil || value[0] != '{' {
			return nil, fmt.Errorf("%s[%d] must be an object that has each name once", name, i)
		}
		for member, v := range given {
			if !slices.Contains(params, itemPrefix+member) {
				known := strings.ReplaceAll(strings.Join(slices.Compact(slices.Sorted(slices.Values(params))), ", "), itemPrefix, "")
				return nil, fmt.Errorf("%s[%d] has no parameter %.64q: want %s", name, i, member, known)
			}
			items[i][itemPrefix+member] = v
		}
	}
	return items, nil
}
