package redis_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"
	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(testenv.RedisM{M: m, HasLeaks: func() bool { return goleak.Find() != nil }})
}

func open(t testing.TB, o redis.Options) *redis.Store {
	t.Helper()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	s, err := redis.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		s.Close()
	})
	return s
}

// do sends a command to a server.
func do(t testing.TB, server *testenv.Service, words ...string) string {
	t.Helper()
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{server.Addr}, DisableCache: true, ForceSingleClient: true})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	answer, err := client.Do(context.Background(), client.B().Arbitrary(words...).Build().ToRetryable()).ToAny()
	if err != nil {
		t.Fatalf("%q: %v", words, err)
	}
	text, _ := answer.(string)
	return text
}

func url(server *testenv.Service) string { return "redis://" + server.Addr }

// Shows C02.
func TestStoreKeepsWhatEveryStorePromises(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t)
	streamtest.Run(t, func(t *testing.T, now func() time.Time) stream.Store {
		return open(t, redis.Options{URL: url(server), Prefix: "p" + stream.NewEpoch(), Now: now})
	})
}

// Shows C02, C03.
func TestStoresOfOneServerAreOne(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	streamtest.RunShared(t, func(t *testing.T) streamtest.Shared {
		server := testenv.Redis(t)
		return streamtest.Shared{
			Open: func() stream.Store { return open(t, redis.Options{URL: url(server)}) },
			Cut:  func() { do(t, server, "CLIENT", "KILL", "TYPE", "pubsub") },
			Lose: func() { server.Kill(); server.Start() },
		}
	})
}

// A server comes back with what its replica had, which lacks the end of the logs. They go on from
// there, in another epoch.
// Shows C03.
func TestFailoverThatLostTheEndGivesOtherEpochs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	soon := []string{"--repl-diskless-sync-delay", "0"}
	server, replica := testenv.Redis(t, soon...), testenv.Redis(t, soon...)
	follow := func(of, s *testenv.Service) {
		t.Helper()
		host, port, _ := strings.Cut(of.Addr, ":")
		do(t, s, "REPLICAOF", host, port)
		testenv.Eventually(t, "the replica has everything", func() bool {
			return strings.Contains(do(t, s, "INFO", "replication"), "master_link_status:up")
		})
	}
	s, other := open(t, redis.Options{URL: url(server)}), open(t, redis.Options{URL: url(server)})
	type seen struct {
		epoch, data string
		offset      uint64
	}
	got := make(chan seen, 100)
	stop, err := other.Watch("a", func(epoch string, e stream.Entry) { got <- seen{epoch, string(e.Data), e.Offset} })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	put := func(data string) (a stream.Appended) {
		t.Helper()
		testenv.Eventually(t, "the server takes "+data, func() bool {
			a, err = s.Append(t.Context(), "a", []byte(data), stream.AppendOptions{Key: data})
			return err == nil
		})
		return a
	}
	put("kept")
	follow(server, replica)
	do(t, replica, "REPLICAOF", "NO", "ONE")
	lost := put("lost")
	server.Kill()
	server.Start()
	follow(replica, server)
	do(t, server, "REPLICAOF", "NO", "ONE")
	after := put("new")
	if after.Offset != lost.Offset || after.Epoch == lost.Epoch {
		t.Fatalf("appended at %+v, which was %+v", after, lost)
	}
	var last []string
	for n := range got {
		if n.epoch == after.Epoch {
			last = append(last, fmt.Sprint(n.offset, "=", n.data))
		}
		if n.data == "new" {
			break
		}
	}
	if !slices.Equal(last, []string{"1=kept", "2=new"}) {
		t.Errorf("in the new epoch the watcher has seen %q", last)
	}
	if a, err := s.Append(t.Context(), "a", []byte("kept"), stream.AppendOptions{Key: "kept"}); err != nil || !a.Duplicate || a.Offset != 1 {
		t.Errorf("repeated after the failover: %+v, %v", a, err)
	}
}

// Each server that is not fit is refused before anything is kept there, with what to do about it.
func TestUnfitServersAreRefused(t *testing.T) {
	t.Parallel()
	good := "redis_version:7.0.15\r\nrole:master\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\naof_enabled:0\r\n"
	if f := redis.Unfit(good, false, 0); f != nil {
		t.Errorf("%+v", f)
	}
	if f := redis.Unfit(strings.Replace(good, "7.0.15", "6.2.14", 1), false, 0); f == nil || !strings.Contains(f.What, "too old") {
		t.Errorf("an old server: %+v", f)
	}
	master := testenv.Redis(t)
	_, port, _ := strings.Cut(master.Addr, ":")
	for name, tc := range map[string]struct {
		args    []string
		durable bool
		want    string
	}{
		"fit":     {args: []string{"--maxmemory", "100mb"}},
		"durable": {args: []string{"--appendonly", "yes"}, durable: true},
		"replica": {args: []string{"--replicaof", "127.0.0.1", port}, want: "replica"},
		"evicts":  {args: []string{"--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"}, want: "noeviction"},
		"forgets": {durable: true, want: "append-only file"},
		"no pushes": {
			args: []string{"--user", "default", "on", "nopass", "~*", "resetchannels", "+@all"}, want: "does not arrive",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := testenv.Redis(t, tc.args...)
			s, err := redis.New(redis.Options{URL: url(server), Durable: tc.durable})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			found, err := s.Examine(t.Context())
			if err != nil || (len(found) > 0) != (tc.want != "") || tc.want != "" && (!strings.Contains(found[0].What+found[0].Fix, tc.want) || found[0].Later) {
				t.Errorf("%+v, %v; want %q", found, err, tc.want)
			}
			if keys, err := strconv.Atoi(do(t, server, "EVAL", "return tostring(redis.call('DBSIZE'))", "0")); err != nil || keys > 0 {
				t.Errorf("%d keys are left, %v", keys, err)
			}
		})
	}
}
