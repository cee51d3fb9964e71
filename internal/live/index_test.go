package live

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// crowd is an engine with many entries over one table, as if all had been read: 50 % two columns,
// 20 % one column, 12 % equality and ranges, 6 % IN, 5 % by key, 4 % ranges alone, 3 % equality and
// IS NULL. The values grow with the number, so that as many are concerned by a change whatever the
// number is.
type crowd struct {
	e   *Engine
	t   *table
	n   int
	rng *rand.Rand
}

func (c *crowd) org() int64 { return c.rng.Int64N(int64(c.n)/10 + 1) }

func newCrowd(tb testing.TB, n int) *crowd {
	c := &crowd{e: New(Options{Database: feed.NewMemory(), Workers: 1}), n: n, rng: rand.New(rand.NewPCG(1, 2))}
	def := items("items")
	c.t = &table{name: def.Identity(), def: def, index: route.New[Entry](def), plans: map[*template]*plan{}}
	c.e.tables[c.t.name] = c.t
	wheres := []string{"org = $org AND price = $p", "org = $org", "org = $org AND price > $p AND price < $q", "org IN (1, $org)", "id = $org", "price > $p AND price < $q", "org = $org AND title IS NULL"}
	var plans []*plan
	for _, w := range wheres {
		q, err := query.Compile(query.Definition{Name: w, From: "items", Where: strings.Replace(w, "(1,", "($p,", 1)}, def)
		if err != nil {
			tb.Fatal(err)
		}
		p := newPlan(&template{service: c.e.declared.forQueries, def: q.Definition}, c.t, q)
		c.t.plans[p.t] = p
		plans = append(plans, p)
	}
	for i := range n {
		k := []int{50, 70, 82, 88, 93, 97, 100}
		which := slices.IndexFunc(k, func(v int) bool { return i%100 < v })
		org, p := c.org(), int64(c.rng.IntN(3))
		q := p + 2
		switch which {
		case 3:
			p = c.org()
		case 4:
			org = c.rng.Int64N(int64(n))
		case 5:
			p = 1000 + c.rng.Int64N(int64(n))*100
			q = p + 300
		}
		in := fmt.Sprintf(`{"org":%d,"p":%d,"q":%d}`, org, p, q)
		switch which {
		case 0, 3:
			in = fmt.Sprintf(`{"org":%d,"p":%d}`, org, p)
		case 1, 4, 6:
			in = fmt.Sprintf(`{"org":%d}`, org)
		case 5:
			in = fmt.Sprintf(`{"p":%d,"q":%d}`, p, q)
		}
		c.add(tb, plans[which], in, i)
	}
	return c
}

func (c *crowd) add(tb testing.TB, p *plan, input string, i int) *Entry {
	in, err := p.q.Input(json.RawMessage(input), nil)
	if err != nil {
		tb.Fatal(err)
	}
	b, err := p.q.BindShared(in)
	if err != nil {
		tb.Fatal(err)
	}
	id := ident{t: p.t, text: in.Text, actor: fmt.Sprint(i)} // several entries may have the same input here
	en := &Entry{holders: &p.table.holders, e: c.e, ident: id, id: fmt.Sprintf("%016x", i), plan: p, bound: b, place: -1}
	en.outlet = subscribers{}
	en.current.Store(new(p.open(en)))
	c.e.entries[id], c.e.ids[en.id] = en, en
	c.t.insertLocked(en)
	en.win, en.fence, en.version = newWindow(p.q, nil, true, nil), never{}, 1
	en.epoch = c.e.nextEpoch(&query.Query{})
	return en
}

type never struct{}

func (never) Includes(*feed.Tx) bool { return false }

// change is an update that moves a row between two values of org.
func (c *crowd) change() feed.Change {
	title := row.TextValue("t")
	if c.rng.IntN(2) == 0 {
		title = row.Value{}
	}
	r := func() row.Row {
		x := item(c.rng.Int64N(int64(c.n)), c.org(), int64(c.rng.IntN(3)+1), "")
		x[3] = title
		return x
	}
	old, now := r(), r()
	now[0] = old[0]
	return feed.Change{Op: feed.Update, Table: c.t.def, Old: old, New: now}
}

func (c *crowd) match(ch *feed.Change, touched []*Entry) []*Entry {
	var tx feed.Tx
	touched = c.t.match(c.e, &tx, ch, touched)
	for _, en := range touched {
		en.touched, en.hit, en.more = false, hit{}, en.more[:0]
	}
	return touched
}

func benchmarkMatch(b *testing.B, n int) {
	c := newCrowd(b, n)
	changes := make([]feed.Change, 4096)
	for i := range changes {
		changes[i] = c.change()
	}
	var touched []*Entry
	affected := 0
	before := c.e.Stats().Candidates
	runtime.GC()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	b.ResetTimer()
	cpu := threadCPU()
	for i := range b.N {
		touched = c.match(&changes[i%len(changes)], touched[:0])
		affected += len(touched)
	}
	b.ReportMetric(float64(threadCPU()-cpu)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(affected)/float64(b.N), "affected/op")
	b.ReportMetric(float64(c.e.Stats().Candidates-before)/float64(b.N), "candidates/op")
}

func BenchmarkMatch1k(b *testing.B)   { benchmarkMatch(b, 1_000) }
func BenchmarkMatch100k(b *testing.B) { benchmarkMatch(b, 100_000) }
func BenchmarkMatch1M(b *testing.B)   { benchmarkMatch(b, 1_000_000) }

// The bound includes the entry's place in the index and in the registry.
// Shows S16.
func TestAnEntryWithoutRowsIsSmall(t *testing.T) {
	testenv.Slow(t)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	c := newCrowd(t, 20_000)
	runtime.GC()
	runtime.ReadMemStats(&after)
	size := (after.HeapAlloc - before.HeapAlloc) / 20_000
	t.Logf("%d bytes", size)
	if size > 2048 {
		t.Errorf("an entry costs %d bytes", size)
	}
	runtime.KeepAlive(c)
}

// 100,000 entries are released, one after another. The processor time of each release is an upper
// bound for the time that it holds the table's lock.
// Shows R42.
func TestUnsubscribingIsFast(t *testing.T) {
	testenv.SpeedOnly(t)
	const n = 100_000
	c := newCrowd(t, n)
	c.e.opts.Linger = -1
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var took []time.Duration
	for _, en := range slices.Clone(c.t.entries) {
		en.refs = 1
		begun := threadCPU()
		en.Release()
		took = append(took, threadCPU()-begun)
	}
	slices.Sort(took)
	p := func(q float64) time.Duration { return took[int(q*float64(len(took)-1))] }
	t.Logf("%d unsubscribes: %v, %v at p99, %v at p99.9, %v at most", n, p(0.5), p(0.99), p(0.999), p(1))
	// Now and then the race detector cleans up, for 80 ms.
	if p(0.5) > 100*time.Microsecond || p(0.9999) > 5*time.Millisecond {
		testenv.TooSlow(t, "an unsubscribe computes for %v, %v at p99.99", p(0.5), p(0.9999))
	}
}

// Up to 100,000 entries are released while changes go on.
// Shows R42.
func TestUnsubscribingDoesNotHoldChangesUp(t *testing.T) {
	n := 100_000
	if !testenv.Speed() && !testenv.Long() {
		n = 10_000
	}
	c := newCrowd(t, n)
	entries := slices.Clone(c.t.entries)
	for _, en := range entries {
		en.refs = 1
	}
	c.e.opts.Linger = -1
	changes := make([]feed.Change, 1024)
	for i := range changes {
		changes[i] = c.change()
	}
	var done sync.WaitGroup
	begun := time.Now()
	done.Go(func() {
		for _, en := range entries {
			en.Release()
		}
	})
	gone := make(chan struct{})
	go func() { done.Wait(); close(gone) }()
	var took []time.Duration
	var touched []*Entry
	for i := 0; ; i++ {
		start := time.Now()
		touched = c.match(&changes[i%len(changes)], touched[:0])
		took = append(took, time.Since(start))
		select {
		case <-gone:
			slices.Sort(took)
			p := func(q float64) time.Duration { return took[int(q*float64(len(took)-1))] }
			t.Logf("%d entries gone in %v; a change took %v, %v at p99, %v at p99.9, %v at most", n, time.Since(begun), p(0.5), p(0.99), p(0.999), p(1))
			if p(0.99) > 50*time.Millisecond { // generous, as the machine may be busy
				testenv.TooSlow(t, "a change took %v at p99", p(0.99))
			}
			if len(c.t.entries)+len(c.e.entries)+len(c.e.ids) != 0 || !c.t.index.Empty() {
				t.Error("something is left")
			}
			return
		default:
		}
	}
}
