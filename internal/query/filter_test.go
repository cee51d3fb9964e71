package query_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// issuesWithFilter returns a definition that offers most columns, with its table and catalog.
func issuesWithFilter() (query.Definition, *row.Table, query.Catalog) {
	table := func(name string, columns ...string) *row.Table {
		t := &row.Table{Name: row.Name{Schema: "public", Table: name}, Key: []int{0}}
		oids := map[string]uint32{"state": 25, "title": 25, "name": 25, "due": 1082, "done": 16, "meta": 3802, "tags": 1009}
		for _, c := range columns {
			oid, known := oids[c]
			if !known {
				oid = 23
			}
			t.Columns = append(t.Columns, row.Column{Name: c, Type: pgType(oid, row.Locale)})
		}
		return t
	}
	tables := map[string]*row.Table{
		"issues": table("issues", "id", "project", "state", "priority", "title", "due", "done", "meta", "tags", "cost", "or"),
		"labels": table("labels", "id", "issue", "name", "cost"),
	}
	catalog := query.Catalog{
		Table:    func(n row.Name) (*row.Table, error) { return tables[n.Table], nil },
		Entities: map[string]query.Visibility{"issue": {From: "issues"}, "label": {From: "labels", Hide: []string{"cost"}}},
	}
	return query.Definition{
		Name: "q", Entity: "issue", From: "issues", Where: "project = $p", Order: "id", Page: query.Page{Size: 10},
		Columns: []string{"project", "state", "priority", "title", "due", "done", "meta", "tags", "or"},
		Filter:  []string{"state", "priority", "title", "due", "done", "labels.id", "labels.name"},
		Sort:    []string{"priority", "due", "title", "id", "count"},
		Include: map[string]query.Include{
			"labels": {Many: "label", By: "issue"}, "count": {Count: "label", By: "issue"},
			"first": {Many: "label", By: "issue", Limit: 1},
		},
	}, tables["issues"], catalog
}

// bindForm compiles and binds the form that an input chooses.
func bindForm(def query.Definition, table *row.Table, catalog query.Catalog, input string) (*query.Bound, error) {
	q, err := query.CompileWith(def, table, catalog)
	if err != nil {
		return nil, err
	}
	window, rest, err := q.Window(json.RawMessage(input))
	if err != nil {
		return nil, err
	}
	if q, err = query.CompileWith(def.In(window), table, catalog); err != nil {
		return nil, err
	}
	in, err := q.Input(rest, nil)
	if err != nil {
		return nil, err
	}
	return q.Bind(in)
}

func TestFilterAndSortRejectNamesThatCannotBeOffered(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ filter, sort, where, want string }{
		{filter: "cost", want: "filter: cost: the query does not show the column"},
		{filter: "labels.cost", want: "filter: labels.cost: the query does not show the column"},
		{filter: "Priority", want: "did you mean priority?"},
		{filter: "meta", want: "filter: meta: the column is json"},
		{filter: "tags", want: "filter: tags: the column is array"},
		{filter: "or", want: "and and or are operators"},
		{filter: "labels", want: "write labels.column"},
		{filter: "count", want: "include count is a count"},
		{filter: "first.id", want: "include first has a limit or an order"},
		{filter: "owner.id", want: `the query has no include "owner"`},
		{filter: "state", where: "state = $filter", want: "rename $filter"},
		{sort: "cost", want: "sort: cost: the query does not show the column"},
		{sort: "meta", want: "sort: meta: the column is json"},
		{sort: "labels.name", want: "include labels has several rows"},
		{sort: "due DESC", want: `has no column "due DESC"`},
		{sort: "-due", want: "list the name alone"},
		{sort: "relevance", want: "relevance needs a search"},
		{sort: "due", where: "state = $sort", want: "rename $sort"},
	} {
		def, table, catalog := issuesWithFilter()
		def.Where, def.Filter, def.Sort = c.where, nil, nil
		if c.filter != "" {
			def.Filter = []string{c.filter}
		} else {
			def.Sort = []string{c.sort}
		}
		if _, err := query.CompileWith(def, table, catalog); !errors.Is(err, query.ErrDefinition) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestInputsNamedFilterAndSortStayFreeWithoutTheKeys(t *testing.T) {
	t.Parallel()
	def, table, catalog := issuesWithFilter()
	def.Where, def.Filter, def.Sort = "state = $filter AND title = $sort", nil, nil
	if _, err := bindForm(def, table, catalog, `{"filter":"a","sort":"b"}`); err != nil {
		t.Error(err)
	}
}

func TestInvalidFiltersAndSortsNameTheirPath(t *testing.T) {
	t.Parallel()
	repeated := func(item string, n int) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }
	for members, want := range map[string]string{
		`"filter":{"cost":1}`:                                             "filter.cost: not among done, due, labels, priority, state, title, and, or",
		`"filter":{"nothing":1}`:                                          "filter.nothing: not among done,",
		`"filter":{"labels":{"some":{"cost":1}}}`:                         "filter.labels.some.cost: not among id, name, and, or",
		`"filter":{"labels":{"every":{}}}`:                                "filter.labels.every: not among some, none",
		`"filter":{"labels":7}`:                                           "filter.labels: an object with some or none is expected",
		`"filter":{"or":[{},{"state":{"like":"a"}}]}`:                     "filter.or[1].state.like: not among contains, gt, gte, in, lt, lte, not, notIn",
		`"filter":{"or":{"state":"a"}}`:                                   "filter.or: a list of filters is expected",
		`"filter":{"and":[null]}`:                                         "filter.and[0]: an object is expected",
		`"filter":"state = 'a'"`:                                          "filter: an object is expected",
		`"filter":{"state":["a"]}`:                                        "filter.state: one value is expected; a list belongs after in or notIn",
		`"filter":{"state":{"in":"a"}}`:                                   "filter.state.in: a list is expected",
		`"filter":{"state":{"in":["a",null]}}`:                            "filter.state.in: null can only stand alone",
		`"filter":{"due":{"lt":null}}`:                                    "filter.due.lt: null can only stand alone",
		`"filter":{"due":"soon"}`:                                         "such as 2027-01-31",
		`"filter":{"priority":{"gt":"high"}}`:                             "filter.priority.gt: ",
		`"filter":{"priority":{"contains":"1"}}`:                          "filter.priority.contains: the column is int, and contains needs text",
		`"filter":{"title":"a\u0000"}`:                                    "filter.title: ",
		`"filter":{"title":"` + strings.Repeat("a", 4097) + `"}`:          "filter.title: longer than 4096 bytes",
		`"filter":{"state":"a","state":"b"}`:                              `filter: parameter "state" is given twice`,
		`"filter":{"priority":{"in":` + repeated("1", 65) + `}}`:          "filter.priority.in: a list has at most 64 values",
		`"filter":{"or":` + repeated(`{}`, 17) + `}`:                      "filter.or: a filter has at most 16 conditions",
		`"filter":{"or":` + repeated(`{"done":true,"due":null}`, 9) + `}`: "filter.or[8].done: a filter has at most 16 conditions",
		`"filter":{"or":[{"and":[{"or":[{}]}]}]}`:                         "filter.or[0].and[0].or[0]: a filter has at most 3 levels",
		`"filter":{"or":` + repeated(`{"labels":{"some":{}}}`, 3) + `}`:   "filter.or[2].labels.some: a filter has at most 2 conditions with some or none",
		`"filter":{"state":"a"},"filter.v1":"b"`:                          `the query has no parameter "filter.v1"`,
		`"sort":["cost"]`:                                                 `sort[0]: "cost" is not among count, due, id, priority, title`,
		`"sort":["due; DROP TABLE issues"]`:                               "sort[0]: ",
		`"sort":["due","-due"]`:                                           "sort[1]: due is named twice",
		`"sort":["due","title","priority","id"]`:                          "sort: it has at most 3 columns",
		`"sort":"due"`:                                                    "sort: a list of names is expected",
		`"sort":["due"],"order":"newest"`:                                 "sort: it replaces order",
		`"sort":["due"],"from":{"id":1}`:                                  "from needs a value for due",
	} {
		def, table, catalog := issuesWithFilter()
		def.Orders = map[string]string{"newest": "id DESC"}
		if _, err := bindForm(def, table, catalog, `{"p":1,`+members+`}`); !errors.Is(err, query.ErrInput) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %v, want %q", members, err, want)
		}
	}
}

func TestEqualFiltersHaveOneInput(t *testing.T) {
	t.Parallel()
	seen := map[query.Input]string{}
	for _, equal := range [][]string{
		{`"limit":1`, `"filter":null,"sort":null`, `"filter":{},"sort":[]`, `"filter":{"state":{},"and":[{}],"or":[{},{"due":{}}]}`},
		{`"filter":{"state":{"in":["a","b"]},"done":true}`, `"filter":{ "done": true, "state": {"in": ["b", "a", "b"]} }`},
		{`"filter":{"state":"a"}`},
		{`"filter":{"and":[{"state":"a"}]}`, `"filter":{"and":[{},{"state":"a"}]}`},
		{`"filter":{"or":[{"state":"a"}]}`, `"filter":{"or":[{},{"state":"a"}]}`},
		{`"filter":{"title":"a"}`},
		{`"filter":{"state":{"not":"a"}}`},
		{`"sort":["due"]`},
		{`"sort":["-due"]`},
	} {
		for _, members := range equal {
			def, table, catalog := issuesWithFilter()
			b, err := bindForm(def, table, catalog, `{"p":1,`+members+`}`)
			if err != nil {
				t.Fatalf("%s: %v", members, err)
			}
			if members == equal[0] && seen[b.Input] == "" {
				seen[b.Input] = members
			}
			if seen[b.Input] != equal[0] {
				t.Errorf("%s has the input of %q, want that of %s", members, seen[b.Input], equal[0])
			}
		}
	}
}

func TestChoicesThatNeedTheDatabaseAreNamed(t *testing.T) {
	t.Parallel()
	q, err := query.CompileWith(issuesWithFilter())
	if err != nil {
		t.Fatal(err)
	}
	want := "[contains on state contains on title contains on labels.name sorting by count sorting by title]"
	if got := fmt.Sprint(q.RereadChoices()); got != want {
		t.Errorf("Rereads = %s, want %s", got, want)
	}
}

// However many ORs a predicate has, the tests beside them stay the key of each of its conditions.
func TestAccessKeepsTheTestsBesideManyORs(t *testing.T) {
	t.Parallel()
	def, table, catalog := issuesWithFilter()
	def.Input = map[string]query.Param{}
	for i := range 12 {
		def.Where += fmt.Sprintf(" AND ($a%d IS NULL OR priority <> $a%[1]d)", i)
		def.Input[fmt.Sprint("a", i)] = query.Param{Optional: true}
	}
	ors := strings.TrimSuffix(strings.Repeat(`{"or":[{"done":true},{"due":null}]},`, 8), ",")
	for _, input := range []string{`{"p":1}`, `{"p":1,"a3":2,"a7":5}`, `{"p":1,"filter":{"and":[` + ors + `]}}`} {
		b, err := bindForm(def, table, catalog, input)
		if err != nil {
			t.Fatal(err)
		}
		for project, want := range map[int64]bool{1: true, 2: false} {
			r := make(row.Row, len(table.Columns))
			r[1], r[3] = row.IntValue(project), row.IntValue(1)
			holds := false
			for _, a := range b.Access() {
				holds = holds || a.Holds(table, r)
				if a.Whole && input != `{"p":1}` {
					t.Errorf("%s: a key stands for the whole predicate", input)
				}
			}
			if holds != want {
				t.Errorf("%s: a row of project %d is selected: %t", input, project, holds)
			}
		}
	}
}

// An input is rejected as such, or its form compiles to SQL that has none of its text.
func FuzzFilter(f *testing.F) {
	for _, members := range []string{
		`"filter":{"state":{"in":["open","x'y"]},"or":[{"priority":{"gte":1,"lt":3}},{"due":null}]},"sort":["-priority","due"]`,
		`"filter":{"labels":{"some":{"or":[{"id":1},{"name":{"contains":"%\""}}]},"none":{}}},"sort":["count"]`,
		`"filter":{"and":[{"done":{"not":true}},{"or":[]}],"title":{"notIn":[]}},"sort":["-due"],"from":{"due":null,"id":1},"reverse":true`,
	} {
		f.Add(members)
	}
	def, table, catalog := issuesWithFilter()
	declared := regexp.MustCompile(`^(\s|[(),.<=>]|"(public|issues|labels|id|issue|name|project|state|priority|title|due|done)"|_s\d+|\$\d+|::[a-z0-9_.\[\]]+|[A-Z]+|E?'\\+'|1|t\b)*$`)
	f.Fuzz(func(t *testing.T, members string) {
		b, err := bindForm(def, table, catalog, `{"p":1,`+members+`}`)
		if err != nil {
			if !errors.Is(err, query.ErrInput) {
				t.Fatal(err)
			}
			return
		}
		if sql := b.PredicateSQL().SQL; !declared.MatchString(sql) {
			t.Fatalf("the statement has undeclared text: %s", sql)
		}
		b.Access()
	})
}
