package object_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/object"
)

// naive models a subscription as a list of texts.
type naive struct {
	event  int
	name   string    // empty if it has ended
	queue  []*string // one for each message of the channel
	over   bool
	told   bool
	reason string
}

func (s *naive) end(reason string) {
	if s.told {
		return
	}
	if reason == "subscription cancelled" || strings.HasPrefix(reason, "backlog") {
		s.queue = nil
	}
	s.name, s.over, s.reason = "", true, reason
}

// modelled does random operations on one object and on the model of its subscriptions.
type modelled struct {
	t       *testing.T
	host    *object.Host
	events  []*object.Event
	subs    []*naive
	handles []string // of subs, in the same order
	step    int
}

// in returns the subscriptions of a channel.
func (m *modelled) in(channel string) (in []*naive) {
	for _, s := range m.subs {
		if s.name == channel {
			in = append(in, s)
		}
	}
	return in
}

func (m *modelled) publish(e *object.Event, channel, text string) {
	want := 0
	for _, s := range m.in(channel) {
		s.queue = append(s.queue, &text)
		size := 0
		for _, q := range s.queue {
			size += len(*q)
		}
		if size > 1<<20 {
			s.end("backlog over 1 MiB")
			continue
		}
		want++
	}
	if n := must(e.Publish(channel, text)); n != want {
		m.t.Fatalf("step %d: Publish = %d, want %d", m.step, n, want)
	}
}

// wait waits for subscription k in event i, which may be another one's.
func (m *modelled) wait(i, k int) {
	s := m.subs[k]
	status, text, err := m.events[i].Wait(m.t.Context(), m.handles[k], 0)
	if s.event != i {
		wantIs(m.t, err, object.ErrHandle)
		return
	}
	wantStatus, want := object.TimedOut, ""
	switch {
	case len(s.queue) > 0:
		wantStatus, want = object.Message, *s.queue[0]
		s.queue = s.queue[1:]
	case s.over:
		wantStatus, want = object.Ended, s.reason
		s.told = true
	}
	if err != nil || status != wantStatus || text != want {
		m.t.Fatalf("step %d: Wait = %v, %.20q, %v; want %v, %.20q", m.step, status, text, err, wantStatus, want)
	}
}

// cancel cancels subscription k in event i, which may be another one's.
func (m *modelled) cancel(i, k int) {
	err := m.events[i].Cancel(m.handles[k])
	if m.subs[k].event != i {
		wantIs(m.t, err, object.ErrHandle)
		return
	}
	if err != nil {
		m.t.Fatal(err)
	}
	m.subs[k].end("subscription cancelled")
}

func (m *modelled) closeChannel(e *object.Event, channel string) {
	in, reason := m.in(channel), fmt.Sprint("closed at ", m.step)
	for _, s := range in {
		s.end(reason)
	}
	if n := must(e.CloseChannel(channel, reason)); n != len(in) {
		m.t.Fatalf("step %d: CloseChannel = %d, want %d", m.step, n, len(in))
	}
}

// replace ends event i, and begins another one in its place.
func (m *modelled) replace(i int) {
	m.events[i].End()
	m.events[i] = begin(m.t, m.host, "o")
	for k := len(m.subs) - 1; k >= 0; k-- {
		if m.subs[k].event == i {
			m.subs, m.handles = slices.Delete(m.subs, k, k+1), slices.Delete(m.handles, k, k+1)
		}
	}
}

// checkBacklog compares the bytes that the host holds with those of the model.
func (m *modelled) checkBacklog() {
	held, seen := int64(0), map[*string]bool{}
	for _, s := range m.subs {
		for _, q := range s.queue {
			if !seen[q] {
				seen[q] = true
				held += int64(len(*q) + 64)
			}
		}
	}
	if got := m.host.Stats().BacklogBytes; got != held {
		m.t.Fatalf("step %d: %d bytes are held, want %d", m.step, got, held)
	}
}

// Several events do random operations on one object, which behaves as the lists of the model do.
// Shows O12.
func TestObjectAgreesWithAModel(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rng := testenv.NewRand(seed, 1)
	m := &modelled{t: t, host: newHost(t, object.Options{})}
	for range 4 {
		m.events = append(m.events, begin(t, m.host, "o"))
	}
	names := []string{"a", "b", "c"}
	texts := []string{"", "x", strings.Repeat("y", 1000), strings.Repeat("z", object.MaxTextBytes)}
	for m.step = range testenv.Size(1500, 20_000) {
		i := rng.IntN(len(m.events))
		e, name := m.events[i], names[rng.IntN(len(names))]
		switch op := rng.IntN(40); {
		case op < 5 && len(m.subs) < 40:
			m.handles = append(m.handles, must(e.Subscribe(name)))
			m.subs = append(m.subs, &naive{event: i, name: name})
		case op < 18:
			m.publish(e, name, texts[rng.IntN(len(texts))])
		case op < 33 && len(m.subs) > 0:
			m.wait(i, rng.IntN(len(m.subs)))
		case op < 35 && len(m.subs) > 0:
			m.cancel(i, rng.IntN(len(m.subs)))
		case op < 36:
			m.closeChannel(e, name)
		case op < 37 && rng.IntN(8) == 0:
			m.replace(i)
		default:
			if n, want := must(e.SubscriberCount(name)), len(m.in(name)); n != want {
				t.Fatalf("step %d: SubscriberCount = %d, want %d", m.step, n, want)
			}
		}
		m.checkBacklog()
	}
}

// While several publishers publish, each subscription sees the messages of each publisher without
// gaps, and all subscriptions see the same order.
// Shows O12.
func TestSubscriptionsSeeOneOrder(t *testing.T) {
	t.Parallel()
	const publishers, each, subscribers = 6, 400, 12
	h := newHost(t, object.Options{})
	hold := begin(t, h, "o")
	var pubs, wg sync.WaitGroup
	seen := make([][]string, subscribers)
	for i := range subscribers {
		ready := make(chan struct{})
		wg.Go(func() {
			e := begin(t, h, "o")
			s := must(e.Subscribe("c"))
			close(ready)
			for {
				status, text, err := e.Wait(t.Context(), s, testenv.Patience)
				if err != nil || status == object.TimedOut {
					t.Errorf("%v %v", status, err)
				}
				if status != object.Message {
					return
				}
				seen[i] = append(seen[i], text)
			}
		})
		if i%2 == 0 {
			<-ready // the others come in the middle
		}
		if i == subscribers/2 {
			for p := range publishers {
				pubs.Go(func() {
					e := begin(t, h, "o")
					for n := range each {
						must(e.Publish("c", fmt.Sprint(p, " ", n)))
					}
				})
			}
		}
	}
	pubs.Wait()
	for must(hold.SubscriberCount("c")) < subscribers {
		runtime.Gosched()
	}
	must(hold.CloseChannel("c", "done"))
	wg.Wait()
	if len(seen[0]) != publishers*each {
		t.Fatalf("the first subscription saw %d of %d", len(seen[0]), publishers*each)
	}
	next := map[int]int{}
	for _, text := range seen[0] {
		var p, n int
		if _, err := fmt.Sscanf(text, "%d %d", &p, &n); err != nil || next[p] != n {
			t.Fatalf("message %q, want number %d of its publisher", text, next[p])
		}
		next[p]++
	}
	for i, s := range seen {
		if !slices.Equal(s, seen[0][len(seen[0])-len(s):]) {
			t.Errorf("subscription %d saw another order", i)
		}
	}
}

var validName = regexp.MustCompile(`^[A-Za-z0-9._:-]{1,64}$`)

func FuzzNamesAndTexts(f *testing.F) {
	f.Add("c", "a", "收摊")
	f.Add("a b", "\xff", "")
	f.Add(".", "a", "")
	f.Add("..", "a", "")
	f.Add("...", "a", "")
	f.Add(strings.Repeat("n", 65), strings.Repeat("x", 65_537), strings.Repeat("r", 1025))
	f.Fuzz(func(t *testing.T, name, text, reason string) {
		h := newHost(t, object.Options{})
		e := must(h.Begin(t.Context(), "o"))
		defer e.End()
		s, err := e.Subscribe(name)
		if ok := validName.MatchString(name) && !strings.HasSuffix(name, "\n") && name != "." && name != ".."; ok != (err == nil) {
			t.Fatalf("name %q: %v", name, err)
		} else if !ok {
			wantIs(t, err, object.ErrChannelName)
			return
		}
		n, err := e.Publish(name, text)
		if ok := len(text) <= 65_536 && utf8.ValidString(text); ok != (err == nil) || ok != (n == 1) {
			t.Fatalf("text of %d bytes: %d, %v", len(text), n, err)
		} else if ok {
			wantWait(t, e, s, 0, object.Message, text)
		}
		_, err = e.CloseChannel(name, reason)
		if ok := len(reason) <= 1024 && utf8.ValidString(reason); ok != (err == nil) {
			t.Fatalf("reason of %d bytes: %v", len(reason), err)
		} else if ok {
			wantWait(t, e, s, 0, object.Ended, reason)
		}
	})
}

// Objects that were used once leave nothing in memory.
// Shows O20.
func TestIdleObjectsCostNothing(t *testing.T) {
	touched := 50_000
	if os.Getenv("TIDEWIRE_TEST_LONG") != "" {
		touched = 1_000_000
	}
	h := newHost(t, object.Options{})
	touch := func(i int) {
		e := must(h.Begin(t.Context(), fmt.Sprint("object-", i)))
		s := must(e.Subscribe("c"))
		must(e.Publish("c", "x"))
		wantWait(t, e, s, 0, object.Message, "x")
		e.End()
	}
	for i := range 1000 {
		touch(-i)
	}
	before := heap()
	began := time.Now()
	for i := range touched {
		touch(i)
	}
	took := time.Since(began)
	grown := heap() - before
	t.Logf("%d objects: heap grew by %d bytes, %s each", touched, grown, took/time.Duration(touched))
	if grown > 256<<10 {
		t.Errorf("the heap grew by %d bytes", grown)
	}
	runtime.KeepAlive(h)
}

func heap() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Ten thousand waits on one host: each is woken by its message, and the time from Publish to the
// return of Wait is reported.
func BenchmarkWakeUp(b *testing.B) {
	const waiters = 10_000
	h := newHost(b, object.Options{EventTimeout: object.MaxEventTimeout})
	type waiter struct {
		e      *object.Event
		handle string
		sent   time.Time
		woken  chan time.Duration
	}
	all := make([]*waiter, waiters)
	for i := range all {
		w := &waiter{e: begin(b, h, fmt.Sprint(i/64)), woken: make(chan time.Duration)}
		w.handle = must(w.e.Subscribe(fmt.Sprint("c", i%64)))
		all[i] = w
		go func() {
			for {
				status, _, err := w.e.Wait(b.Context(), w.handle, time.Hour)
				if err != nil || status != object.Message {
					return
				}
				w.woken <- time.Since(w.sent)
			}
		}()
	}
	for h.Stats().Waiters < waiters {
		runtime.Gosched()
	}
	var took []time.Duration
	rng := rand.New(rand.NewPCG(1, 2))
	b.ResetTimer()
	for range b.N {
		i := rng.IntN(waiters)
		w := all[i]
		w.sent = time.Now()
		must(w.e.Publish(fmt.Sprint("c", i%64), "x"))
		took = append(took, <-w.woken)
	}
	b.StopTimer()
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Nanoseconds()), "p50-ns")
	b.ReportMetric(float64(took[len(took)*99/100].Nanoseconds()), "p99-ns")
	for _, w := range all {
		w.e.End()
	}
}

// BenchmarkEvent is the cost of an event that does nothing.
func BenchmarkEvent(b *testing.B) {
	h := newHost(b, object.Options{})
	b.ReportAllocs()
	for i := range b.N {
		must(h.Begin(b.Context(), fmt.Sprint(i&1023))).End()
	}
}

// Ten thousand calls of Wait block on one host, and each is woken by its own message.
// Shows O07.
func TestTenThousandWaitsAreWokenEachByItsMessage(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	h := newHost(t, object.Options{EventTimeout: object.MaxEventTimeout})
	const waiters = 10_000
	var wg sync.WaitGroup
	for i := range waiters {
		e := begin(t, h, fmt.Sprint(i%50))
		s := must(e.Subscribe(fmt.Sprint("c", i%64)))
		wg.Go(func() { wantWait(t, e, s, testenv.Patience, object.Message, "wake") })
	}
	for h.Stats().Waiters < waiters {
		runtime.Gosched()
	}
	woken := 0
	for i := range 50 {
		e := begin(t, h, fmt.Sprint(i))
		for c := range 64 {
			woken += must(e.Publish(fmt.Sprint("c", c), "wake"))
		}
	}
	wg.Wait()
	if woken != waiters {
		t.Fatalf("delivered to %d", woken)
	}
}
