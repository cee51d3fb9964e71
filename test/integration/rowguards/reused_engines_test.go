package rowguards_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

type engine interface {
	stream.Store
	Run(context.Context) error
	Close()
}

var engines = map[string]func(testing.TB) (engine, error){
	"postgres": func(t testing.TB) (engine, error) {
		return pglog.New(pglog.Options{URL: testenv.Postgres(t), Durable: true, Logger: quiet})
	},
	"redis": func(t testing.TB) (engine, error) {
		return redis.New(redis.Options{URL: "redis://" + testenv.Redis(t).Addr, Logger: quiet})
	},
	"nats": func(t testing.TB) (engine, error) {
		return nats.New(nats.Options{URL: "nats://" + testenv.JetStream(t).Addr, Logger: quiet})
	},
}

func startEngine(t testing.TB, name string) stream.Store {
	store := must(engines[name](t))
	t.Cleanup(store.Close)
	app.Run(t, store.Run)
	testenv.Eventually(t, "the engine", func() bool {
		_, err := store.Head(t.Context(), "probe")
		return err == nil
	})
	return store
}

func TestNodesAgreeOnAReuseThroughEachEngine(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name := range engines {
		t.Run(name, func(t *testing.T) {
			opts := tidewire.Options{Streams: startEngine(t, name)}
			db := openPostgres(t)
			first, second := startRetaining(t, db, inOrg, opts), startRetaining(t, db, inOrg, opts)
			first.keepSecrets()
			second.wantBoth("ann/acme", "secret")
			db.Exec(deleteSeven)
			db.Exec("INSERT INTO projects VALUES (7, 'restored', 'acme')")
			first.wantBoth("ann/acme", "secret")
			db.Exec(deleteSeven)
			db.Exec(foreignSeven)
			first.wantBoth("eve/other", "deleted row")
			second.wantBoth("eve/other", "deleted row")
			second.mustRequest("POST", "/v1/row-guards/object/project.7/adopt", "")
			first.wantBoth("eve/other", "secret")
		})
	}
}

// countingStore counts the lookups of rows' records.
type countingStore struct {
	stream.Store
	lookups atomic.Int64
}

func (s *countingStore) Head(ctx context.Context, name string) (stream.Head, error) {
	if strings.HasPrefix(name, "row-owner/") {
		defer s.lookups.Add(1)
	}
	return s.Store.Head(ctx, name)
}

// One statement inserts rows that guard a pattern of objects, and the node looks up their records.
// Run with -benchtime=1x.
func BenchmarkRecords(b *testing.B) {
	const rows = 10_000
	for name := range engines {
		b.Run(name, func(b *testing.B) {
			store, db := &countingStore{Store: startEngine(b, name)}, openPostgres(b)
			start(b, db, tidewire.Options{Streams: store}).catchUp()
			began := time.Now()
			db.Exec(fmt.Sprintf("INSERT INTO projects (id) SELECT 100 + generate_series(1, %d)", rows))
			testenv.Eventually(b, "the lookups", func() bool { return store.lookups.Load() >= rows })
			b.ReportMetric(rows/time.Since(began).Seconds(), "rows/s")
		})
	}
}
