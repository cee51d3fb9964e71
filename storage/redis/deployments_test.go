package redis_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

// exchange appends to many logs, which are in many parts, and fails unless the watchers of another
// store see all of it.
func exchange(t *testing.T, a, b stream.Store, data string) {
	t.Helper()
	const logs = 100
	got := make(chan string, 10*logs)
	for i := range logs {
		name := fmt.Sprint("log", i)
		stop, err := b.Watch(name, func(_ string, e stream.Entry) { got <- name + string(e.Data) })
		if err != nil {
			t.Fatal(err)
		}
		defer stop()
	}
	want := map[string]bool{}
	for i := range logs {
		name := fmt.Sprint("log", i)
		want[name+data] = true
		if _, err := a.Append(t.Context(), name, []byte(data), stream.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for len(want) > 0 {
		select {
		case m := <-got:
			delete(want, m)
		case <-time.After(testenv.Patience):
			t.Fatalf("%d entries did not come", len(want))
		}
	}
}

// wantListed fails unless a store lists all logs of [exchange].
func wantListed(t *testing.T, s stream.Store) {
	t.Helper()
	listed := map[string]bool{}
	err := logbatch.ListerOf(s)(t.Context(), "log", func(names []string) error {
		for _, name := range names {
			listed[name] = true
		}
		return nil
	})
	if err != nil || len(listed) != 100 {
		t.Errorf("%d logs are listed (error %v), want 100", len(listed), err)
	}
}

// A user needs the rights that the documentation names, and no others.
func TestStoreOfAUserWithFewRights(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t, "--requirepass", "secret", "--user", "app", "on", ">word", "resetchannels", "~app:*", "&app:*",
		"+@connection", "+@pubsub", "+@scripting", "+@string", "+@stream", "+@keyspace", "-@dangerous", "+info", "+time")
	o := redis.Options{URL: "redis://app:word@" + server.Addr + "/3", Prefix: "app"}
	s := open(t, o)
	if found, err := s.Examine(t.Context()); err != nil || len(found) > 0 {
		t.Fatalf("%+v, %v", found, err)
	}
	exchange(t, s, open(t, o), "1")
	wantListed(t, s)
}

// Shows S40.
func TestStoreInARedisCluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	nodes := testenv.RedisCluster(t, func(s *testenv.Service, words ...string) string { return do(t, s, words...) })
	a := open(t, redis.Options{URL: "redis://" + nodes[0].Addr})
	b := open(t, redis.Options{URL: "redis://" + nodes[1].Addr + "?addr=" + nodes[0].Addr})
	if found, err := a.Examine(t.Context()); err != nil || len(found) > 0 {
		t.Fatalf("%+v, %v", found, err)
	}
	exchange(t, a, b, "1")
	wantListed(t, a)
	for _, n := range nodes {
		if do(t, n, "RANDOMKEY") == "" {
			t.Errorf("%s has no log", n.Addr)
		}
	}
	nodes[1].Kill()
	nodes[1].Start()
	for i := range 100 {
		testenv.Eventually(t, "the cluster is complete again", func() bool {
			_, err := a.Head(t.Context(), fmt.Sprint("log", i))
			return err == nil
		})
	}
	exchange(t, b, a, "2")
}

// With replicas=1 an append is done when a replica has the entry, also when it is repeated.
func TestAppendsWaitForReplicas(t *testing.T) {
	t.Parallel()
	master := testenv.Redis(t, "--repl-diskless-sync-delay", "0")
	s := open(t, redis.Options{URL: url(master) + "?replicas=1", Timeout: testenv.Patience})
	hasty := open(t, redis.Options{URL: url(master) + "?replicas=1", Timeout: time.Second})
	once := stream.AppendOptions{Key: "k", Lasting: true}
	if _, err := hasty.Append(t.Context(), "a", []byte("1"), once); err == nil {
		t.Errorf("appended without a replica: %v", err)
	}
	if found, err := s.Examine(t.Context()); err != nil || len(found) != 1 || !found[0].Later || !strings.Contains(found[0].What, "0 replicas") {
		t.Errorf("%+v, %v", found, err)
	}
	_, port, _ := strings.Cut(master.Addr, ":")
	replica := testenv.Redis(t, "--replicaof", "127.0.0.1", port)
	testenv.Eventually(t, "the replica has it", func() bool {
		a, err := s.Append(t.Context(), "a", []byte("1"), once)
		return err == nil && a.Duplicate
	})
	for i := range 100 {
		if _, err := s.Append(t.Context(), "b", []byte("x"), stream.AppendOptions{Lasting: true}); err != nil {
			t.Fatal(err)
		}
		if n := do(t, replica, "EVAL_RO", "return tostring(redis.call('XLEN', KEYS[1]))", "1", "tidewire:{"+redis.Part("b")+"}:entries:b"); n != fmt.Sprint(i+1) {
			t.Fatalf("the replica has %s entries of %d", n, i+1)
		}
	}
	replica.Freeze()
	for range 2 {
		if _, err := hasty.Append(t.Context(), "a", []byte("2"), stream.AppendOptions{Key: "2", Lasting: true}); err == nil {
			t.Errorf("appended beside a silent replica: %v", err)
		}
	}
	if _, err := s.Append(t.Context(), "live", nil, stream.AppendOptions{}); err != nil {
		t.Errorf("what need not last was refused: %v", err)
	}
	replica.Thaw()
	testenv.Eventually(t, "the replica has it", func() bool {
		a, err := s.Append(t.Context(), "a", []byte("2"), stream.AppendOptions{Key: "2", Lasting: true})
		return err == nil && a.Duplicate && a.Offset == 2
	})
	if found, err := s.Examine(t.Context()); err != nil || len(found) > 0 {
		t.Errorf("%+v, %v", found, err)
	}
	for _, wrong := range []string{"x", "-1", "10", ""} {
		if _, err := redis.New(redis.Options{URL: url(master) + "?replicas=" + wrong}); !errors.Is(err, redis.ErrConfig) {
			t.Errorf("replicas=%s: %v", wrong, err)
		}
	}
}

// Shows S40, C03.
func TestSentinelsNameTheServer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	master := testenv.Redis(t, "--repl-diskless-sync-delay", "0")
	_, port, _ := strings.Cut(master.Addr, ":")
	replica := testenv.Redis(t, "--replicaof", "127.0.0.1", port)
	testenv.Eventually(t, "the replica follows", func() bool {
		return strings.Contains(do(t, replica, "INFO", "replication"), "master_link_status:up")
	})
	sentinel := testenv.SentinelOf(t, master)
	o := redis.Options{URL: "redis://127.0.0.1:1?addr=" + sentinel.Addr + "&master_set=main"}
	a, b := open(t, o), open(t, o)
	exchange(t, a, b, "1")
	before, err := a.Head(t.Context(), "log1")
	if err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the Sentinel knows the replica", func() bool {
		return strings.Contains(do(t, sentinel, "INFO", "sentinel"), "slaves=1")
	})
	master.Kill()
	for _, s := range []stream.Store{a, b} {
		testenv.Eventually(t, "the stores know it", func() bool {
			h, err := s.Head(t.Context(), "log1")
			return err == nil && h.Epoch != before.Epoch // the replica may lack anything
		})
	}
	exchange(t, a, b, "2")
}
