package contention_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

const repeatedWrite = `tidewire_database_repeats_total{use="write"} [1-9]`

func directAndPooled(t *testing.T, test func(*testing.T, *world)) {
	t.Run("direct", func(t *testing.T) { test(t, start(t, setup{connections: besideEngine})) })
	t.Run("PgBouncer", func(t *testing.T) {
		test(t, start(t, setup{connections: besideEngine, through: func(url string) string { return testenv.PgBouncer(t, url, "transaction") }}))
	})
}

func TestOnlyWorkThatNeedsALockWaitsForIt(t *testing.T) {
	directAndPooled(t, func(t *testing.T, w *world) {
		end := w.beginFaults()
		w.awaitSessions(2, "wait_event = 'PgSleep' AND query LIKE '/* tidewire query report_ */ %'")
		w.await("/metrics", repeatedWrite)
		w.serveOtherTenant(1)
		w.check(w.save("other", "invoices", 2))
		end()
	})
}

// causes match the findings of the three faults.
var causes = []string{
	`mutation invoices \(40 in progress\)[^}]* lock in [^}]*billing\\", idle in transaction[^}]*pg_terminate_backend`,
	`(query order\d|mutation orders)[^}]* lock in public.orders[^}]*export[^}]*ALTER TABLE, itself waiting`,
	`query report\d[^}]* running in the database`,
}

func TestEachFaultIsNamedWithItsCause(t *testing.T) {
	testenv.RealTime(t)
	directAndPooled(t, func(t *testing.T, w *world) {
		w.want("POST", "/v1/trace?actor=invoices0", "", "")
		end := w.beginFaults()
		findings := w.await("/v1/findings", causes...)
		operations := w.await("/v1/operations?actor=ann", `"name":"report0"`, `"name":"order0"`)
		w.await("/v1/queries", `"runningMs":\d{4}`)
		w.await("/v1/operations?actor=invoices0", "billing")
		end()
		operations += w.await("/v1/operations?actor=invoices0", `"outcome":"ok"`, "billing", `"inputs":[^]]*secret input`)
		w.await("/v1/trace?actor=invoices0", `"durationMs":\d{4}`)
		// An administrator sees the inputs of operations, but no statement of another program.
		shown, log := findings+strings.ReplaceAll(operations, "secret input", ""), w.log.String()
		if !strings.Contains(log, "kind=mutation name=invoices actor=invoices") || strings.Contains(shown+log, "secret") {
			t.Errorf("the log lacks the mutation, or data is shown:\n%s\n%s", log, shown)
		}
	})
}

// fillPatientLane leaves no connection that may wait for a lock.
func (w *world) fillPatientLane() (end func()) {
	lock := w.db.Begin("UPDATE orders SET note = ''")
	w.saveAll("orders", 2)
	w.awaitSessions(2, "wait_event_type = 'Lock' AND query LIKE '/* tidewire mutation orders */ %' AND query_start < now() - interval '300 ms'")
	return func() {
		w.check(lock.Commit())
		w.pending.Wait()
	}
}

func TestWriteGoesOnWhenItsOwnLockGoesAndAFunctionRunsOnce(t *testing.T) {
	w := start(t, setup{connections: besideEngine})
	defer w.fillPatientLane()()
	row := w.lockInvoice()
	w.saveAll("function", 1)
	w.awaitSessions(1, "wait_event_type = 'Lock' AND query LIKE '/* tidewire mutation function */ %'")
	w.saveAll("invoices", 1)
	w.await("/metrics", `tidewire_database_repeats_total{use="write"} ([3-9]|\d\d)`)
	w.check(row.Commit())
	testenv.Eventually(t, "both writes", func() bool { return w.db.Column("SELECT n FROM invoices WHERE id = 1")[0] == "2" })
	if calls := w.calls.Load(); calls != 1 {
		t.Errorf("the function ran %d times", calls)
	}
}

func TestTriggerThatCatchesErrorsKeepsItsEffect(t *testing.T) {
	w := start(t, setup{connections: besideEngine, schema: `CREATE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			UPDATE sales SET n = n + 1; RETURN NULL; EXCEPTION WHEN OTHERS THEN RETURN NULL; END $$;
		CREATE TRIGGER tally BEFORE UPDATE ON invoices FOR EACH STATEMENT EXECUTE FUNCTION tally()`})
	lock := w.db.Begin("UPDATE sales SET note = ''")
	w.saveAll("sql", 8)
	w.await("/metrics", repeatedWrite)
	w.check(lock.Commit())
	w.pending.Wait()
	w.wantValue("SELECT n FROM sales", "8")
}

func TestLockTimeoutOfTheOperatorEndsEveryWait(t *testing.T) {
	const limit = 300 * time.Millisecond
	w := start(t, setup{connections: besideEngine, through: func(url string) string { return url + "&lock_timeout=" + limit.String() }})
	w.lockInvoice()
	began := time.Now()
	for i := range 8 {
		w.pending.Go(func() {
			err := w.save(fmt.Sprint(i), "invoices", 1)
			if !errors.Is(err, &wire.Error{Code: wire.CodeDatabaseUnavailable}) || time.Since(began) < limit/2 {
				t.Errorf("after %s: %v", time.Since(began), err)
			}
		})
	}
	w.pending.Wait()
	if log := w.log.String(); !strings.Contains(log, "mutation=invoices actor=") || strings.Count(log, "mutation failed") == 8 {
		t.Errorf("want few lines, with the mutation and the actor:\n%s", log)
	}
}

func TestLeastBudgetDoesNotDeadlock(t *testing.T) {
	w := start(t, setup{connections: 4})
	end := w.beginFaults()
	w.await("/metrics", `tidewire_database_waiters{use="write"} \d\d`)
	end()
}

func TestCallerThatGivesUpIsNoError(t *testing.T) {
	w := start(t, setup{})
	ctx, cancel := context.WithCancel(t.Context())
	w.pending.Go(func() { w.call(ctx, "GET", queryPath("ann", "report0", 1), nil) })
	w.awaitSessions(1, "wait_event = 'PgSleep'")
	cancel()
	w.pending.Wait()
	w.call(ctx, "GET", "/readyz", nil)
	if log := w.log.String(); strings.Contains(log, "level=ERROR") {
		t.Error(log)
	}
}

// BenchmarkOtherTenant reports the slowest of another tenant's operations during 20 s of the three
// faults, and when the findings had named all causes. Run it with -benchtime 1x.
func BenchmarkOtherTenant(b *testing.B) {
	for _, connections := range []int{besideEngine, 12} {
		b.Run(fmt.Sprint(connections, " connections"), func(b *testing.B) {
			w := start(b, setup{connections: connections})
			end := w.beginFaults()
			began := time.Now()
			var worst [3]time.Duration
			var tenant sync.WaitGroup
			tenant.Go(func() {
				for id := 1; time.Since(began) < 20*time.Second; id++ {
					time.Sleep(250 * time.Millisecond)
					for i, took := range w.serveOtherTenant(id) {
						worst[i] = max(worst[i], took)
					}
				}
			})
			w.await("/v1/findings", causes...)
			b.ReportMetric(time.Since(began).Seconds(), "s-until-named")
			tenant.Wait()
			end()
			for i, unit := range []string{"ms-write", "ms-query", "ms-document"} {
				b.ReportMetric(float64(worst[i].Milliseconds()), unit)
			}
		})
	}
}
