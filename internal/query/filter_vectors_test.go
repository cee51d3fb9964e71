package query_test

import (
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// filterVectors is spec/vectors/filter.json. The browser package runs the same cases on what
// Templates tells it about the columns.
type filterVectors struct {
	Templates map[string]filterTemplate // by engine
	Rows      []map[string]json.RawMessage
	Cases     []struct {
		Name    string
		Engine  string // empty for all
		Input   json.RawMessage
		IDs     []int64
		Invalid bool
	}
}

type filterTemplate struct {
	Filter map[string]query.PredicateColumn
	Sort   map[string]filterSort
}

type filterSort struct {
	query.Ordering
	NullsLast bool
	Following []query.OrderingKey
}

func filterVectorTable(engine row.Engine) *row.Table {
	text, number, flag := pgType(25, row.C), pgType(20, 0), pgType(16, 0)
	if engine == row.SQLite {
		text = row.SQLiteType("TEXT", "", false)
		number = row.SQLiteType("INTEGER", "", false)
		flag = row.SQLiteType("BOOLEAN", "", false)
	}
	if engine == row.MySQL { // Its texts keep the collation C here, so that memory can sort them.
		text.Engine, number.Engine, flag.Engine = engine, engine, engine
	}
	return table(engine, []testColumn{
		{name: "state", typ: text},
		{name: "priority", typ: number},
		{name: "due", typ: text},
		{name: "title", typ: text},
		{name: "done", typ: flag},
	})
}

func (v *filterVectors) rowsOf(t *testing.T, tab *row.Table) (rows []row.Row) {
	t.Helper()
	for _, cells := range v.Rows {
		var r row.Row
		for _, c := range tab.Columns {
			value, err := row.ParseJSON(c.Type, cells[c.Name])
			if err != nil {
				t.Fatal(err)
			}
			r = append(r, value)
		}
		rows = append(rows, r)
	}
	return rows
}

// chosenIDs returns the keys of the rows that an input selects, in its order.
func chosenIDs(declared *query.Query, input json.RawMessage, rows []row.Row) (ids []int64, err error) {
	window, rest, err := declared.Window(input)
	if err != nil {
		return nil, err
	}
	q, err := query.Compile(declared.Definition.In(window), declared.Table)
	if err != nil {
		return nil, err
	}
	in, err := q.Input(rest, nil)
	if err != nil {
		return nil, err
	}
	bound, err := q.Bind(in)
	if err != nil {
		return nil, err
	}
	for _, r := range slices.SortedFunc(slices.Values(rows), q.Order.Compare) {
		if bound.Match(r) == query.True {
			ids = append(ids, r[0].Int())
		}
	}
	return ids, nil
}

func TestFiltersAndSortsOfTheSharedVectors(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../spec/vectors/filter.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors filterVectors
	if err := json.Unmarshal(text, &vectors); err != nil {
		t.Fatal(err)
	}
	for _, engine := range []row.Engine{row.PostgreSQL, row.SQLite, row.MySQL} {
		tab := filterVectorTable(engine)
		q, err := query.Compile(query.Definition{
			Name: "issues", Entity: "issue",
			Filter: []string{"state", "priority", "due", "title", "done"},
			Sort:   []string{"id", "state", "priority", "due NULLS LAST"},
		}, tab)
		if err != nil {
			t.Fatal(err)
		}
		template := filterTemplate{Filter: map[string]query.PredicateColumn{}}
		sorts, _ := json.Marshal(q.Sorts())
		if err := json.Unmarshal(sorts, &template.Sort); err != nil {
			t.Fatal(err)
		}
		for _, c := range q.FilterColumns() {
			template.Filter[c.Column.Name] = c.Described
		}
		if !reflect.DeepEqual(template, vectors.Templates[engine.String()]) {
			described, _ := json.Marshal(template)
			t.Errorf("%s: the file has another template than %s", engine, described)
		}
		rows := vectors.rowsOf(t, tab)
		for _, c := range vectors.Cases {
			if c.Engine != "" && c.Engine != engine.String() {
				continue
			}
			ids, err := chosenIDs(q, c.Input, rows)
			if c.Invalid && !errors.Is(err, query.ErrInput) {
				t.Errorf("%s: %s: %v, %v; want %v", engine, c.Name, ids, err, query.ErrInput)
			}
			if !c.Invalid && (err != nil || !slices.Equal(ids, c.IDs)) {
				t.Errorf("%s: %s: %v, %v; want %v", engine, c.Name, ids, err, c.IDs)
			}
		}
	}
}
