package live

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

var errInjected = errors.New("injected")

func randomItem(rng *rand.Rand, id int64) row.Row {
	price := row.IntValue(int64(rng.IntN(20)))
	if rng.IntN(8) == 0 {
		price = row.Value{}
	}
	return row.Row{
		row.IntValue(id), row.IntValue(int64(rng.IntN(4))), price, row.TextValue(pick(rng, "a", "ab", "b", "ba", "c")), row.BoolValue(rng.IntN(2) == 0),
		row.TextValue(pick(rng, "é", "e", "z")), row.TextValue(pick(rng, "", "n")),
	}
}

// randomWrites returns a random transaction.
func randomWrites(rng *rand.Rand, ids int64) (out []feed.Write) {
	n := 1
	if rng.IntN(3) == 0 {
		n += rng.IntN(12)
	}
	for range n {
		table := row.Name{Schema: "public", Table: pick(rng, "items", "items", "other")}
		id := int64(rng.IntN(int(ids)))
		switch k := rng.IntN(100); {
		case k < 60:
			out = append(out, feed.Write{Table: table, New: randomItem(rng, id)})
		case k < 80:
			out = append(out, feed.Write{Table: table, Old: randomItem(rng, id)})
		case k < 85: // a change of the key
			out = append(out, feed.Write{Table: table, Old: randomItem(rng, id)}, feed.Write{Table: table, New: randomItem(rng, int64(rng.IntN(int(ids))))})
		case k < 99:
			r := row.Row{row.IntValue(int64(rng.IntN(9))), row.TextValue(pick(rng, "x", "y")), row.IntValue(int64(rng.IntN(6)))}
			w := feed.Write{Table: row.Name{Schema: "public", Table: "pairs"}, New: r}
			if rng.IntN(3) == 0 {
				w = feed.Write{Table: w.Table, Old: r}
			}
			out = append(out, w)
		case rng.IntN(4) == 0:
			out = append(out, feed.Write{Table: table})
		}
	}
	return out
}

func randomDefinitions(rng *rand.Rand, n int) (out []query.Definition) {
	wheres := []string{
		"", "org = $org", "org = $org AND price > $p", "price BETWEEN $p AND $q", "title LIKE 'a%'", "done", "org IN (1, $org)", "price IS NULL OR org = $org", "price < $p OR price >= $q",
		"NOT done AND org <> $org", "title = 'b' AND done", "org = $org AND NOT (price = $p)", "title IN ('a', 'c') AND price IS NOT NULL", "id = $p", "loc < 'm'", "loc = 'é'",
	}
	orders := []string{"", "price DESC NULLS LAST", "price", "title, price DESC", "done DESC, org", "loc"}
	for i := range n {
		d := query.Definition{Name: fmt.Sprint("q", i), From: pick(rng, "items", "items", "other"), Where: pick(rng, wheres...), Order: pick(rng, orders...), Limit: pick(rng, 0, 0, 1, 3, 10, 30)}
		if rng.IntN(3) == 0 {
			d.Columns = []string{"title", "price"}
		}
		if rng.IntN(8) == 0 {
			d = query.Definition{Name: d.Name, From: "pairs", Where: pick(rng, "", "n > 3", "a = 2"), Order: pick(rng, "", "n DESC"), Limit: pick(rng, 0, 4)}
		}
		out = append(out, d)
	}
	return out
}

func inputFor(rng *rand.Rand, where string) string {
	in := map[string]int{}
	for _, p := range []string{"org", "p", "q"} {
		if strings.Contains(where, "$"+p) {
			in[p] = rng.IntN(8)
			if p == "org" {
				in[p] %= 4
			}
		}
	}
	raw, _ := json.Marshal(in)
	return string(raw)
}

// forget removes what a feed may leave out: all of an old row but its key, and the unchanged texts
// of a new row.
func forget(rng *rand.Rand, tx *feed.Tx) *feed.Tx {
	out := *tx
	out.Changes = append([]feed.Change(nil), tx.Changes...)
	for i := range out.Changes {
		ch := &out.Changes[i]
		if ch.Table.Name.Table != "other" || ch.Old == nil || rng.IntN(2) == 0 {
			continue
		}
		old := append(row.Row(nil), ch.Old...)
		for k := 1; k < len(old); k++ {
			old[k] = row.AbsentValue()
		}
		if ch.New != nil {
			r := append(row.Row(nil), ch.New...)
			for k := 3; k < len(r); k++ {
				if ch.Old[k] == ch.New[k] && rng.IntN(2) == 0 {
					r[k] = row.AbsentValue()
				}
			}
			ch.New = r
		}
		ch.Old = old
	}
	return &out
}

// Random queries run over random writes, with slow and failing reads, slow feeds, losses, partial
// rows, lost and late frames, and clients that come and go.
// Shows S14.
func TestEveryClientShowsTheResultOfItsQuery(t *testing.T) {
	t.Parallel()
	rounds := testenv.Size(1, 3)
	seeds := random(t)
	for i := range rounds {
		seed := seeds.Uint64()
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { converge(t, seed) })
		})
	}
}

// storm is an engine under random load, with subscribers that come and go.
type storm struct {
	*bed
	t       *testing.T
	calm    atomic.Bool // no failures while the test compares
	sure    bool        // the policy never fails
	defs    []query.Definition
	clients []*subscriber
	rng     *rand.Rand
}

// subscriber is a client of one query.
type subscriber struct {
	*client
	name, input string
	actor       int64
}

func (s *storm) chance(n int) bool {
	return s.rng.IntN(n) == 0
}

func (s *storm) nap(most time.Duration) {
	d := time.Duration(s.rng.Int64N(int64(most)))
	time.Sleep(d)
}

// Evaluate answers as [feed.Memory] reads: every candidate matches, and the order is by id.
func (s *storm) Evaluate(_ context.Context, all []feed.Expression) (out [][]int, err error) {
	s.nap(10 * time.Millisecond)
	for _, x := range all {
		if !s.calm.Load() && s.chance(300) {
			return out, errInjected
		}
		var numbers []int
		for i := range strings.Count(x.Args[0].(string), `"`) / 2 {
			numbers = append(numbers, i+1)
		}
		if strings.Contains(x.SQL, "ORDER BY") {
			var ids []int
			if err := json.Unmarshal([]byte(strings.NewReplacer("{", "[", "}", "]", `"`, "").Replace(x.Args[1].(string))), &ids); err != nil {
				s.t.Error(err)
			}
			slices.SortStableFunc(numbers, func(a, b int) int { return ids[a-1] - ids[b-1] })
		}
		out = append(out, numbers)
	}
	return out, nil
}

// write commits a random transaction.
func (s *storm) write() {
	writes := randomWrites(s.rng, 60)
	s.db.Commit(writes...)
}

// visible is the policy of the actors: each sees half of the rows.
func visible(parity int64) func(row.Row) bool {
	return func(r row.Row) bool { return (r[1].Int()+r[0].Int())%2 == parity }
}

// newStorm starts an engine with random queries. Its database is slow and fails at times.
func newStorm(t *testing.T, seed uint64) *storm {
	s := &storm{t: t, rng: testenv.NewRand(seed, 0)}
	o := Options{Linger: 300 * time.Millisecond, RingFrames: 8, Buffer: 12, Retry: 50 * time.Millisecond, Workers: 3, Reads: 2, ReadGroup: 8}
	o.Publish = func(*Entry, Frame) {
		if s.chance(20) {
			s.nap(5 * time.Millisecond)
		}
	}
	s.defs = randomDefinitions(s.rng, 40)
	s.bed = newBed(t, o, s.defs...)
	s.e.evaluator = s
	policy := func(actor json.RawMessage, r PolicyRow) (bool, error) {
		if !s.sure && !s.calm.Load() && s.chance(30) {
			return false, errInjected
		}
		return visible(int64(actor[len(actor)-2] - '0'))(r.Row), nil
	}
	for _, d := range []query.Definition{{Name: "policy1", From: "items", Order: "price DESC", Limit: 5}, {Name: "policy2", From: "items", Where: "org = $org"}, {Name: "policy3", From: "other", Order: "title", Limit: 3}} {
		if err := s.e.DeclareWith(d, policy); err != nil {
			t.Fatal(err)
		}
		s.defs = append(s.defs, d)
	}
	s.db.before = func(context.Context) error {
		s.nap(10 * time.Millisecond)
		if !s.calm.Load() && s.chance(15) {
			return errInjected
		}
		return nil
	}
	s.db.during = func(context.Context) error {
		s.nap(20 * time.Millisecond)
		return nil
	}
	s.db.deliver = func(tx *feed.Tx) *feed.Tx {
		if s.chance(4) {
			s.nap(4 * time.Millisecond)
		}
		if s.rng.IntN(60) == 0 {
			for i, ch := range tx.Changes {
				tx.Changes[i] = feed.Change{Op: feed.Invalidate, Table: ch.Table}
			}
		}
		return forget(s.rng, tx)
	}
	s.start()
	for i := range int64(40) {
		r := randomItem(s.rng, i)
		s.db.Commit(put(r))
	}
	return s
}

// acquire returns the entry of a subscriber's query, and tries again after injected errors.
func (s *storm) acquire(sub *subscriber) *Entry {
	for {
		en, err := s.e.Acquire(s.t.Context(), sub.name, json.RawMessage(sub.input), json.RawMessage(fmt.Sprintf(`{"parity":%d}`, sub.actor)))
		if err == nil {
			return en
		}
		if !errors.Is(err, errInjected) {
			panic(fmt.Sprintf("acquire %s: %v", sub.name, err))
		}
		s.nap(20 * time.Millisecond)
	}
}

// newSubscriber chooses a query at random.
func (s *storm) newSubscriber() *subscriber {
	d := pick(s.rng, s.defs...)
	sub := &subscriber{name: d.Name, input: inputFor(s.rng, d.Where), actor: int64(s.rng.IntN(2))}
	if !strings.HasPrefix(sub.name, "policy") {
		sub.actor = 0
	}
	return sub
}

// live lets a subscriber read, leave and come back until stop is closed. On quiet it reads what is
// left, and then waits for the channel that it has received.
func (s *storm) live(sub *subscriber, stop <-chan struct{}, quiet <-chan chan struct{}) {
	for {
		wait, page, what := time.Duration(s.rng.Int64N(int64(60*time.Millisecond))), 1+s.rng.IntN(5), s.rng.IntN(12)
		select {
		case <-stop:
			return
		case resume := <-quiet:
			sub.catchUp(page)
			<-resume
			continue
		case <-time.After(wait):
		}
		if what == 0 {
			sub.leave()
			s.nap(700 * time.Millisecond)
			sub.join(s.acquire(sub))
		} else {
			sub.catchUp(page)
		}
	}
}

// compare checks the rows of every subscriber, while nothing changes.
func (s *storm) compare(quiet chan<- chan struct{}) {
	s.calm.Store(true)
	resume := make(chan struct{})
	for range s.clients {
		quiet <- resume
	}
	settle()
	for _, sub := range s.clients {
		sub.catchUp(64)
		if strings.HasPrefix(sub.name, "policy") {
			sub.check(visible(sub.actor))
		} else {
			sub.check(nil)
		}
	}
	close(resume)
	s.calm.Store(false)
}

// end lets all subscribers leave, and checks that nothing is left of them.
func (s *storm) end() {
	s.t.Logf("%+v", s.e.Stats())
	for _, sub := range s.clients {
		sub.leave()
	}
	settle()
	if st := s.e.Stats(); st.Entries != 0 || st.Retained != 0 || st.Pending != 0 {
		s.t.Errorf("after all have left: %+v", st)
	}
	for _, tb := range s.e.tables {
		if h := &tb.holders; len(h.rows)+len(h.reading) != 0 {
			s.t.Errorf("%s: %d keys and %d readers are left", tb.name, len(h.rows), len(h.reading))
		}
		if n := len(tb.entries); n != 0 || !tb.index.Empty() {
			s.t.Errorf("%s: postings or %d entries are left", tb.name, n)
		}
	}
}

func converge(t *testing.T, seed uint64) {
	s := newStorm(t, seed)
	for range 120 {
		s.clients = append(s.clients, s.newSubscriber())
	}
	stop, ready, quiet := make(chan struct{}), make(chan struct{}), make(chan chan struct{})
	var all, joined sync.WaitGroup
	joined.Add(len(s.clients))
	for _, sub := range s.clients {
		all.Go(func() {
			sub.client = s.subscribe(s.acquire(sub))
			sub.mu.Lock()
			sub.drop = func() bool { return s.chance(10) }
			sub.mu.Unlock()
			joined.Done()
			<-ready
			s.live(sub, stop, quiet)
		})
	}
	for range 6 { // writes while they join
		s.nap(5 * time.Millisecond)
		s.write()
	}
	joined.Wait()
	close(ready)
	for round := range testenv.Size(1, 6) {
		for range 80 {
			if s.chance(2) {
				s.nap(8 * time.Millisecond)
			}
			s.write()
			if s.chance(120) {
				s.db.Lose("lost")
			}
		}
		s.compare(quiet)
		if t.Failed() {
			t.Logf("round %d, seed %d", round, seed)
			break
		}
	}
	close(stop)
	all.Wait()
	s.end()
}
