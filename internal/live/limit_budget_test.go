package live

import (
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

// withLargeRows starts an engine in which the result of each of ten organizations takes a little
// over 200 KiB: a row of 100 KiB, and its JSON.
func withLargeRows(t *testing.T, o Options) *bed {
	o.Linger = time.Hour
	b := newBed(t, o, byOrg)
	for org := range int64(10) {
		b.db.Commit(put(item(org, org, 0, strings.Repeat("x", 100<<10))))
	}
	b.start()
	return b
}

func TestPlainResultsAreRefusedAtTheBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := withLargeRows(t, Options{LiveBytes: 500 << 10})
		var open []*Entry
		for org := range 3 {
			open = append(open, b.acquire("byOrg", orgInput(org)))
		}
		before := b.e.Stats()
		if _, err := b.e.Acquire(t.Context(), "byOrg", json.RawMessage(orgInput(3)), nil); !errors.Is(err, ErrFull) {
			t.Errorf("a fourth result: %v, want ErrFull", err)
		}
		if after := b.e.Stats(); after.OverBudget != 1 || after.Reads != before.Reads {
			t.Errorf("%d refusals and %d reads, want 1 and 0", after.OverBudget, after.Reads-before.Reads)
		}
		b.acquire("byOrg", orgInput(0)).Release() // An open result needs no memory.
		open[0].Release()
		open[0] = b.acquire("byOrg", orgInput(3)) // It takes the memory of the one that lingers.
		for _, en := range open {
			en.Release()
		}
		b.e.expire(true)
		if bytes := b.e.Stats().Bytes; bytes != 0 || b.e.pool.idleBytes != 0 {
			t.Errorf("%d bytes are counted without a result, and %d as idle", bytes, b.e.pool.idleBytes)
		}
	})
}

// The calls all wait at once, as after a restart, and the only reader knows the query to be quick.
func TestACrowdExceedsASmallBudgetByOneResult(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := withLargeRows(t, Options{LiveBytes: 500 << 10, Reads: 1})
		b.acquire("byOrg", orgInput(0))
		b.e.reads.hold(1)
		var callers sync.WaitGroup
		for org := range 10 {
			callers.Go(func() { _, _ = b.e.Acquire(t.Context(), "byOrg", json.RawMessage(orgInput(org)), nil) })
		}
		synctest.Wait()
		b.e.reads.hold(-1)
		callers.Wait()
		if s := b.e.Stats(); s.Entries != 3 || s.Entries+int(s.OverBudget) != 10 {
			t.Errorf("%d results are open and %d refused, want 3 and 7", s.Entries, s.OverBudget)
		}
	})
}

func TestResultsWithoutHoldersEndOldestFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const room = 700 << 10 // for three
		b := withLargeRows(t, Options{LingerBytes: room})
		held := b.acquire("byOrg", orgInput(9))
		defer held.Release()
		heldBytes := b.e.Stats().Bytes
		for step, c := range []struct {
			org   int
			reads uint64
		}{{0, 1}, {1, 1}, {2, 1}, {0, 0}, {3, 1}, {3, 0}, {0, 0}, {2, 0}, {1, 1}, {9, 0}} {
			time.Sleep(time.Second)
			before := b.e.Stats().Reads
			b.acquire("byOrg", orgInput(c.org)).Release()
			if s := b.e.Stats(); s.Reads-before != c.reads || s.Bytes-heldBytes > room {
				t.Errorf("step %d: %d reads, want %d; %d bytes linger", step, s.Reads-before, c.reads, s.Bytes-heldBytes)
			}
		}
	})
}

func TestRowChecksThatNobodyHoldsGiveWayAtTheBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const checks = 20
		b := withLargeRows(t, Options{LiveBytes: checks * entryOverhead})
		b.e.rowChecks.Configure(checks, func(rowcheck.Check) {})
		if err := b.e.DeclareEntity(Entity{Name: "item", From: "other"}); err != nil {
			t.Fatal(err)
		}
		for id := range checks {
			check, err := b.e.rowChecks.Acquire(t.Context(), "", rowcheck.Rule{Entity: "item"}, itemKey(id), nil)
			if err != nil {
				t.Fatal(err)
			}
			check.Release()
		}
		if bytes := b.e.Stats().Bytes; bytes < checks*entryOverhead {
			t.Fatalf("the checks take %d bytes, which is below the budget", bytes)
		}
		b.acquire("byOrg", orgInput(0)).Release()
	})
}
