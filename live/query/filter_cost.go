package query

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/live/row"
)

// rereadChoices implements [plans.Query.RereadChoices]. It compiles a form for each listed name.
func (s splitter) rereadChoices() (choices []string) {
	q := s.whole
	if q.Class == Rerun { // No choice makes that worse.
		return nil
	}
	try := func(choice string, w Window) bool {
		form, err := CompileWith(s.def.In(w), s.table, s.catalog)
		rereads := err == nil && form.Class == Rerun
		if rereads {
			choices = append(choices, choice)
		}
		return rereads
	}
	for _, c := range q.FilterColumns() {
		name := strings.TrimPrefix(c.Include+"."+c.Column.Name, ".")
		switch {
		case try("any test of "+name, q.formTesting(c, equalityFormat)):
		case c.Column.Type.Kind == row.Text:
			try("contains on "+name, q.formTesting(c, filterOperators["contains"]))
		default:
			try("a range of "+name, q.formTesting(c, filterOperators["lt"]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(q.offer.sort)) {
		try("sorting by "+name, Window{sort: q.offer.sort[name].sql})
	}
	return choices
}

// formTesting returns the window of a filter that has one test, in the format of its operator.
func (q *Query) formTesting(c FilterColumn, format string) Window {
	const value = "$" + filterPrefix + "v1"
	own := q.offer.filter
	if c.Include == "" {
		return Window{filter: fmt.Sprintf(format, own.columns[c.Column.Name].sql, value)}
	}
	related := own.includes[c.Include]
	test := fmt.Sprintf(format, related.columns[c.Column.Name].sql, value)
	return Window{filter: related.exists([]string{test})}
}
