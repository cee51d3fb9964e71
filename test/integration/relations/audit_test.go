package relations_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// lossy is a database whose feed omits the changes of transactions while losing is set.
type lossy struct {
	feed.Database
	losing *atomic.Bool
}

type lossySink struct {
	feed.Sink
	losing *atomic.Bool
}

func (l lossy) Run(ctx context.Context, sink feed.Sink) error {
	return l.Database.Run(ctx, lossySink{sink, l.losing})
}

func (l lossy) Unwrap() feed.Database { return l.Database }

func (s lossySink) Commit(tx *feed.Tx) {
	if s.losing.Load() {
		tx = &feed.Tx{Position: tx.Position, ID: tx.ID}
	}
	s.Sink.Commit(tx)
}

// shop is an engine over orders and their lines. Order 1 has one line, and order 2 has none.
type shop struct {
	*engine
	db     *database
	losing atomic.Bool
	log    pipedNode // only its log is used
}

func openShop(t *testing.T, db *database, o live.Options) *shop {
	db.exec(`CREATE TABLE orders (id integer PRIMARY KEY);
		CREATE TABLE tag (id integer PRIMARY KEY);
		CREATE TABLE line (id integer PRIMARY KEY, order_id integer CONSTRAINT of_order REFERENCES orders, tag_id integer, n integer);
		INSERT INTO orders VALUES (1), (2); INSERT INTO tag VALUES (1), (2); INSERT INTO line VALUES (1, 1, 1, 5)`)
	for _, name := range []string{"orders", "tag", "line"} {
		db.table(name)
	}
	s := &shop{engine: &engine{t: t}, db: db}
	o.Database = gated{lossy{db.Database, &s.losing}, &s.gate, &s.held}
	o.Debounce = time.Millisecond
	o.Logger = slog.New(slog.NewTextHandler(&s.log, nil))
	s.Engine = run(t, o)
	check(t,
		s.DeclareEntity(live.Entity{Name: "order", From: "orders"}),
		s.DeclareEntity(live.Entity{Name: "tag", From: "tag"}),
		s.DeclareEntity(live.Entity{Name: "line", From: "line"}),
		s.DeclareOver("order", query.Definition{Name: "orders", Order: "id", Include: map[string]query.Include{
			"count": {Count: "line", By: "order_id"},
			"sum":   {Sum: "line.n", By: "order_id"},
			"top":   {Many: "line", By: "order_id", Order: "n DESC", Limit: 1, Columns: keyOnly},
			"tags":  {Many: "tag", Through: "line (order_id, tag_id)"},
		}}, nil),
		s.DeclareOver("line", query.Definition{Name: "total", Values: map[string]string{"sum": "sum(n)"}}, nil),
		s.DeclareOver("line", query.Definition{Name: "groups", Group: []string{"order_id"}, Values: map[string]string{"most": "max(n)"}}, nil),
	)
	return s
}

// awaitText waits until the snapshot of an entry contains a text.
func (s *shop) awaitText(en *live.Entry, text string) {
	s.t.Helper()
	defer func() {
		if s.t.Failed() {
			s.t.Logf("the snapshot is %s after %+v", en.Snapshot().Payload, s.Stats())
		}
	}()
	testenv.Eventually(s.t, text, func() bool { return strings.Contains(string(en.Snapshot().Payload), text) })
}

func TestAuditRepairsAndReportsWhatTheFeedHasLost(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		s := openShop(t, db, live.Options{Audit: 5 * time.Millisecond})
		orders, total, groups := s.open("orders", "", 1), s.open("total", "", 1), s.open("groups", "", 1)
		s.losing.Store(true)
		db.exec("INSERT INTO line VALUES (2, 2, 2, 7)")
		s.settle()
		s.losing.Store(false)
		s.awaitText(orders, `{"id":2,"count":1,"sum":7,"tags":[{"id":2}],"top":[{"id":2}]}`)
		s.awaitText(total, `{"sum":12}`)
		s.awaitText(groups, `{"most":7,"order_id":2}`)
		for _, named := range []string{"query=orders include=sum parents=1", "query=total", "query=groups"} {
			testenv.Eventually(t, "a log line with "+named, func() bool { return strings.Contains(s.log.logged(), named) })
		}
		if n := s.Stats().Differences; n != 6 {
			t.Errorf("%d differences are counted, want four includes and two totals", n)
		}
	})
}

func TestAuditsFindNoDifferenceUnderConcurrentWrites(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		s := openShop(t, db, live.Options{Audit: 2 * time.Millisecond})
		entries := []*live.Entry{s.open("orders", "", 1), s.open("total", "", 1), s.open("groups", "", 1)}
		audits := testenv.Size[uint64](8, 25)
		var writers sync.WaitGroup
		for writer := range 2 {
			writers.Go(func() {
				deadline := time.Now().Add(testenv.Patience)
				for i := 0; s.Stats().Audits < audits && time.Now().Before(deadline); i++ {
					id := 10 + 2*(i%12) + writer // Each writer has its own lines and orders.
					sql := fmt.Sprintf(`DELETE FROM line WHERE id = %d; DELETE FROM orders WHERE id = %[1]d; INSERT INTO orders VALUES (%[1]d);
						INSERT INTO line VALUES (%[1]d, %d, %d, %d)`, id, []int{1, 2, id}[i%5%3], 1+i%2, i)
					if err := db.try(sql); err != nil {
						t.Error(err)
						return
					}
					time.Sleep(2 * time.Millisecond) // This only keeps the test's share of the CPU low.
				}
			})
		}
		writers.Wait()
		s.settle(entries...)
		if stats := s.Stats(); stats.Audits < audits || stats.Differences > 0 {
			t.Errorf("%d audits have found %d differences:\n%s", stats.Audits, stats.Differences, s.log.logged())
		}
	})
}

func TestChildrenThatAreOlderThanTheirParentAppear(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const lines, parents = "INSERT INTO line VALUES (3, 3, 1, 9)", "INSERT INTO orders SELECT generate_series(3, 50)"
	for name, transactions := range map[string][]string{
		"dropped key": {"ALTER TABLE line DROP CONSTRAINT of_order", lines, parents, "ALTER TABLE line ADD CONSTRAINT of_order FOREIGN KEY (order_id) REFERENCES orders"},
		"replica":     {"SET LOCAL session_replication_role = replica; " + lines, parents},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openShop(t, openPostgres(t, testenv.Postgres(t)), live.Options{Audit: 500 * time.Millisecond})
			orders := s.open("orders", "", 1)
			release := s.holdReads() // The check of foreign keys must not see the gap.
			s.awaitHeldRead()
			for _, sql := range transactions {
				s.db.exec(sql)
			}
			release()
			s.awaitText(orders, `{"id":3,"count":1,"sum":9,"tags":[{"id":1}],"top":[{"id":3}]}`)
			// One audit covers all orders. A round that begins while they arrive may need a second.
			if stats := s.Stats(); name == "replica" && (stats.Audits > 2 || stats.Differences != 4) {
				t.Errorf("%d audits of 48 orders have found %d differences, want at most 2 to find 4", stats.Audits, stats.Differences)
			}
		})
	}
}
