package redis_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

// A server may start after the store, and may be silent for a while. Calls then fail in time, and
// nothing has to be restarted.
func TestServerMayBeAway(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := testenv.Redis(t)
	server.Kill()
	s := open(t, redis.Options{URL: url(server), Timeout: time.Second})
	began := time.Now()
	for range 10 {
		if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); err == nil || errors.Is(err, redis.ErrConfig) {
			t.Fatalf("appended to a server that is away: %v", err)
		}
	}
	if d := time.Since(began); d > 10*time.Second {
		testenv.TooSlow(t, "ten refusals took %s", d)
	}
	works := func(what string) {
		t.Helper()
		testenv.Eventually(t, what, func() bool {
			_, err := s.Append(t.Context(), "a", []byte(what), stream.AppendOptions{Key: what})
			return err == nil
		})
	}
	server.Start()
	works("started")
	got := make(chan string, 10)
	stop, err := s.Watch("a", func(_ string, e stream.Entry) { got <- string(e.Data) })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	server.Freeze()
	began = time.Now()
	if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); err == nil {
		t.Error("a silent server has answered")
	}
	if d := time.Since(began); d > 10*time.Second {
		testenv.TooSlow(t, "the refusal took %s", d)
	}
	server.Thaw()
	works("thawed")
	for m := range got {
		if m == "thawed" {
			break
		}
	}
}

// A store ends at once although its server is silent, also while it connects.
func TestStoreEndsWhileItsServerIsSilent(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t)
	for _, connected := range []bool{true, false} {
		s, err := redis.New(redis.Options{URL: url(server), Timeout: testenv.Patience, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if connected {
			if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		server.Freeze()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = s.Run(ctx)
			s.Close()
		}()
		pending := make(chan error)
		go func() {
			_, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{})
			pending <- err
		}()
		cancel()
		select {
		case <-done:
		case <-time.After(testenv.Patience / 2):
			t.Errorf("the store waits for its server, connected before: %t", connected)
		}
		if err := <-pending; !errors.Is(err, stream.ErrClosed) {
			t.Errorf("at the end: %v", err)
		}
		if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); !errors.Is(err, stream.ErrClosed) {
			t.Errorf("after the end: %v", err)
		}
		server.Thaw()
	}
}

// A full server refuses appends, and gives what it has.
func TestFullServerCanBeRead(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t)
	s := open(t, redis.Options{URL: url(server)})
	soon := stream.AppendOptions{Retain: stream.Retention{Age: 50 * time.Millisecond}}
	a, err := s.Append(t.Context(), "a", []byte("1"), stream.AppendOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Append(t.Context(), "b", []byte("1"), soon); err != nil {
		t.Fatal(err)
	}
	do(t, server, "CONFIG", "SET", "maxmemory", "1")
	if _, err := s.Append(t.Context(), "a", []byte("2"), stream.AppendOptions{}); err == nil || !strings.Contains(err.Error(), "OOM") {
		t.Errorf("appended to a full server: %v", err)
	}
	for i := range 200 { // some are in the part of a
		one, err := s.Head(t.Context(), "new"+strconv.Itoa(i))
		two, again := s.Head(t.Context(), "new"+strconv.Itoa(i))
		if err != nil || again != nil || one != two || one.Offset != 0 {
			t.Fatalf("a name without a log is at %+v (%v), then at %+v (%v)", one, err, two, again)
		}
		if _, err := s.Append(t.Context(), "new"+strconv.Itoa(i), []byte("1"), stream.AppendOptions{}); err == nil || !strings.Contains(err.Error(), "OOM") {
			t.Fatalf("began a log on a full server: %v", err)
		}
	}
	if p, err := s.Read(t.Context(), "a", stream.Position{Epoch: a.Epoch}, 9); err != nil || len(p.Entries) != 1 {
		t.Errorf("%+v, %v", p, err)
	}
	testenv.Eventually(t, "the entry expires", func() bool {
		h, err := s.Head(t.Context(), "b")
		if err != nil {
			t.Fatal(err)
		}
		return h.First == 2
	})
	do(t, server, "CONFIG", "SET", "maxmemory", "0")
	if a, err := s.Append(t.Context(), "b", []byte("2"), soon); err != nil || a.Offset != 2 {
		t.Errorf("%+v, %v", a, err)
	}
}

// Logs whose entries expire leave Redis by themselves, and no other does.
func TestExpiredLogsLeaveNothing(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t)
	s := open(t, redis.Options{URL: url(server)})
	kinds := map[string]stream.Retention{"soon": {Age: time.Second}, "never": {Count: 1}}
	for range 3 {
		for name, r := range kinds {
			if _, err := s.Append(t.Context(), name, nil, stream.AppendOptions{Retain: r, Key: "k" + strconv.Itoa(int(time.Now().UnixNano()))}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for key := range strings.SplitSeq(do(t, server, "EVAL", "return table.concat(redis.call('KEYS', '*'), ' and ')", "0"), " and ") {
		ttl, err := strconv.Atoi(do(t, server, "EVAL", "return tostring(redis.call('TTL', KEYS[1]))", "1", key))
		if stays := strings.HasSuffix(key, "never") || strings.HasSuffix(key, "seed"); err != nil || stays != (ttl < 0) {
			t.Errorf("%q stays for %d s, %v", key, ttl, err)
		}
	}
}

// Entries that somebody deletes are a gap, and the log goes on.
func TestDeletedEntriesAreAGap(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t)
	s := open(t, redis.Options{URL: url(server)})
	put := func() stream.Appended {
		t.Helper()
		a, err := s.Append(t.Context(), "a", []byte("x"), stream.AppendOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	put()
	a := put()
	do(t, server, "EVAL", "for _, k in ipairs(redis.call('KEYS', '*entries*')) do redis.call('DEL', k) end return ''", "0")
	if p, err := s.Read(t.Context(), "a", stream.Position{Offset: 1, Epoch: a.Epoch}, 9); !errors.Is(err, stream.ErrGap) || p.Head.First != 3 {
		t.Errorf("%+v, %v", p, err)
	}
	if next := put(); next.Offset != 3 || next.Epoch != a.Epoch {
		t.Errorf("%+v after %+v", next, a)
	}
	do(t, server, "FLUSHALL")
	if next := put(); next.Offset != 1 || next.Epoch == a.Epoch {
		t.Errorf("after everything was deleted: %+v, before %+v", next, a)
	}
}
