package route

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

type entry struct {
	bound    *query.Bound
	postings Postings[entry]
}

func items() *row.Table {
	return &row.Table{
		Name: row.Name{Schema: "public", Table: "items"},
		Columns: []row.Column{
			{Name: "id", Type: row.Type{Kind: row.Int}, NotNull: true},
			{Name: "org", Type: row.Type{Kind: row.Int}},
			{Name: "price", Type: row.Type{Kind: row.Int}},
			{Name: "title", Type: row.Type{Kind: row.Text}},
			{Name: "done", Type: row.Type{Kind: row.Bool}},
		},
		Key: []int{0},
	}
}

func item(org, price int64) row.Row {
	return row.Row{row.IntValue(1), row.IntValue(org), row.IntValue(price), row.TextValue(""), row.BoolValue(false)}
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func randomItem(rng *rand.Rand) row.Row {
	r := item(rng.Int64N(4), rng.Int64N(20))
	if rng.IntN(8) == 0 {
		r[2] = row.Value{}
	}
	r[3] = row.TextValue(pick(rng, "a", "ab", "b", "ba", "c"))
	r[4] = row.BoolValue(rng.IntN(2) == 0)
	return r
}

func randomInput(rng *rand.Rand, q *query.Query) json.RawMessage {
	limits := map[string]int{"org": 4, "p": 8, "q": 8}
	var members []string
	for _, name := range q.Params() {
		members = append(members, fmt.Sprintf("%q:%d", name, rng.IntN(limits[name])))
	}
	return json.RawMessage("{" + strings.Join(members, ",") + "}")
}

// compareIndex compares the entries that the index names for a change with those that match. It
// returns how many were named, how many match, and for how many the index could decide.
func compareIndex(t *testing.T, x *Index[entry], entries []*entry, old, now row.Row) (total, matching, decided int) {
	t.Helper()
	named := map[*entry]Verdict{}
	x.Candidates(old, now, func(en *entry, v Verdict) {
		if _, ok := named[en]; !ok {
			named[en] = v
		}
	})
	for _, en := range entries {
		did, does := old != nil && en.bound.Match(old) == query.True, now != nil && en.bound.Match(now) == query.True
		v, ok := named[en]
		if did || does {
			matching++
		}
		if v != Unknown {
			decided++
		}
		if !ok && (did || does) || v == Matches && !does || v == Left && (does || !did) {
			t.Fatalf("%s %s, named %v as %d for %v -> %v", en.bound.Query.Definition.Where, en.bound.Input.Text, ok, v, old, now)
		}
	}
	for en := range named {
		if !slices.Contains(entries, en) {
			t.Fatal("an entry that was removed is named")
		}
	}
	return len(named), matching, decided
}

// The index names the entries that a search through all entries finds, while entries come and go.
// Shows S16.
func TestTheIndexNamesEveryEntryThatMatches(t *testing.T) {
	t.Parallel()
	rng := testenv.NewRand(testenv.Seed(t), 1)
	tb := items()
	x := New[entry](tb)
	var queries []*query.Query
	for _, where := range []string{
		"org = $org", "org = $org AND price = $p", "price BETWEEN $p AND $q", "price > $p", "price <= $q", "price < $p OR price > $q", "title LIKE 'a%'", "title LIKE 'ab%' OR title = 'c'", "done", "NOT done AND org IN (0, $org)",
		"price IS NULL", "org = $org AND title IN ('a', 'b') AND price > $p", "price > $p AND price < $q", "", "org <> $org",
	} {
		q, err := query.Compile(query.Definition{Name: "q", From: "items", Where: where}, tb)
		if err != nil {
			t.Fatal(err)
		}
		queries = append(queries, q)
	}
	var entries []*entry
	total, matching, decided := 0, 0, 0
	for step := range testenv.Size(1500, 20_000) {
		switch k := rng.IntN(10); {
		case k < 2:
			q := pick(rng, queries...)
			in, err := q.Input(randomInput(rng, q), nil)
			if err != nil {
				t.Fatal(err)
			}
			b, err := q.Bind(in)
			if err != nil {
				t.Fatal(err)
			}
			en := &entry{bound: b}
			x.Add(en, &en.postings, b.Access())
			entries = append(entries, en)
		case k < 4 && len(entries) > testenv.Size(150, 400) || k < 1 && len(entries) > 0:
			i := rng.IntN(len(entries))
			x.Remove(&entries[i].postings)
			entries = slices.Delete(entries, i, i+1)
		default:
			old, now := randomItem(rng), randomItem(rng)
			switch rng.IntN(3) {
			case 0:
				old = nil
			case 1:
				now = nil
			}
			n, m, d := compareIndex(t, x, entries, old, now)
			total, matching, decided = total+n, matching+m, decided+d
			c, partial := rng.IntN(len(tb.Columns)), randomItem(rng)
			partial[c] = row.AbsentValue()
			uses := slices.ContainsFunc(entries, func(en *entry) bool {
				return slices.ContainsFunc(en.bound.Access(), func(a query.Access) bool {
					return slices.Contains(a.Columns, c) || a.Range != nil && a.Range.Column == c
				})
			})
			if x.Decides(partial) == uses {
				t.Fatalf("step %d: the index looks at column %d: %v", step, c, uses)
			}
		}
	}
	t.Logf("%d candidates for %d that match, %d decided", total, matching, decided)
	if 2*total > 3*matching || 2*decided < matching {
		t.Errorf("%d candidates for %d that match, %d decided", total, matching, decided)
	}
	for _, en := range entries {
		x.Remove(&en.postings)
	}
	if !x.Empty() || slices.ContainsFunc(x.uses, func(n int) bool { return n != 0 }) {
		t.Error("postings are left")
	}
}

// Two tuples have the same hash.
// Shows S16.
func TestEqualHashesAreToldApart(t *testing.T) {
	t.Parallel()
	tb := items()
	x := New[entry](tb)
	q, err := query.Compile(query.Definition{Name: "q", From: "items", Where: "org = $org AND price = $p"}, tb)
	if err != nil {
		t.Fatal(err)
	}
	org := func(v int64) uint64 { return mix(x.hash([]row.Value{row.IntValue(v)}), uint64(row.Int)) }
	p, o, inverse := org(1), org(2), uint64(1)
	for range 6 { // of an odd number, modulo 2^64
		inverse *= 2 - 0x9e3779b97f4a7c15*inverse
	}
	twin := int64(o ^ (mix(p, 3)^o>>29)*inverse)
	var entries []*entry
	for _, input := range []string{`{"org":1,"p":3}`, fmt.Sprintf(`{"org":2,"p":"%d"}`, twin)} {
		in, err := q.Input(json.RawMessage(input), nil)
		if err != nil {
			t.Fatal(err)
		}
		b, err := q.Bind(in)
		if err != nil {
			t.Fatal(err)
		}
		en := &entry{bound: b}
		entries = append(entries, en)
		x.Add(en, &en.postings, b.Access())
	}
	if n := len(x.keys[0].buckets); n != 1 {
		t.Fatalf("%d hashes", n)
	}
	a, b := item(1, 3), item(2, twin)
	for _, c := range []struct {
		old, now row.Row
		want     map[*entry]Verdict
	}{
		{nil, a, map[*entry]Verdict{entries[0]: Matches}},
		{b, nil, map[*entry]Verdict{entries[1]: Left}},
		{a, b, map[*entry]Verdict{entries[0]: Left, entries[1]: Matches}},
	} {
		got := map[*entry]Verdict{}
		x.Candidates(c.old, c.now, func(en *entry, v Verdict) { got[en] = v })
		if !maps.Equal(got, c.want) {
			t.Errorf("%v -> %v: %v, want %v", c.old, c.now, got, c.want)
		}
	}
	for _, en := range entries {
		x.Remove(&en.postings)
	}
	if len(x.keys) != 0 {
		t.Error("postings are left")
	}
}
