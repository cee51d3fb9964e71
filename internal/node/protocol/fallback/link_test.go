package fallback

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/testenv"
)

func event(payload string) []byte { return appendEvent(nil, []byte(payload)) }

// The model is the list of all frames. The hub's writes end anywhere, also between two line breaks.
func TestBacklogKeepsExactlyTheUnacknowledgedFrames(t *testing.T) {
	random := testenv.Rand(t)
	var b backlog
	var all, unwritten []byte
	var ends []int // of each frame in all
	var lent, lentCopy []byte
	for step := range 5000 {
		switch random.IntN(4) {
		case 0:
			frame := event(fmt.Sprint(step, strings.Repeat("x", random.IntN(20))))
			all = append(all, frame...)
			unwritten = append(unwritten, frame...)
			ends = append(ends, len(all))
		case 1:
			n := min(random.IntN(60), len(unwritten))
			b.add(unwritten[:n])
			unwritten = unwritten[n:]
		case 2:
			b.acknowledge(b.acknowledged + random.Uint64N(b.frames()-b.acknowledged+1))
		case 3:
			b.lent = random.IntN(2)
			lent = b.since(b.offset)
			lentCopy = bytes.Clone(lent)
		}
		complete, _ := slices.BinarySearch(ends, len(all)-len(unwritten)+1)
		starts := append([]int{0}, ends...)
		want := all[starts[b.acknowledged]:starts[complete]]
		if got := b.since(b.offset); b.frames() != uint64(complete) || !bytes.Equal(got, want) {
			t.Fatalf("step %d: %d frames with %q, want %d with %q", step, b.frames(), got, complete, want)
		}
		if b.lent > 0 && !bytes.Equal(lent, lentCopy) {
			t.Fatalf("step %d: bytes changed while a response was writing them", step)
		}
	}
}

func TestQuietBacklogGivesUpItsBuffer(t *testing.T) {
	var b backlog
	for _, size := range []int{window, 10} {
		b.add(event(strings.Repeat("x", size)))
		b.acknowledge(b.frames())
	}
	if cap(b.data) > 0 {
		t.Errorf("an empty backlog holds %d bytes", cap(b.data))
	}
}

func mustWrite(t *testing.T, l *link, p []byte) {
	t.Helper()
	if _, err := l.Write(p); err != nil {
		t.Error(err)
	}
}

func mustReceive(t *testing.T, l *link, after uint64) *receiver {
	t.Helper()
	r, err := l.receive(after, false)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func nextOf(r *receiver) (events string) {
	r.next(func(p []byte) { events = string(p) })
	return events
}

func TestFullBacklogWaitsForAnAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(time.Minute)
		large := event(strings.Repeat("x", 3*window))
		for piece := range slices.Chunk(large, 16<<10) { // A larger frame passes alone.
			mustWrite(t, l, piece)
		}
		go mustWrite(t, l, event("1"))
		synctest.Wait()
		for range 2 { // Asking again acknowledges nothing.
			if got := nextOf(mustReceive(t, l, 0)); got != string(large) {
				t.Fatalf("got %d bytes, want the %d of the first frame", len(got), len(large))
			}
		}
		if got := nextOf(mustReceive(t, l, 1)); got != "data: 1\n\n" {
			t.Fatalf("got %q after the acknowledgement", got)
		}

		mustWrite(t, l, large)
		began := time.Now()
		if _, err := l.Write(event("2")); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Minute {
			t.Errorf("Write = %v after %v, want a timeout after a minute", err, time.Since(began))
		}
	})
}

func TestOnlyTheLatestReceiveGetsFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(time.Minute)
		mustWrite(t, l, event("1"))
		ended := make(chan string)
		replaced := mustReceive(t, l, 1)
		go func() { ended <- nextOf(replaced) }()
		synctest.Wait()
		latest := mustReceive(t, l, 1)
		if got := <-ended; got != "" {
			t.Errorf("the replaced request got %q", got)
		}
		overtaken := mustReceive(t, l, 0)
		mustWrite(t, l, event("2"))
		if got := nextOf(overtaken); got != "" {
			t.Errorf("the overtaken request got %q", got)
		}
		if got := nextOf(latest); got != "data: 2\n\n" {
			t.Errorf("the latest request got %q", got)
		}
		if _, err := l.receive(3, false); err == nil {
			t.Error("a frame that was never sent could be acknowledged")
		}
	})
}

func TestEndOfALink(t *testing.T) {
	const frames, closed = "data: 1\n\ndata: 2\n\n", "event: close\ndata: {\"code\":1008,\"reason\":\"why\"}\n\n"
	flush := func(l *link) {
		for piece := range slices.Chunk(append(event("2"), closeEvent(hub.Reason{Code: 1008, Text: "why"})...), 5) {
			mustWrite(t, l, piece)
		}
		_ = l.CloseWrite()
	}
	lose := func(l *link) { _ = l.Close() }
	for name, c := range map[string]struct {
		steps []func(*link)
		want  string
	}{
		"frames come before the close code":  {[]func(*link){flush}, frames + closed},
		"a revocation discards them":         {[]func(*link){(*link).revoke, flush}, closed},
		"also when the close has begun":      {[]func(*link){flush, (*link).revoke}, closed},
		"only the close code outlasts a hub": {[]func(*link){flush, lose}, closed},
		"a lost connection has no code":      {[]func(*link){lose}, ""},
	} {
		l := newLink(time.Minute)
		mustWrite(t, l, event("1"))
		for _, step := range c.steps {
			step(l)
		}
		got := ""
		for r := mustReceive(t, l, 0); r.next(func(p []byte) { got += string(p) }); {
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestClosedConnectionsAreKeptBrieflyAndInBoundedNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{})
		for i := range maxClosed + 10 {
			s.bySecret[fmt.Sprint(i)] = nil
			s.retire(fmt.Sprint(i), nil, true)
		}
		kept := func() int {
			s.mu.Lock()
			defer s.mu.Unlock()
			return len(s.bySecret)
		}
		if kept() != maxClosed {
			t.Errorf("%d are kept, want %d", kept(), maxClosed)
		}
		time.Sleep(keepClosed)
		synctest.Wait()
		if kept() != 0 {
			t.Errorf("%d are kept for too long", kept())
		}
	})
}

// Each pair of bytes is a request: where it begins, and how many frames it has.
func FuzzSendsReachTheHubOnceAndInOrder(f *testing.F) {
	f.Add([]byte{0, 2, 0, 2, 1, 3, 9, 1, 0, 1, 4, 1})
	f.Fuzz(func(t *testing.T, requests []byte) {
		l := newLink(time.Minute)
		read := make(chan []byte)
		go func() {
			all, _ := io.ReadAll(l)
			read <- all
		}()
		var want bytes.Buffer
		next := 0
		for ; len(requests) >= 2; requests = requests[2:] {
			seq, count := int(requests[0]), int(requests[1]%8)
			var frames []string
			for n := seq; n < seq+count; n++ {
				frames = append(frames, fmt.Sprint(n))
			}
			err := l.send(uint64(seq), frames, nil)
			if (err != nil) != (seq > next) {
				t.Errorf("send(%d) after %d frames = %v", seq, next, err)
			}
			for ; err == nil && next < seq+count; next++ {
				writeClientFrame(&want, 1, fmt.Sprint(next))
			}
		}
		_ = l.Close()
		if got := <-read; !bytes.Equal(got, want.Bytes()) {
			t.Errorf("the hub read %q, want %q", got, want.Bytes())
		}
	})
}

func FuzzFrameIsOneEventWithTheSameValue(f *testing.F) {
	f.Add([]byte("{\r\n\n\"text\": \"a\\n\\nb\\u0000\"\n}\n"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var want, got bytes.Buffer
		if json.Compact(&want, payload) != nil {
			return
		}
		line := strings.TrimSuffix(strings.TrimPrefix(string(appendEvent(nil, payload)), "data: "), eventEnd)
		if strings.ContainsAny(line, "\r\n\x00") || json.Compact(&got, []byte(line)) != nil || got.String() != want.String() {
			t.Errorf("%q became %q", payload, line)
		}
	})
}
