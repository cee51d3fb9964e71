package stream_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The promises of every store.
// Shows S10.
func TestMemoryKeepsWhatEveryStorePromises(t *testing.T) {
	t.Parallel()
	streamtest.Run(t, func(_ *testing.T, now func() time.Time) stream.Store {
		return stream.NewMemory(stream.MemoryOptions{Now: now})
	})
}

// Shows C02.
func TestMemoryIsOneEngineForMany(t *testing.T) {
	t.Parallel()
	streamtest.RunShared(t, func(*testing.T) streamtest.Shared {
		m := stream.NewMemory(stream.MemoryOptions{})
		return streamtest.Shared{Open: func() stream.Store { return m }}
	})
}

// Watchers get each entry once and in order, although pushes are lost and doubled.
// Shows C02.
func TestTailsMendLostPushes(t *testing.T) {
	t.Parallel()
	streamtest.RunShared(t, func(t *testing.T) streamtest.Shared {
		m := stream.NewMemory(stream.MemoryOptions{})
		return streamtest.Shared{Open: func() stream.Store { return streamtest.NewLink(t, m, streamtest.Lossy) }}
	})
}

// flaky is a store whose next reads fail.
type flaky struct {
	*stream.Memory
	fails atomic.Int32
}

func (f *flaky) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	if f.fails.Add(-1) >= 0 {
		return stream.Page{}, errors.New("away")
	}
	return f.Memory.Read(ctx, name, after, limit)
}

// An entry that came without its data reaches the watchers, although the first reads fail.
func TestTailsReadAgainAfterAFailure(t *testing.T) {
	t.Parallel()
	store := &flaky{Memory: stream.NewMemory(stream.MemoryOptions{})}
	tails := stream.Tails{Store: store}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { tails.Run(ctx) })
	defer running.Wait()
	defer cancel()
	got := make(chan string, 1)
	stop, err := tails.Watch(ctx, "a", func(_ string, e stream.Entry) { got <- string(e.Data) })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	if _, err := store.Append(ctx, "a", []byte("large"), stream.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	store.fails.Store(3)
	tails.Heard("a")
	select {
	case data := <-got:
		if data != "large" {
			t.Errorf("got %q", data)
		}
	case <-time.After(10 * time.Second):
		t.Error("the entry did not come")
	}
}

// Entries that were pushed too early are given as soon as those before them have come. So watchers
// of a log that is slow to read do not fall behind.
func TestTailsKeepWhatComesTooEarly(t *testing.T) {
	t.Parallel()
	tails := stream.Tails{Store: stream.NewMemory(stream.MemoryOptions{})} // nobody reads it
	head, err := tails.Store.Head(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	var got []uint64
	stop, err := tails.Watch(t.Context(), "a", func(_ string, e stream.Entry) { got = append(got, e.Offset) })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	for _, offset := range []uint64{5, 3, 3, 2, 200, 1, 4, 2, 6} {
		tails.Push("a", head.Epoch, stream.Entry{Offset: offset})
	}
	if want := []uint64{1, 2, 3, 4, 5, 6}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTheNumberOfLogsIsBounded(t *testing.T) {
	t.Parallel()
	clock := streamtest.NewClock()
	m := stream.NewMemory(stream.MemoryOptions{MaxLogs: 10, Now: clock.Now})
	ctx := t.Context()
	put := func(name string) stream.Appended {
		t.Helper()
		clock.Add(time.Second)
		a, err := m.Append(ctx, name, []byte("x"), stream.AppendOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	stop, err := m.Watch("watched", func(string, stream.Entry) {})
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	put("watched")
	first := put("first")
	for i := range 9 { // 11 logs: the first is the one that was not used for longest
		put(fmt.Sprint(i))
	}
	if h, _ := m.Head(ctx, "watched"); h.Offset != 1 {
		t.Error("a watched log was lost")
	}
	h, err := m.Head(ctx, "first")
	if err != nil || h.Offset != 0 || h.Epoch == first.Epoch {
		t.Errorf("the log is at %+v, and its loss does not show (%v)", h, err)
	}
	if a := put("first"); a.Offset != 1 || a.Epoch == first.Epoch {
		t.Errorf("appended at %+v", a)
	}
}

func TestBytesAreBounded(t *testing.T) {
	t.Parallel()
	clock := streamtest.NewClock()
	m := stream.NewMemory(stream.MemoryOptions{MaxBytes: 100_000, Now: clock.Now})
	ctx := t.Context()
	data := make([]byte, 1000)
	for i := range 2000 {
		clock.Add(time.Second)
		if _, err := m.Append(ctx, fmt.Sprint(i%3), data, stream.AppendOptions{Key: fmt.Sprint(i)}); err != nil {
			t.Fatal(err)
		}
		kept := 0
		for log := range 3 {
			h, err := m.Head(ctx, fmt.Sprint(log))
			if err != nil {
				t.Fatal(err)
			}
			kept += int(h.Offset + 1 - h.First)
		}
		if kept > 100 {
			t.Fatalf("%d entries of 1,000 bytes are kept in 100,000", kept)
		}
	}
	h, err := m.Head(ctx, fmt.Sprint(1999%3))
	if err != nil || h.First > h.Offset {
		t.Errorf("nothing is left of the newest log: %+v, %v", h, err)
	}
}

// A log remembers its newest MaxKeys keys, each of them, and no more.
func TestALogRemembersItsNewestKeys(t *testing.T) {
	t.Parallel()
	s := stream.NewMemory(stream.MemoryOptions{})
	key := func(k string) stream.Appended {
		t.Helper()
		a, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{Key: k, Retain: stream.Retention{Count: 10}})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	key("first")
	var wg sync.WaitGroup
	for g := range 100 {
		wg.Go(func() {
			for i := g; i < stream.MaxKeys-1; i += 100 {
				if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{Key: fmt.Sprint(i), Retain: stream.Retention{Count: 10}}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if a := key("first"); !a.Duplicate || a.Offset != 1 {
		t.Errorf("the oldest of %d keys: %+v", stream.MaxKeys, a)
	}
	key("last")
	if a := key("first"); a.Duplicate {
		t.Errorf("the oldest of %d keys: %+v", stream.MaxKeys+1, a)
	}
	if a := key("last"); !a.Duplicate {
		t.Errorf("the newest key: %+v", a)
	}
}

// When the memory is full, the largest logs lose their older entries. Small logs stay whole, and
// appends stay cheap.
func TestTheLargestLogsLoseTheirOldestEntries(t *testing.T) {
	t.Parallel()
	m := stream.NewMemory(stream.MemoryOptions{MaxBytes: 1 << 20})
	ctx := t.Context()
	put := func(name string, size int) stream.Appended {
		t.Helper()
		a, err := m.Append(ctx, name, make([]byte, size), stream.AppendOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	var small stream.Appended
	for range 10 {
		small = put("small", 100)
	}
	for i := range 5000 {
		name := fmt.Sprint("large", i%50)
		if i < 50 { // all are watched
			stop, err := m.Watch(name, func(string, stream.Entry) {})
			if err != nil {
				t.Fatal(err)
			}
			defer stop()
		}
		put(name, 10_000)
	}
	p, err := m.Read(ctx, "small", stream.Position{Epoch: small.Epoch}, 100)
	if err != nil || len(p.Entries) != 10 {
		t.Errorf("%d entries are left of the small log: %v", len(p.Entries), err)
	}
}

// Many logs with one entry each are bounded like one log with many.
func TestManyLogsOfOneEntryAreBounded(t *testing.T) {
	t.Parallel()
	const logs, size = 500, 10_000
	m := stream.NewMemory(stream.MemoryOptions{MaxBytes: 1 << 20})
	ctx := t.Context()
	small, err := m.Append(ctx, "small", []byte("x"), stream.AppendOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range logs {
		if _, err := m.Append(ctx, fmt.Sprint(i), make([]byte, size), stream.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	kept := 0
	for i := range logs {
		h, err := m.Head(ctx, fmt.Sprint(i))
		if err != nil {
			t.Fatal(err)
		}
		kept += int(h.Offset+1-h.First) * size
	}
	if kept > 1<<20 || kept < 1<<19 {
		t.Errorf("%d bytes are kept, want at most 1 MiB and not much less", kept)
	}
	if p, err := m.Read(ctx, "small", stream.Position{Epoch: small.Epoch}, 1); err != nil || len(p.Entries) != 1 {
		t.Errorf("the small log lost its entry: %v", err)
	}
}

// Expired entries are freed even if their log is never used again.
func TestExpiredLogsMakeRoom(t *testing.T) {
	t.Parallel()
	clock := streamtest.NewClock()
	m := stream.NewMemory(stream.MemoryOptions{MaxBytes: 1 << 20, Now: clock.Now})
	ctx := t.Context()
	var epochs []string
	for round := range 50 {
		for i := range 10 {
			a, err := m.Append(ctx, fmt.Sprint(i), make([]byte, 20_000), stream.AppendOptions{Retain: stream.Retention{Age: time.Second}})
			if err != nil {
				t.Fatal(err)
			}
			if round == 0 {
				epochs = append(epochs, a.Epoch)
			} else if a.Epoch != epochs[i] {
				t.Fatal("a log was lost although the others had expired")
			}
		}
		clock.Add(time.Minute)
	}
}

func TestReadsKeepNothingInMemory(t *testing.T) {
	m := stream.NewMemory(stream.MemoryOptions{})
	ctx := t.Context()
	heap := func() uint64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return s.HeapAlloc
	}
	before := heap()
	for i := range 200_000 {
		name := fmt.Sprint("log", i)
		if _, err := m.Head(ctx, name); err != nil {
			t.Fatal(err)
		}
		stop, err := m.Watch(name, func(string, stream.Entry) {})
		if err != nil {
			t.Fatal(err)
		}
		stop()
	}
	if after := heap(); after > before+2<<20 {
		t.Errorf("the heap grew from %d to %d bytes", before, after)
	}
	runtime.KeepAlive(m)
}

func BenchmarkMemory_Append(b *testing.B) {
	m := stream.NewMemory(stream.MemoryOptions{})
	data := make([]byte, 128)
	opts := stream.AppendOptions{Retain: stream.Retention{Count: 100, Age: time.Minute}}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := m.Append(b.Context(), "a", data, opts); err != nil {
			b.Fatal(err)
		}
	}
}

// When other logs are removed, a client that waits at the beginning of an empty log is not told of
// a loss.
func TestLogThatIsThrownOutIsNoLossForOthers(t *testing.T) {
	t.Parallel()
	const names = 1000
	m := stream.NewMemory(stream.MemoryOptions{MaxLogs: 10})
	before := make([]stream.Position, names)
	for i := range before {
		h, err := m.Head(t.Context(), fmt.Sprint("empty", i))
		if err != nil {
			t.Fatal(err)
		}
		before[i] = h.Position
	}
	lost := map[string]stream.Position{}
	for i := range 20 {
		name := fmt.Sprint("busy", i)
		a, err := m.Append(t.Context(), name, []byte("x"), stream.AppendOptions{})
		if err != nil {
			t.Fatal(err)
		}
		lost[name] = a.Position
	}
	told := 0
	for i, at := range before {
		if _, err := m.Read(t.Context(), fmt.Sprint("empty", i), at, 1); err != nil {
			told++
		}
	}
	if told > names/100 {
		t.Errorf("%d of %d empty logs were told lost after 10 others were thrown out", told, names)
	}
	gone := 0
	for name, at := range lost {
		if _, err := m.Read(t.Context(), name, at, 1); errors.Is(err, stream.ErrGap) {
			gone++
		}
	}
	if gone != 10 {
		t.Errorf("%d logs were told lost, want the 10 that were thrown out", gone)
	}
}

// counting counts the reads of a store.
type counting struct {
	stream.Store
	reads atomic.Int64
}

func (c *counting) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	c.reads.Add(1)
	return c.Store.Read(ctx, name, after, limit)
}

// Followers that keep up get each entry as it is appended, and do not read it from the store.
func TestFollowersThatKeepUpReadNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const followers, entries = 20, 100
		s := &counting{Store: stream.NewMemory(stream.MemoryOptions{})}
		var got [followers]uint64
		ctx, cancel := context.WithCancel(t.Context())
		for i := range followers {
			go func() {
				for e, err := range stream.Follow(ctx, s, "a", stream.Position{}) {
					if err == nil && e.Offset == got[i]+1 {
						got[i]++
					}
				}
			}()
		}
		synctest.Wait()
		for range entries {
			if _, err := s.Append(ctx, "a", []byte("x"), stream.AppendOptions{}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		cancel()
		synctest.Wait()
		for i, n := range got {
			if n != entries {
				t.Errorf("follower %d got %d entries, want %d", i, n, entries)
			}
		}
		if reads := s.reads.Load(); reads != followers {
			t.Errorf("%d followers read the store %d times, want once each", followers, reads)
		}
	})
}

// A client that fills many small logs loses those. The larger logs of others stay whole.
func TestManySmallLogsOfAClientCountAsOne(t *testing.T) {
	t.Parallel()
	m := stream.NewMemory(stream.MemoryOptions{MaxBytes: 1 << 20, MaxLogs: 1000})
	write := func(client, log string, n int) {
		for range n {
			if _, err := m.Append(t.Context(), log, make([]byte, 1000), stream.AppendOptions{Client: client}); err != nil {
				t.Fatal(err)
			}
		}
	}
	write("", "news", 100)
	for i := range 50 {
		write([]string{"ann", "bob"}[i%2], "chat", 2)
	}
	write("ann", "notes of ann", 100)
	write("ann", "old", 1)
	for i := range 5000 {
		write("mallory", fmt.Sprint("junk", i), 2)
	}
	for _, log := range []string{"news", "chat", "notes of ann", "old"} {
		if h, err := m.Head(t.Context(), log); err != nil || h.First != 1 || h.Offset == 0 {
			t.Errorf("%s has entries %d to %d, %v, want all", log, h.First, h.Offset, err)
		}
	}
}

func TestAnnexIsMadeOnceWithItsOwnLogsAndTheSameClock(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	m := stream.NewMemory(stream.MemoryOptions{Now: func() time.Time { return now }})
	annex := m.Annex("a", stream.MemoryOptions{})
	if _, err := annex.Append(t.Context(), "log", []byte("1"), stream.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	page, err := m.Annex("a", stream.MemoryOptions{}).Read(t.Context(), "log", stream.Position{}, 9)
	if err != nil || len(page.Entries) != 1 || !page.Entries[0].Time.Equal(now) {
		t.Errorf("the annex has %+v, %v, want one entry of %v", page.Entries, err, now)
	}
	others := append(m.Names(""), m.Annex("b", stream.MemoryOptions{}).Names("")...)
	if len(others) > 0 {
		t.Errorf("the store and another annex have the logs %q, want none", others)
	}
}
