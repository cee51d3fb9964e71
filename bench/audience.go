package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/gorilla/websocket"

	"github.com/tidewire/tidewire/internal/cli/load"
)

// patience bounds each wait for a server, which may be overloaded on purpose.
const patience = 5 * time.Minute

// subscription is one user's live query. Its input is the search term if there is one, and
// otherwise the project.
type subscription struct {
	query         string
	user, project int
	term          string
	// input replaces both in a filtered board. where and order then select the same issues.
	input, where, order string
}

// byProject spreads users evenly over the projects.
func byProject(query string) func(user int) subscription {
	return func(user int) subscription {
		return subscription{query: query, user: user, project: user % projects}
	}
}

// audience is a set of clients with one subscription each.
//
// The clients share the machine with the server, so they only store their frames during a
// measurement, and decode them afterwards. Latency comes from the column "stamp", into which each
// write puts its time in microseconds.
type audience struct {
	server  *syncServer
	viewers []*viewer
	readers sync.WaitGroup

	served   atomic.Int64 // clients that have their first result
	loads    atomic.Int64 // whole results received
	retries  atomic.Int64 // subscriptions that the server asked to repeat
	closing  atomic.Bool
	firstErr atomic.Pointer[error]

	// stamps has the times of the writes to each project. It belongs to the writer.
	stamps [projects][]int64
}

// viewer is one client of an audience.
type viewer struct {
	subscription
	socket
	subscribe string       // the frame to repeat after a retryable error
	newest    atomic.Int64 // the highest stamp received

	mu     sync.Mutex // guards below
	frames []timedFrame
}

// timedFrame is a frame, with its arrival and the viewer's highest stamp after it in microseconds.
type timedFrame struct {
	text           []byte
	arrival, stamp int64
}

// view connects clients and waits for their first results. The caller closes the audience, also
// after an error.
func (s *syncServer) view(ctx context.Context, clients int, subscribe func(user int) subscription) (*audience, error) {
	a := &audience{server: s}
	return a, a.open(ctx, clients, subscribe)
}

func (a *audience) open(ctx context.Context, clients int, subscribe func(user int) subscription) error {
	if err := a.connect(ctx, clients, subscribe); err != nil {
		return err
	}
	return a.until(ctx, "first results", func() bool { return a.served.Load() == int64(clients) })
}

func (a *audience) connect(ctx context.Context, clients int, subscribe func(user int) subscription) error {
	for user := range clients {
		v := &viewer{subscription: subscribe(user)}
		url, subprotocols, say := a.server.connect(a.server.addr, v.subscription)
		conn, _, err := (&websocket.Dialer{Subprotocols: subprotocols}).DialContext(ctx, url, nil)
		if err != nil {
			return err
		}
		v.conn = conn
		v.subscribe = say[len(say)-1]
		a.viewers = append(a.viewers, v)
		if err := v.sendAll(say); err != nil {
			return err
		}
		a.readers.Go(func() {
			err := fmt.Errorf("user %d: %w", v.user, a.read(v))
			if !a.closing.Load() {
				a.firstErr.CompareAndSwap(nil, &err)
			}
		})
	}
	return nil
}

// read stores a viewer's frames until its connection or its subscription ends.
func (a *audience) read(v *viewer) error {
	markServed := sync.OnceFunc(func() { a.served.Add(1) })
	ended := make(chan struct{})
	defer close(ended)
	a.readers.Go(func() { v.sendHeartbeats(a.server.heartbeat(), ended) })
	for {
		_, frame, err := v.conn.ReadMessage()
		if err != nil {
			return err
		}
		f := timedFrame{text: frame, arrival: time.Now().UnixMicro(), stamp: max(v.newest.Load(), highestStamp(frame))}
		v.mu.Lock()
		v.frames = append(v.frames, f)
		v.mu.Unlock()
		v.newest.Store(f.stamp)
		switch {
		case a.server.completes(frame):
			a.loads.Add(1)
			markServed()
		case bytes.Contains(frame, []byte(`"code":`)), bytes.HasPrefix(frame, []byte(`["error"`)):
			if err := a.retry(v, frame); err != nil {
				return err
			}
		}
	}
}

// retry subscribes again after the delay that an error frame asks for, as the real clients do.
func (a *audience) retry(v *viewer, frame []byte) error {
	var failure struct{ RetryAfterMs int }
	if err := json.Unmarshal(frame, &failure); err != nil || failure.RetryAfterMs == 0 {
		return fmt.Errorf("the server sent %.300s", frame)
	}
	a.retries.Add(1)
	time.Sleep(time.Duration(failure.RetryAfterMs) * time.Millisecond)
	return v.send(v.subscribe)
}

func highestStamp(frame []byte) (highest int64) {
	for _, rest := range bytes.Split(frame, []byte(`"stamp":`))[1:] {
		stamp, _ := strconv.ParseInt(string(upTo(upTo(rest, ','), '}')), 10, 64)
		highest = max(highest, stamp)
	}
	return highest
}

func (a *audience) close() {
	a.closing.Store(true)
	for _, v := range a.viewers {
		_ = v.conn.Close()
	}
	a.readers.Wait()
}

// until waits for a condition, and fails as soon as a client does.
func (a *audience) until(ctx context.Context, what string, done func() bool) error {
	err := until(ctx, what, patience, func() bool { return a.firstErr.Load() != nil || done() })
	if failed := a.firstErr.Load(); failed != nil {
		return *failed
	}
	return err
}

// stamp returns the value for the column "stamp" of a write to a project, and notes it.
func (a *audience) stamp(project int) int64 {
	now := time.Now().UnixMicro()
	a.stamps[project] = append(a.stamps[project], now)
	return now
}

// awaitStamps waits until every viewer has the last write to its project.
func (a *audience) awaitStamps(ctx context.Context) error {
	waiting := a.viewers
	return a.until(ctx, "all clients are current", func() bool {
		for len(waiting) > 0 {
			stamps := a.stamps[waiting[0].project]
			if len(stamps) > 0 && waiting[0].newest.Load() < stamps[len(stamps)-1] {
				return false
			}
			waiting = waiting[1:]
		}
		return true
	})
}

// latencies returns the time from each write since the last call to each of its viewers. A frame
// that has a write also has all earlier ones, even if their stamps were overwritten.
func (a *audience) latencies() *load.Histogram {
	var h load.Histogram
	for _, v := range a.viewers {
		pending := a.stamps[v.project]
		for _, f := range v.received() {
			for len(pending) > 0 && pending[0] <= f.stamp {
				h.Add(time.Duration(f.arrival-pending[0]) * time.Microsecond)
				pending = pending[1:]
			}
		}
	}
	clear(a.stamps[:])
	return &h
}

func (v *viewer) received() []timedFrame {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clip(v.frames)
}

// record is a row as encoding/json decodes it.
type record = map[string]any

// verify fails unless every viewer has the rows that want returns. The last frames may still be on
// their way, so a viewer that differs gets some time.
func (a *audience) verify(ctx context.Context, want func(subscription) ([]record, error)) error {
	for _, v := range a.viewers {
		wanted, err := want(v.subscription)
		if err != nil {
			return err
		}
		var got []record
		var replayErr error
		err = until(ctx, "the database's rows", 30*time.Second, func() bool {
			got, replayErr = a.rowsOf(v)
			return replayErr != nil || slices.EqualFunc(got, wanted, sameRecord)
		})
		if replayErr != nil {
			return fmt.Errorf("user %d: %w", v.user, replayErr)
		}
		if err != nil {
			fmt.Fprintf(os.Stderr, "-database +client:\n%s", cmp.Diff(wanted, got, cmpopts.EquateEmpty()))
			return fmt.Errorf("user %d: %w", v.user, err)
		}
	}
	return nil
}

func sameRecord(a, b record) bool { return reflect.DeepEqual(a, b) }

func (a *audience) rowsOf(v *viewer) ([]record, error) {
	var frames [][]byte
	for _, f := range v.received() {
		frames = append(frames, f.text)
	}
	return a.server.result(v.subscription, frames)
}
