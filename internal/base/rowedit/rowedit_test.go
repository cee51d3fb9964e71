package rowedit_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/rowedit"
	"github.com/tidewire/tidewire/internal/testenv"
)

var update = flag.Bool("update", false, "write spec/vectors/edits.json anew")

const pad = `"a text that is longer than a reference to it"`

// cases have PAD in place of a long text. An empty change means that the value is sent whole.
var cases = []struct{ name, before, after, change string }{
	{"member", `{"a":PAD,"n":1}`, `{"a":PAD,"n":2}`, `{"set":{"n":2}}`},
	{"null", `{"a":PAD,"n":{"x":1}}`, `{"a":PAD,"n":null}`, `{"set":{"n":null}}`},
	{"nested", `{"u":{"a":PAD,"n":1}}`, `{"u":{"a":PAD,"n":2}}`, `{"in":{"u":{"set":{"n":2}}}}`},
	{"append", `[PAD,1]`, `[PAD,1,null]`, `{"items":[[0,2],{"put":null}]}`},
	{"remove", `[1,PAD,2,3]`, `[PAD,3]`, `{"items":[[1,1],[3,1]]}`},
	{"move", `[PAD,1,2]`, `[2,PAD,1]`, `{"items":[[2,1],[0,2]]}`},
	{"move and change", `[1,{"id":7,"a":PAD,"n":1}]`, `[{"id":7,"a":PAD,"n":2},1]`, `{"items":[{"from":1,"set":{"n":2}},[0,1]]}`},
	{"repeated element", `[PAD]`, `[PAD,PAD]`, `{"items":[[0,1],{"put":PAD}]}`},
	{"punctuation in text", `{"a":PAD,"t":"\\","u":"\"],:"}`, `{"a":PAD,"t":"\\","u":"}\\\""}`, `{"set":{"u":"}\\\""}}`},
	{"prototype", `{"a":PAD,"__proto__":{"x":1}}`, `{"a":PAD,"__proto__":{"x":2}}`, `{"set":{"__proto__":{"x":2}}}`},
	{"other members", `{"a":PAD}`, `{"a":PAD,"n":1}`, ``},
	{"repeated name", `{"a":PAD,"n":1,"n":3}`, `{"a":PAD,"n":2,"n":3}`, ``},
	{"escaped name", `{"a":PAD,"n":1,"\u006e":3}`, `{"a":PAD,"n":2,"\u006e":3}`, ``},
	{"white space", `{"a":PAD,"n": 1}`, `{"a":PAD,"n": 2}`, ``},
	{"other type", `{"a":PAD}`, `["a",PAD]`, ``},
}

func padded(text string) []byte { return []byte(strings.ReplaceAll(text, "PAD", pad)) }

func apply(change, before []byte) ([]byte, error) {
	var c rowedit.Change
	if err := json.Unmarshal(change, &c); err != nil {
		return nil, err
	}
	return c.Apply(before)
}

// roundTrip returns the change between two texts, after checking that it leads to the second.
func roundTrip(t *testing.T, before, after []byte) []byte {
	t.Helper()
	change := rowedit.Diff(before, after)
	if change == nil {
		return nil
	}
	got, err := apply(change, before)
	if err != nil || !bytes.Equal(got, after) {
		t.Fatalf("%s with %s = %s, %v; want %s", before, change, got, err, after)
	}
	return change
}

func TestDiff(t *testing.T) {
	for _, c := range cases {
		if got := roundTrip(t, padded(c.before), padded(c.after)); !bytes.Equal(got, padded(c.change)) {
			t.Errorf("%s: Diff = %s, want %s", c.name, got, c.change)
		}
	}
}

func TestChangeForAnotherValueIsRejected(t *testing.T) {
	for change, before := range map[string]string{
		`{"set":{"b":1}}`:                 `{"a":1}`,
		`{"in":{"a":{"items":[]}}}`:       `{"a":1}`,
		`{"items":[[1,2]]}`:               `[1,2]`,
		`{"items":[[-1,1]]}`:              `[1,2]`,
		`{"items":[[0,2],[0,2]]}`:         `[1,2]`,
		`{"items":[{"from":2,"set":{}}]}`: `[1,2]`,
	} {
		if _, err := apply([]byte(change), []byte(before)); !errors.Is(err, rowedit.ErrMismatch) {
			t.Errorf("%s on %s: %v, want ErrMismatch", change, before, err)
		}
	}
}

// record is a row with includes.
type record struct {
	ID    int       `json:"id"`
	Text  string    `json:"text"`
	One   *record   `json:"one"`
	Items []*record `json:"items"`
}

func randomRecord(rnd *rand.Rand, depth int) *record {
	r := &record{ID: rnd.IntN(20), Text: []string{"", `"\`, "é😀", "],{"}[rnd.IntN(4)], Items: []*record{}}
	for range rnd.IntN(2*depth + 1) {
		r.Items = append(r.Items, randomRecord(rnd, depth-1))
	}
	return r
}

func (r *record) mutate(rnd *rand.Rand) {
	n := len(r.Items)
	switch choice := rnd.IntN(8); {
	case choice == 0:
		r.Text = fmt.Sprint(rnd.IntN(100))
	case choice == 1:
		r.One = []*record{nil, randomRecord(rnd, 0)}[rnd.IntN(2)]
	case choice == 2 || n == 0:
		r.Items = slices.Insert(r.Items, rnd.IntN(n+1), randomRecord(rnd, 0))
	case choice == 3:
		i := rnd.IntN(n)
		r.Items = slices.Delete(r.Items, i, i+1)
	case choice == 4:
		i, k := rnd.IntN(n), rnd.IntN(n)
		r.Items[i], r.Items[k] = r.Items[k], r.Items[i]
	default:
		r.Items[rnd.IntN(n)].mutate(rnd)
	}
}

func randomPair(rnd *rand.Rand) (before, after []byte) {
	r := randomRecord(rnd, 2)
	before, _ = json.Marshal(r)
	for range 1 + rnd.IntN(3) {
		r.mutate(rnd)
	}
	after, _ = json.Marshal(r)
	return before, after
}

func TestRandomChangesLeadToTheNewValue(t *testing.T) {
	rnd := testenv.Rand(t)
	for range testenv.Size(1000, 100_000) {
		before, after := randomPair(rnd)
		roundTrip(t, before, after)
	}
}

// The TypeScript client applies the same changes.
func TestVectors(t *testing.T) {
	var lines []string
	add := func(name string, before, after []byte) {
		if change := roundTrip(t, before, after); change != nil {
			lines = append(lines, fmt.Sprintf(`{"name":%q,"before":%s,"change":%s,"after":%s}`, name, before, change, after))
		}
	}
	for _, c := range cases {
		add(c.name, padded(c.before), padded(c.after))
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	for i := range 60 {
		before, after := randomPair(rnd)
		add(fmt.Sprint("random ", i), before, after)
	}
	testenv.Written(t, "../../../spec/vectors/edits.json", []byte("[\n"+strings.Join(lines, ",\n")+"\n]\n"), *update)
}

func FuzzDiff(f *testing.F) {
	for _, c := range cases {
		f.Add(padded(c.before), padded(c.after))
	}
	f.Fuzz(func(t *testing.T, before, after []byte) {
		if json.Valid(before) && json.Valid(after) {
			roundTrip(t, bytes.TrimSpace(before), bytes.TrimSpace(after))
			_, _ = apply(after, before) // any change is applied or rejected, without a panic
		}
	})
}
