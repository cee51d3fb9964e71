package nats_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/stream"
)

// admin returns the stream as its owner sees it.
func admin(t *testing.T, server *testenv.Service) jetstream.Stream {
	t.Helper()
	conn, err := natsgo.Connect(url(server))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	s, err := js.Stream(t.Context(), "tidewire")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func put(t *testing.T, s stream.Store, name, data string) (a stream.Appended) {
	t.Helper()
	testenv.Eventually(t, "the servers take "+data, func() (ok bool) {
		var err error
		a, err = s.Append(t.Context(), name, []byte(data), stream.AppendOptions{Key: data})
		return err == nil
	})
	return a
}

// A server may start after the store, and may be silent for a while. Calls then fail in time, and
// nothing has to be restarted. What the server had is there again, in the same epoch.
func TestServerMayBeAway(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := testenv.JetStream(t)
	server.Kill()
	s := open(t, nats.Options{URL: url(server), Timeout: 2 * time.Second})
	refused := func(what string) {
		t.Helper()
		began := time.Now()
		if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); err == nil || errors.Is(err, nats.ErrConfig) {
			t.Fatalf("%s: %v", what, err)
		}
		if d := time.Since(began); d > 10*time.Second {
			testenv.TooSlow(t, "%s: the refusal took %s", what, d)
		}
	}
	refused("away")
	server.Start()
	first := put(t, s, "a", "started")
	got := make(chan string, 10)
	stop, err := s.Watch("a", func(_ string, e stream.Entry) { got <- string(e.Data) })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	server.Freeze()
	refused("silent")
	server.Thaw()
	put(t, s, "a", "thawed")
	server.Kill()
	refused("killed")
	if _, err := s.Head(t.Context(), "a"); err == nil || !strings.Contains(err.Error(), "the server is unavailable") {
		t.Errorf("read from a server that is away: %v", err)
	}
	server.Start()
	if a := put(t, s, "a", "back"); a.Epoch != first.Epoch || a.Offset < 3 {
		t.Errorf("%+v after %+v", a, first)
	}
	for m := range got {
		if m == "back" {
			break
		}
	}
}

// While the server is silent, appends whose callers give up do not pile up, and they are not made
// when it is back.
func TestAppendsOfCallersWhoHaveGoneAreNotMade(t *testing.T) {
	t.Parallel()
	server := testenv.JetStream(t)
	s := open(t, nats.Options{URL: url(server)})
	put(t, s, "a", "1")
	testenv.Eventually(t, "nothing goes on", func() bool { _, busy := s.Queue("a"); return !busy })
	server.Freeze()
	defer server.Thaw()
	var running sync.WaitGroup
	running.Go(func() { _, _ = s.Append(t.Context(), "a", []byte("2"), stream.AppendOptions{}) })
	testenv.Eventually(t, "an append has its turn", func() bool { n, busy := s.Queue("a"); return busy && n == 0 })
	ctx, cancel := context.WithCancel(t.Context())
	for range 10 {
		running.Go(func() {
			if _, err := s.Append(ctx, "a", []byte("gone"), stream.AppendOptions{}); !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
	}
	testenv.Eventually(t, "the others wait", func() bool { n, _ := s.Queue("a"); return n == 10 })
	cancel()
	testenv.Eventually(t, "nobody waits any more", func() bool { n, _ := s.Queue("a"); return n == 0 })
	server.Thaw()
	running.Wait()
	put(t, s, "a", "3")
	p, err := s.Read(t.Context(), "a", stream.Position{}, 99)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range p.Entries {
		if string(e.Data) == "gone" {
			t.Fatalf("the log has %d entries, with those of callers who had gone", len(p.Entries))
		}
	}
}

// A store ends at once although its server is silent.
func TestStoreEndsWhileItsServerIsSilent(t *testing.T) {
	t.Parallel()
	server := testenv.JetStream(t)
	s, err := nats.New(nats.Options{URL: url(server), Timeout: testenv.Patience, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Run(ctx)
		s.Close()
	}()
	if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	server.Freeze()
	defer server.Thaw()
	cancel()
	select {
	case <-done:
	case <-time.After(testenv.Patience / 2):
		t.Error("the store waits for its server")
	}
	if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); !errors.Is(err, stream.ErrClosed) {
		t.Errorf("after the end: %v", err)
	}
}

// Whatever its owner does to the stream, entries that were acknowledged are there, or the epoch is
// another. That holds for stores that know the log, and for those that do not.
// Shows C03.
func TestStreamThatLostItsEndGivesOtherEpochs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, lose := range map[string]func(t *testing.T, server *testenv.Service){
		"purged": func(t *testing.T, server *testenv.Service) {
			if err := admin(t, server).Purge(t.Context()); err != nil {
				t.Fatal(err)
			}
		},
		"one log purged": func(t *testing.T, server *testenv.Service) {
			if err := admin(t, server).Purge(t.Context(), jetstream.WithPurgeSubject("tidewire.log.a")); err != nil {
				t.Fatal(err)
			}
		},
		"newest deleted": func(t *testing.T, server *testenv.Service) {
			m, err := admin(t, server).GetLastMsgForSubject(t.Context(), "tidewire.log.a")
			if err == nil {
				err = admin(t, server).DeleteMsg(t.Context(), m.Sequence)
			}
			if err != nil {
				t.Fatal(err)
			}
		},
		"removed": func(t *testing.T, server *testenv.Service) {
			conn, err := natsgo.Connect(url(server))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			js, _ := jetstream.New(conn)
			if err := js.DeleteStream(t.Context(), "tidewire"); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := testenv.JetStream(t)
			s, other := open(t, nats.Options{URL: url(server)}), open(t, nats.Options{URL: url(server)})
			put(t, s, "a", "1")
			before := put(t, s, "a", "2")
			lose(t, server)
			after := put(t, s, "a", "3")
			if after.Epoch == before.Epoch {
				t.Errorf("appended at %+v, before at %+v", after, before)
			}
			testenv.Eventually(t, "the other store knows it", func() bool {
				h, err := other.Head(t.Context(), "a")
				return err == nil && h.Position == after.Position
			})
		})
	}
}

// A server comes back with an old copy of its files, as after a loss of power or from a backup.
// Shows C03.
func TestServerFromABackupGivesOtherEpochs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := testenv.JetStream(t)
	s := open(t, nats.Options{URL: url(server)})
	put(t, s, "a", "kept")
	data, backup := filepath.Join(server.Dir, "data"), filepath.Join(server.Dir, "backup")
	server.Kill()
	if err := os.CopyFS(backup, os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	server.Start()
	lost := put(t, s, "a", "lost")
	untouched, err := s.Head(t.Context(), "b")
	if err != nil {
		t.Fatal(err)
	}
	server.Kill()
	if err := errors.Join(os.RemoveAll(data), os.Rename(backup, data)); err != nil {
		t.Fatal(err)
	}
	server.Start()
	testenv.Eventually(t, "the server is back", func() bool {
		h, err := s.Head(t.Context(), "b")
		if err == nil && h.Epoch == untouched.Epoch {
			t.Errorf("another log may have lost something too: %+v", h)
		}
		return err == nil
	})
	after := put(t, s, "a", "new")
	if after.Offset != lost.Offset || after.Epoch == lost.Epoch {
		t.Errorf("appended at %+v, which was %+v", after, lost)
	}
}

// A full stream refuses appends, says what to do, and gives what it has.
func TestFullStreamCanBeRead(t *testing.T) {
	t.Parallel()
	server := testenv.JetStream(t)
	o := nats.Options{URL: url(server) + "?max_bytes=100000"}
	s := open(t, o)
	kept := put(t, s, "a", "kept")
	var err error
	for err == nil {
		_, err = s.Append(t.Context(), "b", make([]byte, 10_000), stream.AppendOptions{})
	}
	if !strings.Contains(err.Error(), "the stream is full") {
		t.Error(err)
	}
	if found, err := s.Examine(t.Context()); err != nil || len(found) != 1 || !found[0].Later || !strings.Contains(found[0].Fix, "--max-bytes") {
		t.Errorf("%+v, %v", found, err)
	}
	p, err := s.Read(t.Context(), "a", stream.Position{Epoch: kept.Epoch}, 9)
	if err != nil || len(p.Entries) != 1 {
		t.Errorf("%+v, %v", p, err)
	}
	if err := admin(t, server).Purge(t.Context(), jetstream.WithPurgeSubject("tidewire.log.b"), jetstream.WithPurgeKeep(1)); err != nil {
		t.Fatal(err)
	}
	if a := put(t, s, "a", "more"); a.Offset != 2 || a.Epoch != kept.Epoch {
		t.Errorf("%+v after %+v", a, kept)
	}
}

// A stream with little room goes on, as long as what the logs keep has place in it.
func TestFullStreamMakesRoom(t *testing.T) {
	t.Parallel()
	s := open(t, nats.Options{URL: url(testenv.JetStream(t)) + "?max_bytes=100000"})
	for i := range 100 {
		testenv.Eventually(t, "there is room", func() bool {
			_, err := s.Append(t.Context(), "a", make([]byte, 10_000), stream.AppendOptions{Key: fmt.Sprint(i), Retain: stream.Retention{Count: 2}})
			return err == nil
		})
	}
}

// Entries that the owner of the stream deletes are a gap, and the log goes on. That holds for a
// store that has not known the log too.
func TestDeletedEntriesAreAGap(t *testing.T) {
	t.Parallel()
	server := testenv.JetStream(t)
	s := open(t, nats.Options{URL: url(server)})
	for i := range 9 {
		put(t, s, "a", fmt.Sprint(i))
	}
	if err := admin(t, server).Purge(t.Context(), jetstream.WithPurgeSubject("tidewire.log.a"), jetstream.WithPurgeKeep(2)); err != nil {
		t.Fatal(err)
	}
	if p, err := s.Read(t.Context(), "a", stream.Position{Offset: 3}, 9); !errors.Is(err, stream.ErrGap) || p.Head.First != 8 {
		t.Errorf("%+v, %v", p, err)
	}
	if p, err := stream.Last(t.Context(), s, "a", 5); err != nil || len(p.Entries) != 2 {
		t.Errorf("%+v, %v", p, err)
	}
	for i, s := range []stream.Store{s, open(t, nats.Options{URL: url(server)})} {
		if a := put(t, s, "a", fmt.Sprint("next", i)); a.Offset != uint64(10+i) {
			t.Errorf("%+v", a)
		}
	}
}

// A log that nobody uses any more soon takes the room of one record.
func TestIdleLogsAreSwept(t *testing.T) {
	t.Parallel()
	server := testenv.JetStream(t)
	clock := streamtest.NewClock()
	s := open(t, nats.Options{URL: url(server), Now: clock.Now})
	for range 20 {
		if _, err := s.Append(t.Context(), "a", []byte("x"), stream.AppendOptions{Retain: stream.Retention{Age: time.Minute}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []uint64{20, 1} {
		if err := s.Sweep(t.Context()); err != nil {
			t.Fatal(err)
		}
		info, err := admin(t, server).Info(t.Context(), jetstream.WithSubjectFilter("tidewire.log.a"))
		if err != nil || info.State.Subjects["tidewire.log.a"] != want {
			t.Errorf("%d records are left, want %d, %v", info.State.Subjects["tidewire.log.a"], want, err)
		}
		clock.Add(time.Hour)
	}
	if a := put(t, s, "a", "next"); a.Offset != 21 {
		t.Errorf("%+v", a)
	}
}

// A user needs the rights that the documentation names, and no others.
func TestStoreOfAUserWithFewRights(t *testing.T) {
	t.Parallel()
	conf := func(publish string) string {
		file := filepath.Join(t.TempDir(), "nats.conf")
		text := `authorization {users: [{user: app, password: word, permissions: {publish: [` + publish + `], subscribe: ["app.new.*", "_INBOX.>"]}}]}`
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	const rights = `"app.log.*", "app.keys.*", "$JS.API.INFO", "$JS.API.STREAM.*.app", "$JS.API.STREAM.MSG.GET.app", "$JS.API.DIRECT.GET.app"`
	server := testenv.JetStream(t, "--config", conf(rights))
	o := nats.Options{URL: "nats://app:word@" + server.Addr, Prefix: "app"}
	s := open(t, o)
	if found, err := s.Examine(t.Context()); err != nil || len(found) > 0 {
		t.Fatalf("%+v, %v", found, err)
	}
	for i := range 200 {
		if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{Key: fmt.Sprint(i), Retain: stream.Retention{Count: 9}}); err != nil {
			t.Fatal(err)
		}
	}
	if a, err := open(t, o).Append(t.Context(), "a", nil, stream.AppendOptions{Key: "1"}); err != nil || !a.Duplicate {
		t.Errorf("%+v, %v", a, err)
	}
	less := testenv.JetStream(t, "--config", conf(`"$JS.API.>"`))
	s = open(t, nats.Options{URL: "nats://app:word@" + less.Addr, Prefix: "app", Timeout: 2 * time.Second})
	if found, err := s.Examine(t.Context()); !errors.Is(err, nats.ErrConfig) || !strings.Contains(err.Error(), "app.log.") {
		t.Errorf("without the right to publish: %+v, %v", found, err)
	}
}

// Each server that is not fit is refused, with what to do about it. So is the stream of somebody
// else.
func TestUnfitServersAreRefused(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{"2.11.0": "", "2.15.3": "", "3.0.0-beta": "", "2.10.29": "too old", "1.4": "too old", "": "too old"} {
		if f := nats.Unfit(version, 1<<20); (f != nil) != (want != "") || f != nil && !strings.Contains(f.What, want) {
			t.Errorf("%q: %+v", version, f)
		}
	}
	if f := nats.Unfit("2.15.3", 64<<10); f == nil || !strings.Contains(f.Fix, "max_payload") {
		t.Errorf("small messages: %+v", f)
	}
	server := testenv.JetStream(t)
	copies := open(t, nats.Options{URL: url(server) + "?replicas=3"})
	if found, err := copies.Examine(t.Context()); err != nil || len(found) != 1 || !strings.Contains(found[0].Fix, "remove ?replicas") {
		t.Errorf("three copies on one server: %+v, %v", found, err)
	}
	if err := copies.Check(t.Context()); !errors.Is(err, nats.ErrConfig) {
		t.Errorf("three copies on one server: %v", err)
	}
	conn, err := natsgo.Connect(url(server))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err == nil {
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "tidewire", Subjects: []string{"tidewire.>"}, MaxAge: time.Hour})
	}
	if err != nil {
		t.Fatal(err)
	}
	s := open(t, nats.Options{URL: url(server)})
	if found, err := s.Examine(t.Context()); err != nil || len(found) != 1 || found[0].Later || !strings.Contains(found[0].Fix, "cluster.prefix") {
		t.Errorf("%+v, %v", found, err)
	}
	if _, err := s.Head(t.Context(), "a"); !errors.Is(err, nats.ErrConfig) {
		t.Errorf("used a stream of somebody else: %v", err)
	}
	if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); !errors.Is(err, nats.ErrConfig) {
		t.Errorf("appended to a stream of somebody else: %v", err)
	}
}

// An entry that the server would not take is refused at once.
func TestEntriesThatAreTooLargeForTheServerAreRefused(t *testing.T) {
	t.Parallel()
	s := open(t, nats.Options{URL: url(testenv.JetStream(t))})
	if _, err := s.Append(t.Context(), "a", make([]byte, stream.MaxEntryBytes), stream.AppendOptions{}); !errors.Is(err, stream.ErrInvalid) || !strings.Contains(err.Error(), "max_payload") {
		t.Error(err)
	}
	if a, err := s.Append(t.Context(), "a", make([]byte, stream.MaxEntryBytes-2000), stream.AppendOptions{}); err != nil || a.Offset != 1 {
		t.Errorf("%+v, %v", a, err)
	}
}

// Whatever is in the stream, reading it is an error at most.
func FuzzDecode(f *testing.F) {
	f.Add([]byte{1, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		again, err := nats.Decode(b)
		if err != nil {
			return
		}
		if twice, err := nats.Decode(again); err != nil || !slices.Equal(again, twice) {
			t.Errorf("%x is written as %x, and that as %x, %v", b, again, twice, err)
		}
	})
}

// A log takes little more room than what it keeps, and still remembers all keys, also for a store
// that has never appended to it.
func TestKeysOutliveTheirEntries(t *testing.T) {
	t.Parallel()
	server := testenv.JetStream(t)
	s := open(t, nats.Options{URL: url(server)})
	retain := stream.Retention{Count: 2, Age: time.Hour}
	var all []stream.Appended
	for i := range 500 {
		a, err := s.Append(t.Context(), "a", []byte("x"), stream.AppendOptions{Key: fmt.Sprint(i), Retain: retain})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, a)
	}
	info, err := admin(t, server).Info(t.Context(), jetstream.WithSubjectFilter("tidewire.log.a"))
	if err != nil || info.State.Subjects["tidewire.log.a"] > 200 {
		t.Errorf("%+v, %v", info, err)
	}
	other := open(t, nats.Options{URL: url(server)})
	for _, i := range []int{0, 99, 250, 499} {
		a, err := other.Append(t.Context(), "a", []byte("x"), stream.AppendOptions{Key: fmt.Sprint(i), Retain: retain})
		if err != nil || !a.Duplicate || a.Position != all[i].Position {
			t.Errorf("key %d again: %+v, %v; it was at %+v", i, a, err, all[i])
		}
	}
}

// Three servers keep three copies. Stores at different servers are one, also while the leader
// changes. Without a majority nothing is acknowledged.
// Shows C02.
func TestStoresOfAClusterAreOne(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	servers := electedCluster(t)
	var stores []stream.Store
	for i := range servers {
		stores = append(stores, open(t, nats.Options{URL: url(servers[i]) + "," + url(servers[(i+1)%3]), Timeout: 4 * time.Second}))
	}
	first := put(t, stores[0], "a", "first")
	got := make(chan string, 1000)
	stop, err := stores[1].Watch("a", func(epoch string, e stream.Entry) {
		if epoch != first.Epoch {
			t.Errorf("the epoch is %s, and was %s", epoch, first.Epoch)
		}
		got <- fmt.Sprint(e.Offset, " ", string(e.Data))
	})
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	var want []string
	for round := range 3 { // one of them is the leader
		servers[round].Kill()
		for i, s := range stores {
			data := fmt.Sprint(round, " ", i)
			want = append(want, fmt.Sprint(put(t, s, "a", data).Offset, " ", data))
		}
		servers[round].Start()
	}
	var seen []string
	for range want {
		select {
		case m := <-got:
			seen = append(seen, m)
		case <-time.After(testenv.Patience):
			t.Fatalf("seen %q, want %q", seen, want)
		}
	}
	if !slices.Equal(seen, want) {
		t.Errorf("seen %q, want %q", seen, want)
	}
	servers[1].Kill()
	servers[2].Kill()
	if _, err := stores[0].Append(t.Context(), "a", []byte("x"), stream.AppendOptions{Key: "x"}); err == nil {
		t.Error("appended without a majority")
	}
	testenv.Eventually(t, "the last server says why", func() bool {
		_, err := stores[0].(*nats.Store).Examine(t.Context())
		return err != nil && strings.Contains(err.Error(), "majority") && !errors.Is(err, nats.ErrConfig)
	})
	servers[1].Start()
	servers[2].Start()
	if a := put(t, stores[2], "a", "x"); a.Epoch != first.Epoch || a.Offset != uint64(len(want))+2 {
		t.Errorf("after the majority came back: %+v, first %+v", a, first)
	}
}

// Shows C02.
func TestStoresFarFromTheirServerAreOne(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	server := testenv.JetStream(t)
	const delay = 200 * time.Millisecond
	far := open(t, nats.Options{URL: "nats://" + testenv.NewProxy(t, server.Addr, testenv.ProxyOptions{Delay: delay}).Addr})
	near := open(t, nats.Options{URL: url(server)})
	if found, err := far.Examine(t.Context()); err != nil || len(found) > 0 {
		t.Fatalf("%+v, %v", found, err)
	}
	got := make(chan stream.Entry, 100)
	stop, err := far.Watch("a", func(_ string, e stream.Entry) { got <- e })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	for i := range 10 {
		s := []stream.Store{near, far}[i%2]
		put(t, s, "a", fmt.Sprint(i))
	}
	for i := range 10 {
		e := <-got
		if string(e.Data) != fmt.Sprint(i) || time.Since(e.Time).Abs() > 20*time.Second {
			t.Errorf("entry %d is %q of %s", i, e.Data, e.Time)
		}
	}
	began := time.Now()
	put(t, far, "a", "alone")
	put(t, far, "a", "again")
	if d := time.Since(began); d > 8*delay {
		testenv.TooSlow(t, "two appends to a log that nobody else uses took %s", d)
	}
}

// Shows C02.
func TestStoresAtManyServersAreOne(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	servers := electedCluster(t)
	streamtest.RunShared(t, func(t *testing.T) streamtest.Shared {
		prefix, n := "p"+stream.NewEpoch(), 0
		return streamtest.Shared{Open: func() stream.Store {
			n++
			return open(t, nats.Options{URL: url(servers[n%3]), Prefix: prefix})
		}}
	})
}
