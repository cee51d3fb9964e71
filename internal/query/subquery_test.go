package query_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// catalogOf resolves every name to one table, except for members.
func catalogOf(t *row.Table) query.Catalog {
	members := &row.Table{Name: row.Name{Schema: "app", Table: "members"}, Engine: t.Engine, Key: []int{0}, Columns: []row.Column{{Name: "who", Type: t.Columns[0].Type}}}
	c := query.Catalog{
		Table: func(n row.Name) (*row.Table, error) {
			return map[bool]*row.Table{false: t, true: members}[n.Table == "members"], nil
		},
		Entities: map[string]query.Visibility{
			"post": {From: "posts", Visible: "mine(id)"}, "guarded": {From: "members", Policy: true}, "chosen": {From: "members", Visible: "who = $x"},
			"self": {From: "members", Write: "who IN WRITABLE self"},
			"a":    {From: "members", Visible: "who IN VISIBLE b"}, "b": {From: "members", Visible: "who IN VISIBLE a"},
		},
		Rules: map[string]query.Rule{
			"mine": {Name: "mine", Args: []string{"x"}, Where: "$x = $actor.id"}, "peek": {Name: "peek", Where: "done"},
			"r12": {Name: "r12", Args: []string{"x"}, Where: "$x = 'a'"},
		},
	}
	for i := range 12 {
		name := fmt.Sprint("r", i)
		c.Rules[name] = query.Rule{Name: name, Args: []string{"x"}, Where: fmt.Sprintf("r%d($x || $x || $x || $x)", i+1)}
	}
	return c
}

func TestBadSubqueriesAreRejectedWithAHint(t *testing.T) {
	t.Parallel()
	for where, want := range map[string]string{
		"id IN (SELECT id FROM members)":                             `where at 15: table app.members has no column "id"`,
		"EXISTS (SELECT 1 FROM posts p WHERE p.org = org)":           "compared with itself: write outer.org",
		"EXISTS (SELECT 1 FROM posts a, posts b WHERE done)":         "ambiguous",
		"EXISTS (SELECT 1 FROM posts LEFT JOIN members ON who = id)": "where at 29: LEFT is not supported in a subquery: use an inner JOIN",
		"EXISTS (SELECT count(*) FROM members)":                      "always gives one row",
		"id IN (SELECT who FROM members LIMIT 1)":                    "LIMIT is not supported",
		"(id, org) IN (SELECT id, org FROM posts)":                   "use EXISTS",
		"id IN VISIBLE a":        "cycle: entity a -> entity b -> entity a",
		"id IN VISIBLE guarded":  "has a policy",
		"id IN WRITABLE guarded": "has a policy, which WRITABLE",
		"id IN WRITABLE post":    "WRITABLE needs one",
		"id IN WRITABLE self":    "cycle: entity self (update rule)",
		"id IN VISIBLE chosen":   "$x is neither an argument nor a claim",
		"id IN VISIBLE post":     "key has several columns",
		"id IN VISIBLE typo":     `no entity "typo"`,
		"peek()":                 "pass it as an argument",
		"mine()":                 "expected mine(x)",
		"r0(title)":              "after expanding rules",
		"id = auth.uid()":        "use $actor",
		"created < now()":        "write $now",
		strings.Repeat("EXISTS (SELECT 1 FROM members WHERE ", 9) + "TRUE" + strings.Repeat(")", 9): "more than 8 levels",
		strings.Repeat("lower(", 99) + "id" + strings.Repeat(")", 99) + " = 'a'":                    "more than 64 levels",
	} {
		_, err := query.CompileWith(query.Definition{Name: "q", Where: where}, posts(), catalogOf(posts()))
		if !errors.Is(err, query.ErrDefinition) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", where, err, want)
		}
	}
}

func TestClientsLearnNothingOfInnerTables(t *testing.T) {
	t.Parallel()
	const in = "id IN (SELECT who FROM members WHERE who <> 'secret')"
	q, err := query.CompileWith(query.Definition{Name: "q", Where: in, EntityVisible: in}, posts(), catalogOf(posts()))
	if err != nil {
		t.Fatal(err)
	}
	got, _ := json.Marshal(q.Predicate().Where)
	if string(got) != `{"op":"and","args":[{"op":"set","column":"id","exact":false},{"op":"const","value":true}]}` {
		t.Errorf("got %s", got)
	}
}

func TestClaims(t *testing.T) {
	t.Parallel()
	actor := `{"id":"5","role":"admin","roles":["a","b"],"level":3,"ok":true,"o":{"id":7},"https://example.com/org":7,"custom:org":"7","many":[` + strings.Repeat("1,", 99) + `7]}`
	r := make(row.Row, len(posts().Columns))
	r[1], r[9] = row.IntValue(7), row.IntValue(7)
	for want, conditions := range map[query.Truth][]string{
		query.True: {
			`org = $actor.o.id`, `org = $actor."https://example.com/org"`, `Mixed = $actor.custom:org`, `org IN $actor.many`, `$actor.role = 'admin'`, `'b' IN $actor.roles`,
			`'c' NOT IN $actor.roles`, `'admin' = ANY($actor.role)`, `$actor.role IN ('x', 'admin')`, `$actor.level BETWEEN 2 AND 10`, `$actor.ok = TRUE`, `$actor.id = 5`,
			`$actor.o IS NOT NULL`, `$actor.none IS DISTINCT FROM 'a'`, `$actor.none IS NOT TRUE`,
		},
		query.False: {`$actor.role = 'Admin'`, `'c' IN $actor.roles`, `'adm' IN $actor.role`, `$actor.level > 3`},
		query.Unknown: {
			`org = $actor.o.id.x`, `$actor.none <> 'a'`, `'a' NOT IN $actor.none`, `$actor.roles <> 'a'`, `NOT $actor.role = 1`, `$actor.none = $actor.other`, `$actor.o = $actor.o`,
		},
	} {
		for _, condition := range conditions {
			q, err := query.Compile(query.Definition{Name: "q", Visible: condition}, posts())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := q.Input([]byte(`{"actor.?0":true}`), nil); err == nil {
				t.Error("an input set the outcome of a claim test")
			}
			in, err := q.Input(nil, []byte(actor))
			if err != nil {
				t.Fatal(condition, err)
			}
			if b, err := q.Bind(in); err != nil || b.Match(r) != want || q.Class != query.Routed {
				t.Errorf("%s is not %v (%v)", condition, want, err)
			}
		}
	}
}
