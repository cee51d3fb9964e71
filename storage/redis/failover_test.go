package redis_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

// put appends to the log "a", and retries until that succeeds.
func put(t *testing.T, s stream.Store, data string) (at stream.Position) {
	t.Helper()
	testenv.Eventually(t, "the append succeeds", func() bool {
		a, err := s.Append(t.Context(), "a", []byte(data), stream.AppendOptions{Key: data})
		at = a.Position
		return err == nil
	})
	return at
}

// watch returns a function that waits until the newest entry delivered from the log "a" has data.
func watch(t *testing.T, s stream.Store) func(data string) {
	var last atomic.Value
	stop, err := s.Watch("a", func(_ string, e stream.Entry) { last.Store(string(e.Data)) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return func(data string) {
		t.Helper()
		testenv.Eventually(t, data+" is delivered", func() bool { return last.Load() == data })
	}
}

func TestStoreLeavesADemotedServer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	old := testenv.Redis(t, "--repl-diskless-sync-delay", "0")
	host, port, _ := strings.Cut(old.Addr, ":")
	next := testenv.Redis(t, "--replicaof", host, port)
	wait := func(s *testenv.Service, state string) {
		testenv.Eventually(t, state, func() bool { return strings.Contains(do(t, s, "INFO", "replication"), state) })
	}
	wait(old, "state=online")
	endpoint := testenv.NewProxy(t, old.Addr, testenv.ProxyOptions{})
	o := redis.Options{URL: "redis://" + endpoint.Addr}
	s := open(t, o)
	await := watch(t, open(t, o))
	put(t, s, "before")
	await("before")
	do(t, old, "FAILOVER")
	wait(next, "role:master")
	if _, err := s.Append(t.Context(), "a", nil, stream.AppendOptions{}); err == nil {
		t.Fatal("the demoted server accepted an append")
	}
	endpoint.Redirect(next.Addr)
	began := time.Now()
	put(t, s, "after")
	await("after")
	took := time.Since(began)
	t.Log("recovered in", took)
	if took > 10*time.Second {
		testenv.TooSlow(t, "recovery took %s", took)
	}
}

func TestRestoreFromASnapshotChangesEpochs(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t)
	o := redis.Options{URL: url(server)}
	s := open(t, o)
	await := watch(t, open(t, o))
	put(t, s, "kept")
	do(t, server, "SAVE")
	lost := put(t, s, "lost")
	await("lost")
	server.Kill()
	server.Start()
	if at := put(t, s, "new"); at.Offset != lost.Offset {
		t.Fatalf("appended at %+v, want the offset of %+v", at, lost)
	}
	await("new")
	if _, err := open(t, o).Read(t.Context(), "a", lost, 9); !errors.Is(err, stream.ErrGap) {
		t.Errorf("Read = %v, want a gap", err)
	}
}

func TestSentinelCredentials(t *testing.T) {
	t.Parallel()
	master := testenv.Redis(t, strings.Fields("--requirepass secret --user app on >word resetchannels "+redis.Rights("tidewire"))...)
	monitor := "sentinel monitor main " + strings.Replace(master.Addr, ":", " ", 1) + " 1\nsentinel auth-pass main secret\n"
	for name, tc := range map[string]struct{ conf, user, query string }{
		"open":          {"", "app:word", ""},
		"same password": {"requirepass secret", ":secret", ""},
		"own password":  {"requirepass other", "app:word", "&sentinel_password=other"},
		"own user":      {"requirepass x\nuser ops on >other &* +@all", "app:word", "&sentinel_username=ops&sentinel_password=other"},
		"wrong":         {"requirepass other", ":secret", ""},
	} {
		t.Run(name, func(t *testing.T) {
			conf := filepath.Join(t.TempDir(), "sentinel.conf")
			if err := os.WriteFile(conf, []byte(monitor+tc.conf+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			o := redis.Options{URL: "redis://" + tc.user + "@" + testenv.Sentinel(t, conf).Addr + "?master_set=main" + tc.query}
			s := open(t, o)
			found, err := s.Examine(t.Context())
			switch {
			case name == "wrong" && errors.Is(err, redis.ErrConfig):
			case name == "wrong" || err != nil || len(found) > 0:
				t.Fatalf("Examine = %+v, %v", found, err)
			default:
				exchange(t, s, open(t, o), name)
			}
		})
	}
}
