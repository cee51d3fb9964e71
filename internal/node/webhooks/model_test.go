package webhooks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

// recovery covers the longest retry delay, a late request and an eviction.
const recovery = 2 * time.Minute

// eachWorld runs a scenario with several seeds, on three nodes and for every fourth seed on one.
func eachWorld(t *testing.T, scenario func(t *testing.T, w *world)) {
	t.Parallel()
	first := testenv.Seed(t)
	for i := range testenv.Size[uint64](1, 20) {
		nodes := 3
		if i%4 == 3 {
			nodes = 1
		}
		t.Run(fmt.Sprintf("seed %d on %d", first+i, nodes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { scenario(t, newWorld(t, first+i, nodes)) })
		})
	}
}

// The backend checks alternation and numbering throughout. A node that is cut off for long is taken
// for dead.
// Shows D11, D12 and D14.
func TestEventsStayTrueThroughFaults(t *testing.T) {
	eachWorld(t, func(t *testing.T, w *world) {
		w.flaky.Store(true)
		for range 60 {
			w.churn()
			switch i := w.rnd.IntN(len(w.nodes)); w.rnd.IntN(12) {
			case 0, 1:
				for _, c := range w.replace(i, w.rnd.IntN(3) > 0) {
					if w.rnd.IntN(2) == 0 {
						w.connect(w.anyNode(), c.actor, c.channel)
					}
				}
			case 2, 3:
				w.nodes[i].cut(w.upTo(45 * time.Second))
			case 4:
				d := w.upTo(30 * time.Second)
				for _, n := range w.nodes {
					n.cut(d)
				}
			case 5, 6:
				w.backend.set(backendMode(w.rnd.IntN(3)))
			case 7:
				w.usurp(w.nodes[i], w.upTo(20*time.Second))
			}
			time.Sleep(w.upTo(6 * time.Second))
		}
		w.flaky.Store(false)
		w.backend.set(healthy)
		w.wantTruthAfter(recovery, "the faults")
		w.churn()
		w.wantTruthAfter(15*time.Second, "a change")
		w.replace(0, true)
		w.wantTruthAfter(25*time.Second, "a kill")
		if acted, resets := w.backend.counts(); acted < 50 || resets != partitions {
			t.Errorf("%d events and %d resets, want many events and one reset for each partition", acted, resets)
		}
	})
}

// A node that starts later takes over partitions, and must not begin to count the silence anew.
// Shows D14.
func TestNewNodesDoNotDelayAnEviction(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{8 * time.Second, 14 * time.Second, 19 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, 3)
			for i := range 50 {
				w.connect(w.nodes[0], fmt.Sprint("user", i), "room.1")
			}
			w.wantTruthAfter(15*time.Second, "the start")
			w.replace(0, true)
			time.Sleep(delay)
			w.nodes = append(w.nodes, w.startNode())
			w.wantTruthAfter(25*time.Second-delay, "the new node's start")
		})
	}
}

// Changes are further apart than the grace, so the events follow exactly from the clients.
// Shows D12.
func TestFailingBackendLosesNoEvent(t *testing.T) {
	eachWorld(t, func(t *testing.T, w *world) {
		want := 0
		for range 10 {
			w.backend.set(backendMode(1 + w.rnd.IntN(2)))
			before := w.truth()
			if len(w.clients) > 0 && w.rnd.IntN(2) == 0 {
				w.replace(w.rnd.IntN(len(w.nodes)), true)
			} else {
				for range 4 {
					w.connect(w.anyNode(), fmt.Sprint("user", w.rnd.IntN(6)), fmt.Sprint("room.", w.rnd.IntN(4)))
				}
			}
			change := len(w.truth()) - len(before)
			want += max(change, -change)
			time.Sleep(25 * time.Second)
		}
		w.backend.set(healthy)
		w.wantTruthAfter(recovery, "the outage")
		if acted, _ := w.backend.counts(); acted != want {
			t.Errorf("the backend acted on %d events, want %d", acted, want)
		}
	})
}

// Shows D13.
func TestReloadsDeploymentsAndShortCutsCauseNoEvent(t *testing.T) {
	eachWorld(t, func(t *testing.T, w *world) {
		for range 8 {
			w.churn()
		}
		w.connect(w.anyNode(), "ann", "lobby")
		w.wantTruthAfter(15*time.Second, "the start")
		before, _ := w.backend.counts()
		for range 16 {
			var away []*client
			switch i := w.rnd.IntN(len(w.nodes)); w.rnd.IntN(5) {
			case 0:
				away = []*client{w.clients[w.rnd.IntN(len(w.clients))]}
				w.disconnect(away[0])
			case 1:
				away = w.replace(i, false)
			case 2:
				away = w.replace(i, true)
			case 3:
				w.nodes[i].cut(testGrace - time.Second)
			case 4: // An outage of the store may be of any length, and nodes return one by one.
				for _, n := range w.nodes {
					n.cut(40 * time.Second)
				}
				w.nodes[i].cut(32 * time.Second)
				time.Sleep(35 * time.Second)
			}
			time.Sleep(w.upTo(testGrace - time.Second))
			for _, c := range away {
				w.connect(w.anyNode(), c.actor, c.channel)
			}
			time.Sleep(testGrace)
		}
		w.wantTruthAfter(30*time.Second, "the moves")
		if acted, _ := w.backend.counts(); acted != before {
			t.Errorf("events: %+v", w.backend.acted[before:])
		}
	})
}

// Shows D15.
func TestLostLogsAreReplacedByAReset(t *testing.T) {
	eachWorld(t, func(t *testing.T, w *world) {
		for range 15 {
			w.churn()
			w.backend.set(backendMode(w.rnd.IntN(2)))
			time.Sleep(w.upTo(8 * time.Second))
			logs := allLogs()
			if w.rnd.IntN(3) > 0 {
				logs = slices.DeleteFunc(logs, func(string) bool { return w.rnd.IntN(4) > 0 })
			}
			w.lose(logs...)
		}
		w.backend.set(healthy)
		w.wantTruthAfter(recovery, "the losses")
		_, before := w.backend.counts()
		w.lose(allLogs()...)
		w.wantTruthAfter(15*time.Second, "the loss of an idle store")
		if _, resets := w.backend.counts(); resets != before+partitions {
			t.Errorf("%d resets, want one for each partition", resets-before)
		}
	})
}

// Shows D15.
func TestBacklogIsBounded(t *testing.T) {
	t.Parallel()
	// Each case is a backlog of one partition, and whether it is given up.
	now := time.Now()
	for name, c := range map[string]struct {
		state state
		want  bool
	}{
		"empty":            {state{}, false},
		"recent":           {state{backlog: []Event{{Time: now.Add(-23 * time.Hour)}}, backlogBytes: maxBacklogBytes}, false},
		"old":              {state{backlog: []Event{{Time: now.Add(-25 * time.Hour)}}}, true},
		"large":            {state{backlog: []Event{{Time: now}}, backlogBytes: maxBacklogBytes + 1}, true},
		"what a reset has": {state{backlog: []Event{{Time: now}}, backlogBytes: 2 * maxBacklogBytes, subjectBytes: 2 * maxBacklogBytes}, false},
	} {
		if got := overdue(&c.state); got != c.want {
			t.Errorf("%s: overdue = %v, want %v", name, got, c.want)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1)
		w.connect(w.nodes[0], "ann", "room.1")
		gone := w.connect(w.nodes[0], "bob", "room.1")
		w.wantTruthAfter(time.Second, "the start")
		w.backend.set(down)
		w.disconnect(gone)
		service := w.nodes[0].service
		data := []byte(`"` + strings.Repeat("x", maxDataBytes-2) + `"`)
		refs := make([]Reference, maxBacklogBytes/maxDataBytes)
		for _, present := range []bool{true, false} {
			for i := range refs {
				service.Track(&refs[i], Subject{Channel: "room.1", Actor: fmt.Sprint(i)}, present, both, data)
			}
			time.Sleep(15 * time.Second)
		}
		if status := service.Status(); status.Dropped == 0 || !status.Failing || status.LastError != errFault.Error() {
			t.Errorf("status = %+v, want dropped events and the error", status)
		}
		w.backend.set(healthy)
		w.wantTruthAfter(recovery, "the outage")
		if _, resets := w.backend.counts(); resets != partitions+1 {
			t.Errorf("%d resets, want one more than at the start", resets)
		}
	})
}

// A new owner restores the subjects and the backlog from a snapshot of several parts.
func TestLogsAreCompacted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 2)
		const members = 1500
		for i := range members {
			w.connect(w.nodes[0], fmt.Sprint("user", i), "room.1")
		}
		w.wantTruthAfter(15*time.Second, "the start")
		w.backend.set(down)
		w.disconnect(w.clients[0])
		time.Sleep(15 * time.Second)
		p := Subject{Channel: "room.1"}.partition()
		l, err := w.nodes[0].service.load(t.Context(), p)
		if err != nil || len(l.snapshot()) < 2 || len(l.backlog) == 0 {
			t.Fatalf("want a backlog and a snapshot of several parts; error: %v", err)
		}
		if err := l.compact(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := l.save(t.Context(), l.snapshot()[0]); err != nil { // as an owner that dies
			t.Fatal(err)
		}
		w.backend.set(healthy)
		w.wantTruthAfter(recovery, "a compaction")

		for len(w.clients) > 0 {
			w.disconnect(w.clients[len(w.clients)-1])
		}
		w.wantTruthAfter(15*time.Second, "all have left")
		if acted, resets := w.backend.counts(); acted != 4*members+2 || resets != partitions {
			t.Errorf("%d events and %d resets, want %d and %d", acted, resets, 4*members+2, partitions)
		}
		if l, err = w.nodes[0].service.load(t.Context(), p); err != nil || l.stored > compactionSlack {
			t.Errorf("the logs of an empty partition have %d bytes; error: %v", l.stored, err)
		}
	})
}

func TestOwnerThatIsBehindCannotReplaceASnapshot(t *testing.T) {
	t.Parallel()
	s := New(Config{Store: stream.NewMemory(stream.MemoryOptions{})})
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	behind, err := s.load(t.Context(), 0)
	check(err)
	ahead, err := s.load(t.Context(), 0)
	check(err)
	check(ahead.record(t.Context(), changeEntry{Type: typeReport, Node: "n", First: true}))
	check(ahead.catchUp(t.Context()))
	check(ahead.compact(t.Context()))
	if err := behind.compact(t.Context()); !errors.Is(err, stream.ErrMoved) {
		t.Errorf("compact = %v, want %v", err, stream.ErrMoved)
	}
	next, err := s.load(t.Context(), 0)
	check(err)
	if next.epoch != ahead.epoch || !next.nodes["n"] {
		t.Errorf("the next owner has %+v, want %+v", next.state, ahead.state)
	}
}

// Shows D16.
func TestNothingIsStoredOrTrackedWithoutDeclarations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// Any use of this store panics.
		s := New(Config{Store: struct{ stream.Store }{}, Clustered: true, Logger: slog.New(slog.DiscardHandler), Deliver: func(context.Context, Batch) error {
			t.Error("a batch was delivered")
			return nil
		}})
		defer start(t.Context(), s.Run).stop()
		var ref Reference
		s.Track(&ref, Subject{Actor: "ann"}, true, s.Connection(), nil)
		time.Sleep(time.Minute)
		for i := range s.trackers {
			if s.trackers[i].subjects != nil {
				t.Errorf("partition %d tracks %v", i, s.trackers[i].subjects)
			}
		}
	})
}
