package query

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

const maxSortColumns = 3

// takeSort removes the sort from an input. It returns the order as a text of declared names, and
// its keys. Both are empty if the input chooses no sort.
func (q *Query) takeSort(given values) (text string, keys []row.OrderKey, err error) {
	raw := given["sort"]
	delete(given, "sort")
	var names []string
	switch {
	case raw != nil && json.Unmarshal(raw, &names) != nil:
		return "", nil, errors.New(`sort: a list of names is expected, each with a "-" before it to descend`)
	case len(names) == 0:
		return "", nil, nil
	case len(names) > maxSortColumns:
		return "", nil, fmt.Errorf("sort: it has at most %d columns", maxSortColumns)
	case len(q.Definition.Orders) > 0 && !isAbsent(given["order"]):
		return "", nil, errors.New("sort: it replaces order, so give only one of them")
	}
	var items []string
	for i, signed := range names {
		name, descends := strings.CutPrefix(signed, "-")
		by, listed := q.offer.sort[name]
		if !listed {
			allowed := strings.Join(slices.Sorted(maps.Keys(q.offer.sort)), ", ")
			return "", nil, fmt.Errorf("sort[%d]: %.64q is not among %s", i, name, allowed)
		}
		if slices.ContainsFunc(keys, func(k row.OrderKey) bool { return k.Column == by.key.Column }) {
			return "", nil, fmt.Errorf("sort[%d]: %s is named twice", i, name)
		}
		item, key := by.in(descends)
		items = append(items, item)
		keys = append(keys, key)
	}
	return strings.Join(items, ", "), totalOrder(q.Table, keys), nil
}
