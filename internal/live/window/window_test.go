package window

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// items is a table whose loc only the database can order, because of its collation.
var items = &row.Table{
	Name: row.Name{Schema: "public", Table: "items"},
	Columns: []row.Column{
		{Name: "id", Type: row.Type{Kind: row.Int}, NotNull: true},
		{Name: "price", Type: row.Type{Kind: row.Int}},
		{Name: "loc", Type: row.Type{Kind: row.Text, Collation: row.Locale}},
	},
	Key: []int{0},
}

func item(id int, price row.Value) row.Row {
	return row.Row{row.IntValue(int64(id)), price, row.TextValue("x")}
}

func randomItem(rng *rand.Rand) row.Row {
	r := item(rng.IntN(60), row.IntValue(rng.Int64N(20)))
	if rng.IntN(8) == 0 {
		r[1] = row.Value{}
	}
	r[2] = row.TextValue(pick(rng, "é", "e", "z"))
	return r
}

func pick[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }

// A client that applies the patch between two random windows gets from one to the other.
// Shows S15.
func TestAnyWindowFollowsAnyOther(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rng := testenv.NewRand(testenv.Seed(t), 1)
	q, err := query.Compile(query.Definition{Name: "q", From: "items", Order: "loc"}, items)
	if err != nil {
		t.Fatal(err)
	}
	some := func() (out []*Image) {
		for _, id := range rng.Perm(10)[:rng.IntN(11)] {
			out = append(out, NewImage(q, item(id, row.IntValue(rng.Int64N(2)))))
		}
		return out
	}
	for range testenv.Size(2000, 20_000) {
		from, to := Of(q, some(), true, nil, nil), Of(q, some(), true, nil, nil)
		ops := from.Succeed(&to)
		list := slices.Clone(from.Slots)
		for _, o := range ops {
			r := o.Key
			if o.Image != nil {
				r = o.Image.Row
			}
			i := slices.IndexFunc(list, func(s Slot) bool { return s.Image.Row[0] == r[0] })
			if i >= 0 {
				list = slices.Delete(list, i, i+1)
			} else if o.Image == nil {
				t.Fatalf("del of a row that is not there")
			}
			if o.Image != nil {
				list = slices.Insert(list, o.at, Slot{Image: o.Image})
			}
		}
		show := func(slots []Slot) (out string) {
			for _, s := range slots {
				out += fmt.Sprint(s.Image.Row[0], "=", s.Image.Row[1], " ")
			}
			return out
		}
		if got, want := show(list), show(to.Slots); got != want {
			t.Fatalf("from %s: %s, want %s", show(from.Slots), got, want)
		}
		if len(ops) > len(from.Slots)+len(to.Slots) {
			t.Fatalf("%d steps from %s to %s", len(ops), show(from.Slots), show(to.Slots))
		}
	}
}

// Over random transactions, the checksum that the window maintains is that of its rows.
// Shows S48.
func TestTheChecksumIsThatOfTheRowsShown(t *testing.T) {
	t.Parallel()
	rng := testenv.NewRand(testenv.Seed(t), 1)
	q, err := query.Compile(query.Definition{Name: "q", From: "items", Order: "price", Limit: 4}, items)
	if err != nil {
		t.Fatal(err)
	}
	w := Of(q, nil, true, nil, nil)
	w.Slack = 4 // small, so that it is often exhausted
	model := map[int64]*Image{}
	for range testenv.Size(4000, 20_000) {
		touches := map[int64]Touch{}
		for range 1 + rng.IntN(4) {
			r := randomItem(rng)
			img := NewImage(q, r)
			touches[r[0].Int()] = Touch{img.Key, pick(rng, img, nil)}
		}
		var list []Touch
		for id, x := range touches {
			list = append(list, x)
			if model[id] = x.Image; x.Image == nil {
				delete(model, id)
			}
		}
		w.Apply(list, make([]Op, rng.IntN(5)))
		sum, bytes := uint64(0), 0
		for i, s := range w.Slots {
			bytes += s.Image.Size
			if s.shown != (i < w.Limit) || s.fresh || w.Get(s.Image.Key) != s.Image {
				t.Fatalf("slot %d: %+v", i, s)
			}
			if s.shown {
				sum += q.Projection.Checksum(q.Projection.AppendJSON(nil, s.Image.Row))
			}
		}
		if sum != w.Sum || bytes != w.Bytes || w.byKey != nil && len(w.byKey) != len(w.Slots) || len(w.Slots) > w.Limit+w.Slack {
			t.Fatalf("sum %x, want %x; %d bytes, want %d; %d rows, %d keys", w.Sum, sum, w.Bytes, bytes, len(w.Slots), len(w.byKey))
		}
		if !slices.IsSortedFunc(w.Slots, func(a, b Slot) int { return q.Order.Compare(a.Image.Row, b.Image.Row) }) {
			t.Fatal("out of order")
		}
		var all []*Image
		for _, img := range model {
			all = append(all, img)
		}
		slices.SortFunc(all, func(a, b *Image) int { return q.Order.Compare(a.Row, b.Row) })
		want := all[:min(len(all), w.Limit)]
		if w.Short() {
			want = want[:len(w.Slots)]
		}
		for i, img := range want {
			if w.Shown() != len(want) || w.Slots[i].Image != img {
				t.Fatalf("%d rows are shown of %d", w.Shown(), len(want))
			}
		}
		if w.Low() { // it is read again
			if n := w.Limit + w.Slack; len(all) >= n {
				w = Of(q, all[:n], false, all[n-1].Row, nil)
			} else {
				w = Of(q, all, true, nil, nil)
			}
			w.Slack = pick(rng, 1, 4, 12)
		}
	}
}
