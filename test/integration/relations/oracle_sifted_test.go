package relations_test

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// This is [TestEachFrameIsAStateThatItsActorMaySee] with a feed for which nearly every transaction
// is too large, so that the engine picks the changes that it needs. Subscriptions open, and reads
// return, while a transaction arrives.
func TestEachFrameIsAStateWhenTransactionsAreTooLarge(t *testing.T) {
	runTrials(t, []string{"sqlite-sifted", "postgres-sifted", "evaluated-sifted"}, func(tr *trial, seed uint64, rounds int) {
		var queries func() []query.Definition
		hasProofs := seed%5 == 2 && tr.form == handWritten
		if hasProofs {
			tr.workspace, queries = generateTenant(seed, tr.db.Engine())
		} else {
			tr.workspace, queries = generateWorkspace(seed, tr.db.Engine())
		}
		tr.sifting = &sifting{maxBytes: pick(tr.Rand, 0, 0, 0, 2000)}
		tr.prepare(func() []query.Definition {
			all := queries()
			if !hasProofs { // The fewer queries there are, the more changes are dropped.
				tr.Shuffle(len(all)-1, func(i, j int) { all[i+1], all[j+1] = all[j+1], all[i+1] })
				all = all[:min(len(all), pick(tr.Rand, 2, 4, 8))]
			}
			return all
		})
		tr.begin()
		if hasProofs {
			tr.openGuards()
		}
		for range 2 * rounds {
			tr.obstruction = pick(tr.Rand, tr.obstruct, tr.holdReadsUntilSifting)
			tr.round(pick(tr.Rand, 1, 3, 6), tr.batch)
		}
		for range rounds / 8 {
			tr.concurrentRound()
		}
		sifted := int(tr.sifting.changes.Load())
		if sifted == 0 {
			tr.t.Error("no change was sifted")
		}
		tr.counts.SiftedChanges += sifted
	})
}

// siftedFrom returns a limit for transactions that lets none pass whole, or only the smallest.
func siftedFrom(seed uint64) int {
	if seed%4 == 0 {
		return 1000
	}
	return 1
}

func openSiftedSQLite(t testing.TB, seed uint64) *database {
	return openWith(t, app.NewDatabase(t, app.SQLite), app.OpenOptions{MaxTransaction: siftedFrom(seed)})
}

func openSiftedPostgres(t testing.TB, seed uint64) *database {
	return openWith(t, temporaryPostgres(t), app.OpenOptions{MaxTransaction: siftedFrom(seed)})
}

// sifting lets a test stand between a feed and the engine while a large transaction arrives.
type sifting struct {
	// maxBytes takes the place of the feed's limit for what the engine keeps. Zero means none.
	maxBytes int
	changes  atomic.Int64
	// next is called once, after the engine has sifted the next changes.
	next atomic.Pointer[func()]
	// While gate is locked, reads stop between their snapshot and their first statement.
	gate sync.RWMutex
	held atomic.Int32
}

// holdReads stops reads until release is called, or the test ends.
func (s *sifting) holdReads(t testing.TB) (release func()) {
	s.gate.Lock()
	release = sync.OnceFunc(s.gate.Unlock)
	t.Cleanup(release)
	return release
}

func (l *lagging) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return l.Database.Read(ctx, func(snapshot feed.Snapshot) error {
		if s := l.sifting; s != nil {
			s.held.Add(1)
			s.gate.RLock()
			s.held.Add(-1)
			s.gate.RUnlock()
		}
		return f(snapshot)
	})
}

type siftingSink struct{ *lagging }

func (siftingSink) AcceptsInvalidate() {}

func (s siftingSink) Sift(tx *feed.Tx, changes []feed.Change, _ int) bool {
	s.gate.RLock()
	wantsMore := s.Sink.(sqlinfo.Sifter).Sift(tx, changes, cmp.Or(s.sifting.maxBytes, math.MaxInt))
	s.gate.RUnlock()
	s.sifting.changes.Add(int64(len(changes)))
	if next := s.sifting.next.Swap(nil); next != nil {
		(*next)()
	}
	return wantsMore
}

// holdReadsUntilSifting lets the reads in progress return while a transaction arrives.
func (tr *trial) holdReadsUntilSifting() (release func()) {
	releaseReads := tr.sifting.holdReads(tr.t)
	var skipped int
	var step func()
	skips := tr.IntN(4)
	step = func() {
		skipped++
		if skipped <= skips {
			tr.sifting.next.Store(&step)
			return
		}
		releaseReads()
		time.Sleep(10 * time.Millisecond) // They join the feed meanwhile.
	}
	tr.sifting.next.Store(&step)
	return func() {
		time.Sleep(20 * time.Millisecond)
		releaseReads()
	}
}

// batch returns a transaction that often changes one row several times.
func (w *workspace) batch() string {
	var statements []string
	for range pick(w.Rand, 1, 2, 3) {
		statements = append(statements, pick(w.Rand, w.transaction, w.transaction, w.wander, w.wander, w.backfill, w.newIssue)())
	}
	return strings.Join(statements, "; ")
}

// someIDs returns a condition for a third of a table's ordinary rows.
func (w *workspace) someIDs() string { return fmt.Sprint("id < 200 AND id % 3 = ", w.IntN(3)) }

// backfill changes a column in many rows.
func (w *workspace) backfill() string {
	table, column := pick(w.Rand, entityTables...), pick(w.Rand, dataColumns...)
	return w.update(table, column, w.value(table, column), w.someIDs())
}

// wander moves rows from parent to parent, so that they may enter a result and leave it again.
func (w *workspace) wander() string {
	ref := pick(w.Rand, references[:6]...) // Those of junctions may be part of a key.
	byID := pick(w.Rand, fmt.Sprint("id = ", w.id(ref.table)), w.someIDs())
	var statements []string
	for range pick(w.Rand, 2, 3) {
		statements = append(statements, w.update(ref.table, ref.column, fmt.Sprint(1+w.IntN(initialRows(ref.target))), byID))
	}
	return strings.Join(statements, "; ")
}
