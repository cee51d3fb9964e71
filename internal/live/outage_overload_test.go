package live

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// These tests run on the clock of synctest, so their times count the work of a simulated database
// and do not depend on the machine.

var (
	// local is re-run, because only the database knows its order.
	local      = query.Definition{Name: "local", From: "items", Where: "org = $org", Order: "loc", Limit: 5}
	otherLocal = query.Definition{Name: "otherLocal", From: "other", Where: "org = $org", Order: "loc", Limit: 5}
	// permitted shows the items of the organization in the row of other that the input names.
	permitted = query.Definition{Name: "permitted", From: "items", Where: "org IN (SELECT org FROM other WHERE id = $org)", Order: "loc"}
	otherName = row.Name{Schema: "public", Table: "other"}
)

// slowDatabase makes each statement on the table items take a time.
type slowDatabase struct {
	feed.Database
	delay      atomic.Int64
	statements atomic.Int64 // on items
}

func (d *slowDatabase) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.Database.Read(ctx, func(s feed.Snapshot) error { return f(slowSnapshot{s, d}) })
}

type slowSnapshot struct {
	feed.Snapshot
	d *slowDatabase
}

func (s slowSnapshot) Select(ctx context.Context, sel feed.Select) ([]row.Row, error) {
	if sel.Table.Name == itemsName {
		s.d.statements.Add(1)
		select {
		case <-time.After(time.Duration(s.d.delay.Load())):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return s.Snapshot.Select(ctx, sel)
}

func newSlowBed(t *testing.T, o Options, delay time.Duration, defs ...query.Definition) (*bed, *slowDatabase) {
	b := newBed(t, o, defs...)
	slow := &slowDatabase{Database: b.db}
	slow.delay.Store(int64(delay))
	b.e.opts.Database = slow
	b.db.Commit(feed.Write{Table: otherName, New: item(1, 1, 0, "t")})
	b.start()
	return b, slow
}

func orgInput(org int) string { return fmt.Sprintf(`{"org":%d}`, org) }

// storm opens n results of a query, and tries again a second after each timeout, as clients do.
func (b *bed) storm(name string, n int) (served *atomic.Int64, wait func()) {
	served = &atomic.Int64{}
	var clients sync.WaitGroup
	for org := range n {
		clients.Go(func() {
			time.Sleep(time.Duration(org) * time.Microsecond)
			for range 20 {
				_, err := b.e.Acquire(b.t.Context(), name, json.RawMessage(orgInput(org)), nil)
				if !errors.Is(err, ErrTimeout) {
					if err != nil {
						b.t.Error(err)
					}
					served.Add(1)
					return
				}
				time.Sleep(time.Second)
			}
		})
	}
	return served, clients.Wait
}

func TestAStormOfFirstReadsIsServedSteadily(t *testing.T) {
	for _, def := range []query.Definition{byOrg, permitted} {
		t.Run(def.Name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				const results, each, readers = 600, 100 * time.Millisecond, 4
				b, slow := newSlowBed(t, Options{ReadTimeout: 6 * time.Second}, each, def)
				began := time.Now()
				served, wait := b.storm(def.Name, results)
				time.Sleep(3 * time.Second)
				for served.Load() < results {
					possible := min(results, readers*float64(time.Since(began))/float64(each))
					// A result is also ready if it was read between two attempts of its client.
					ready := max(served.Load(), int64(b.countRead()))
					if float64(ready) < 0.7*possible {
						t.Errorf("after %v, %d results are ready of %.0f possible", time.Since(began), ready, possible)
						break
					}
					time.Sleep(250 * time.Millisecond)
				}
				wait()
				if n := slow.statements.Load(); n != results {
					t.Errorf("%d statements for %d results", n, results)
				}
			})
		})
	}
}

// countRead returns the number of entries that have a result.
func (b *bed) countRead() (n int) {
	for _, en := range b.e.allEntries() {
		if en.Version() > 0 {
			n++
		}
	}
	return n
}

func TestAResultThatTimedOutIsKeptOnlyWhileItLingers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, slow := newSlowBed(t, Options{}, 2*time.Second, byOrg)
		try := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			defer cancel()
			en, err := b.e.Acquire(ctx, "byOrg", json.RawMessage(orgInput(1)), nil)
			if err == nil {
				en.Release()
			}
			return err
		}
		if err := try(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("first attempt: %v", err)
		}
		time.Sleep(29 * time.Second)
		if err := try(); err != nil || slow.statements.Load() != 1 {
			t.Errorf("second attempt: %v, after %d statements", err, slow.statements.Load())
		}
		time.Sleep(29 * time.Second)
		if n := b.e.Stats().Entries; n != 1 {
			t.Errorf("%d entries 29 s after the last release, want 1", n)
		}
		time.Sleep(3 * time.Second)
		if n := b.e.Stats().Entries; n != 0 {
			t.Errorf("%d entries 32 s after the last release, want 0", n)
		}
	})
}

func TestEndedResultsAreSkippedBetweenStatements(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, slow := newSlowBed(t, Options{Reads: 1}, time.Second, byOrg)
		b.e.reads.groupTime = time.Hour
		ctx, cancel := context.WithCancel(t.Context())
		b.e.reads.hold(1)
		for org := range 10 {
			go func() { _, _ = b.e.Acquire(ctx, "byOrg", json.RawMessage(orgInput(org)), nil) }()
		}
		synctest.Wait()
		b.e.reads.hold(-1)
		time.Sleep(1500 * time.Millisecond)
		cancel()
		settle()
		if n := slow.statements.Load(); n != 2 {
			t.Errorf("%d statements, want the 2 that had begun", n)
		}
	})
}

func TestFirstReadsOfASlowQueryLeaveAReader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, _ := newSlowBed(t, Options{}, 3*time.Second, byOrg, otherLocal)
		_, wait := b.storm("byOrg", 12)
		for org := range 8 {
			time.Sleep(700 * time.Millisecond)
			began := time.Now()
			b.acquire("otherLocal", orgInput(org))
			if waited := time.Since(began); waited > 0 {
				t.Errorf("another query waited for %v", waited)
			}
		}
		wait()
	})
}

func TestRereadsOfASlowQueryDelayNoOtherQuery(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, slow := newSlowBed(t, Options{}, 0, local, otherLocal)
		for org := range 12 {
			b.acquire("local", orgInput(org))
		}
		c := b.subscribe(b.acquire("otherLocal", orgInput(99)))
		slow.delay.Store(int64(3 * time.Second))
		for org := range int64(12) {
			time.Sleep(500 * time.Millisecond)
			b.db.Commit(put(item(org, org, 0, "t")), feed.Write{Table: otherName, New: item(100+org, 99, 0, "t")},
				feed.Write{Table: otherName, Old: item(99+org, 0, 0, "")})
			c.expect(fmt.Sprint(100+org), "")
		}
	})
}

func TestReadersAreKeptFree(t *testing.T) {
	t.Parallel()
	quick, slow, third := &template{cost: &readCost{}}, &template{cost: &readCost{}}, &template{cost: &readCost{}}
	slow.pace.quickest = time.Second
	first := func(tp *template) lineID { return lineID{tp, kindFirst} }
	reread := func(tp *template) lineID { return lineID{tp, kindReread} }
	for name, c := range map[string]struct {
		readers int
		running []lineID
		age     time.Duration
		next    lineID
		want    bool
	}{
		"a single reader rereads":           {1, nil, 0, reread(slow), true},
		"a third reader for one query":      {4, []lineID{first(slow), first(slow)}, 0, first(slow), true},
		"no fourth reader for one query":    {4, []lineID{first(quick), first(quick), reread(quick)}, 0, first(quick), false},
		"the last reader for another query": {4, []lineID{first(slow), first(slow), first(slow)}, 0, reread(quick), true},
		"no fourth reader for rereads":      {4, []lineID{reread(slow), reread(slow), reread(quick)}, 0, reread(third), false},
		"the last reader for a first read":  {4, []lineID{reread(slow), reread(slow), reread(quick)}, 0, first(third), true},
		"a third reader for quick rereads":  {4, []lineID{reread(quick), reread(quick)}, 0, reread(quick), true},
		"none for slow rereads":             {4, []lineID{reread(slow), reread(slow)}, 0, reread(slow), false},
		"none for rereads that hang":        {4, []lineID{reread(quick), reread(quick)}, time.Second, reread(quick), false},
	} {
		r := &New(Options{Database: feed.NewMemory(), Reads: c.readers}).reads
		for _, id := range c.running {
			r.running = append(r.running, &readGroup{lineID: id})
		}
		if got := r.admitsLocked(&line{lineID: c.next}, int64(c.age)); got != c.want {
			t.Errorf("%s: admitted is %t, want %t", name, got, c.want)
		}
	}
}

func TestGroupsAreSizedByTheirTime(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, c := range []struct {
		fixed, each time.Duration
		least, most int
	}{
		{0, 100 * ms, 2, 2},
		{5 * ms, ms, 190, 200},
		{300 * ms, ms, 280, 310},
		{0, 20 * time.Second, 1, 1},
	} {
		var p pace
		for range 20 {
			n := p.groupSize(defaultGroupTime)
			p.record(n, c.fixed+time.Duration(n)*c.each, defaultGroupTime, 7500*ms)
		}
		if p.size < c.least || p.size > c.most {
			t.Errorf("%v and %v for each result: groups of %d, want %d to %d", c.fixed, c.each, p.size, c.least, c.most)
		}
	}
}

// writeFor inserts an item of organization 1 every 50 ms, and calls after behind each.
func (b *bed) writeFor(d time.Duration, after func()) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		b.db.Commit(put(item(1000+b.e.now()/int64(time.Millisecond), 1, 0, "t")))
		after()
	}
}

func TestARerunResultRestsBetweenReads(t *testing.T) {
	for name, c := range map[string]struct {
		def         query.Definition
		cost        time.Duration
		marks       bool
		least, most int64 // statements in 44 s
	}{
		"ten times its cost":     {local, 200 * time.Millisecond, false, 20, 22},
		"with a subquery":        {permitted, 200 * time.Millisecond, false, 20, 22},
		"at most ten seconds":    {local, 4 * time.Second, false, 4, 4},
		"its cost before a mark": {local, 200 * time.Millisecond, true, 105, 112},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b, slow := newSlowBed(t, Options{}, c.cost, c.def)
				en := b.acquire(c.def.Name, orgInput(1))
				b.writeFor(44*time.Second, func() {
					if c.marks {
						en.Mark()
					}
				})
				if n := slow.statements.Load() - 1; n < c.least || n > c.most {
					t.Errorf("%d rereads, want %d to %d", n, c.least, c.most)
				}
			})
		})
	}
}

func TestOneSlowReadCausesNoRest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, slow := newSlowBed(t, Options{}, 0, local)
		c := b.subscribe(b.acquire("local", orgInput(1)))
		slow.delay.Store(int64(5 * time.Second))
		b.db.Commit(put(item(1, 1, 0, "t")))
		time.Sleep(6 * time.Second)
		slow.delay.Store(0)
		b.db.Commit(put(item(2, 1, 0, "t")))
		c.expect("1 2", "")
	})
}

func TestAChangeOfAccessShortensTheRest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, slow := newSlowBed(t, Options{}, 500*time.Millisecond, permitted)
		b.acquire("permitted", orgInput(1))
		b.writeFor(2*time.Second, func() {}) // the result now rests for 5 s
		synctest.Wait()
		before := slow.statements.Load()
		b.db.Commit(feed.Write{Table: otherName, New: item(1, 2, 0, "t")})
		synctest.Wait()
		if n := slow.statements.Load() - before; n != 1 {
			t.Errorf("%d reads began, want 1", n)
		}
	})
}

func TestARowThatARuleMayHideShortensTheRest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		def := local
		def.Visible = "price < 10"
		b, slow := newSlowBed(t, Options{}, 500*time.Millisecond, def)
		b.db.Commit(put(item(1, 1, 0, "t")))
		b.acquire("local", orgInput(1))
		b.writeFor(2*time.Second, func() {}) // the result now rests for 5 s
		synctest.Wait()
		before := slow.statements.Load()
		b.db.Commit(put(item(1, 1, 99, "t")))
		synctest.Wait()
		if n := slow.statements.Load() - before; n != 1 {
			t.Errorf("%d reads began, want 1", n)
		}
	})
}

func TestAResultWithoutSubscribersIsNotReread(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, slow := newSlowBed(t, Options{}, 10*time.Millisecond, local)
		b.db.Commit(put(item(1, 1, 0, "t")))
		c := b.subscribe(b.acquire("local", orgInput(1)))
		c.leave()
		b.db.Commit(put(item(2, 1, 0, "t")))
		time.Sleep(time.Second)
		b.db.Commit(del(1), put(item(3, 1, 0, "t")))
		settle()
		if n := slow.statements.Load(); n != 1 {
			t.Errorf("%d statements, want only the first read", n)
		}
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				if ids := b.subscribe(b.acquire("local", orgInput(1))).ids(); ids != "2 3" {
					t.Errorf("a new subscriber got %q, want 2 3", ids)
				}
			})
		}
		callers.Wait()
		c.join(b.acquire("local", orgInput(1)))
		c.expect("2 3", "")
		if n := slow.statements.Load(); n != 2 || c.snaps != 1 {
			t.Errorf("%d statements and %d snapshots, want 2 and 1", n, c.snaps)
		}
	})
}

func TestAStaleResultIsNeverServedInPlaceOfItsRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, slow := newSlowBed(t, Options{}, 0, permitted)
		revoke := func(org int64) {
			b.acquire("permitted", orgInput(1)).Release()
			b.db.Commit(feed.Write{Table: otherName, New: item(1, org, 0, "t")})
			settle()
		}
		revoke(2)
		slow.delay.Store(int64(20 * time.Second)) // longer than Acquire waits for a result in use
		began := time.Now()
		b.acquire("permitted", orgInput(1)).Release()
		if waited := time.Since(began); waited != 20*time.Second {
			t.Errorf("Acquire returned after %v, want the 20 s of a read", waited)
		}
		revoke(3)
		b.db.before = func(context.Context) error { return errors.New("unavailable") }
		if _, err := b.e.Acquire(t.Context(), "permitted", json.RawMessage(orgInput(1)), nil); !errors.Is(err, ErrRead) {
			t.Errorf("Acquire without a database: %v, want ErrRead", err)
		}
	})
}

func TestAMarkHasAReleasedResultRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b, _ := newSlowBed(t, Options{}, 0, local)
		en := b.acquire("local", orgInput(1))
		en.Release()
		b.db.Commit(put(item(1, 1, 0, "t")))
		settle()
		if version, _, err := en.Mark().Wait(t.Context()); version != 2 || err != nil {
			t.Errorf("Wait = %d, %v, want version 2", version, err)
		}
	})
}
