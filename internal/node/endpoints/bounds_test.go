package endpoints

import (
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

type namedClient struct {
	source.Client
	name string
}

func TestSignalsArePacedAndShared(t *testing.T) {
	t.Parallel()
	p := newPacer(8)
	queue := func(name string, due state, count int) {
		client := &namedClient{name: name}
		for range count {
			p.add(&subscription{client: client, state: due}, 0)
		}
	}
	queue("a", dueByKey, 100)
	queue("b", dueByKey, 2)
	queue("w", dueWide, 100)
	now := newClock().now()
	for _, c := range []struct {
		after time.Duration
		want  string
	}{
		{0, "abawbaaw"},
		{time.Second / 2, "aaaw"},
		{time.Second / 16, ""},
		{time.Hour, "aaawaaaw"},
	} {
		now = now.add(c.after)
		got := ""
		for sub := range p.ready(now) {
			p.remove(sub)
			got += sub.client.(*namedClient).name
		}
		if got != c.want {
			t.Errorf("after %s, the signals go to %q, want %q", c.after, got, c.want)
		}
	}
}

func TestChangesStayWithinTheirMemory(t *testing.T) {
	t.Parallel()
	large := feed.Change{Op: feed.Insert, Table: &row.Table{Name: tasks}}
	large.New = row.Row{row.TextValue(strings.Repeat("x", 1<<20))}
	var r ring
	for stamp := range instant(20) {
		b := &batch{stamp: stamp + 1, byTable: map[row.Name][]*change{}}
		for range 100 {
			b.add(large)
		}
		if kept := b.byTable[tasks]; len(kept) != 8 || kept[7].Op != feed.Invalidate {
			t.Fatalf("a batch keeps %d changes", len(kept))
		}
		r.add(b)
		r.evict(b.stamp)
		if r.bytes > maxRingBytes || r.floor != r.batches[0].stamp-1 {
			t.Fatalf("the ring has %d bytes, and its floor is %d at the stamp %d", r.bytes, r.floor, b.stamp)
		}
	}
	if !r.evict(r.floor.add(2*ringTime)) || r.bytes != 0 || r.floor != 20 {
		t.Errorf("after two minutes, the ring has %d bytes above %d", r.bytes, r.floor)
	}
}

func TestWaitingTicketsStayWithinTheirMemory(t *testing.T) {
	t.Parallel()
	s, long := withTables(), sampleTicket()
	s.WaitingBytes = 8 << 20
	long.watches[0].hashes = make([]uint32, 4000)
	sealed, _ := s.sealer.seal(&long, "")
	subscribe := func() (source.Subscription, error) {
		command := wire.Command{Ticket: sealed}
		sub, _ := s.Subscribe(&namedClient{}, command)
		return sub, sub.Begin(command)
	}
	var admitted source.Subscription
	for range 100 {
		sub, err := subscribe()
		if err == nil {
			admitted = sub
			continue
		}
		sub.End(nil)
		admitted.End(nil)
		if _, err := subscribe(); err != nil {
			t.Errorf("after another has ended, a subscription gets %v", err)
		}
		return
	}
	t.Error("a node admits more hashes than its memory holds")
}

func TestADelayedDoubtfulChangeEndsItsTicketOnTime(t *testing.T) {
	t.Parallel()
	first := newClock().now()
	sub := &subscription{
		service: withTables(), client: &namedClient{}, expires: first.add(clockLife),
		ownWrites: map[row.Name]ownWrite{tasks: {inserts: true}},
	}
	insertAt := func(stamp instant) []*change {
		return []*change{{Change: feed.Change{Op: feed.Insert}, batch: &batch{stamp: stamp}}}
	}
	if sub.meet(tasks, insertAt(first), dueByKey) == nil || sub.meet(tasks, insertAt(first+1), dueByKey) != nil {
		t.Error("the first insert must signal at once, and the second must not")
	}
	if sub.expires != (first + 1).add(timedLife) {
		t.Errorf("the subscription expires after %d µs", sub.expires-first)
	}
}
