package query

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// This file lists what clients may filter and sort a query by, and finds the choices that are
// costly. The generator of types uses the list, and doctor reports the costs. Take
//
//	filter: [state, title]
//	sort: [created, title]
//
// Memory can decide a test of state, so such a result follows changes without a read. It cannot
// sort titles by the database's collation. Doctor therefore says that "sorting by title" makes the
// result re-run, which means that it is read again after each change that may concern it.
//
// Nothing here predicts that. Each choice is compiled, and the class of the result is looked up.
//
// Terms:
//
//   - The offer is the columns and includes that a query lists in filter and sort.
//   - A choice is one test of a column, or one sort.
//   - A [Window] has the SQL of a client's filter and sort, with parameters in place of values. The
//     query that is compiled with a window is a form.
//   - A [splitter] has what it takes to compile the query again.

// OfferedSort describes a name of [Definition.Sort] to clients, by its ascending order.
type OfferedSort struct {
	*Ordering
	NullsLast bool `json:"nullsLast,omitempty"`
	// Following takes the place of Keys if the primary key follows the last direction of a sort.
	// A client that does not know this finds no keys, and leaves the order to the server.
	Following []OrderingKey `json:"following,omitempty"`
}

// orderFor returns the whole order of a sort by one column.
func (q *Query) orderFor(by sortColumn, descending bool) []row.OrderKey {
	_, key := by.in(descending)
	return totalOrder(q.Table, []row.OrderKey{key})
}

// Sorts returns the description of each name that clients may sort by.
func (q *Query) Sorts() map[string]OfferedSort {
	sorts := map[string]OfferedSort{}
	for name, by := range q.offer.sort {
		sort := OfferedSort{Ordering: q.ordering(q.orderFor(by, false)), NullsLast: by.nullsLast}
		if q.dialect().NoIncrementalSort {
			sort.Following = sort.Keys
			sort.Keys = []OrderingKey{}
		}
		sorts[name] = sort
	}
	return sorts
}

// OfferedColumn is a column that a filter may test.
type OfferedColumn struct {
	row.Column
	// Include names the include whose rows have it. It is empty for the query's own table.
	Include string
	// Described is what clients are told about its type.
	Described PredicateColumn
}

// FilterColumns returns the offered columns of the query's table, and then those of its includes.
func (q *Query) FilterColumns() (all []OfferedColumn) {
	add := func(include string, f *filterable) {
		for _, name := range slices.Sorted(maps.Keys(f.columns)) {
			column := f.columns[name].Column
			described := columnOf(column.Type)
			described.Loose = f.columns[name].folding != row.FoldsNothing
			all = append(all, OfferedColumn{Column: column, Include: include, Described: described})
		}
	}
	if own := q.offer.filter; own != nil {
		add("", own)
		for _, name := range slices.Sorted(maps.Keys(own.includes)) {
			add(name, &own.includes[name].filterable)
		}
	}
	return all
}

// RereadChoices names the choices that make a result re-run, such as "sorting by title". It
// compiles a form for each, but asks no database.
func (q *Query) RereadChoices() []string { return q.origin.offline().rereadChoices() }

// rereadChoices names the choices that make a result re-run. For a column it tries an equality, and
// then either contains or a range, and names the first that is costly.
func (s splitter) rereadChoices() (choices []string) {
	q := s.whole
	if q.Class == Rerun { // No choice makes that worse.
		return nil
	}
	// try compiles a form, and records its choice if it is costly.
	try := func(choice string, w Window, namesInclude bool) bool {
		def := Definition{Name: s.def.Name} // Its conditions and includes would only take time.
		if namesInclude {
			def = s.def
		}
		form, err := CompileWith(def.In(w), s.table, s.catalog)
		rereads := err == nil && form.Class == Rerun
		if rereads {
			choices = append(choices, choice)
		}
		return rereads
	}
	for _, c := range q.FilterColumns() {
		name := strings.TrimPrefix(c.Include+"."+c.Column.Name, ".")
		test := func(choice, format string) bool { return try(choice+name, q.formTesting(c, format), c.Include != "") }
		switch {
		case test("any test of ", equalityFormat):
		case c.Column.Type.Kind == row.Text:
			test("contains on ", filterOperators["contains"])
		default:
			test("a range of ", filterOperators["lt"])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(q.offer.sort)) {
		by := q.offer.sort[name]
		try("sorting by "+name, Window{sort: by.sql}, q.isTerm(by.key))
	}
	return choices
}

// formTesting returns the window of a filter that has one test, in the format of its operator.
func (q *Query) formTesting(c OfferedColumn, format string) Window {
	value := "$" + filterPrefix + "v1"
	if format == filterOperators["lt"] && (filterColumn{Column: c.Column}).holdsUntypedTimes() {
		value = "$" + instantPrefix + "1"
	}
	own := q.offer.filter
	if c.Include == "" {
		return Window{filter: fmt.Sprintf(format, own.columns[c.Column.Name].sql, value)}
	}
	related := own.includes[c.Include]
	test := fmt.Sprintf(format, related.columns[c.Column.Name].sql, value)
	return Window{filter: related.exists([]string{test})}
}
