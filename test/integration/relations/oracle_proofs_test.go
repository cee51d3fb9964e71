package relations_test

import (
	"encoding/json"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// This is [TestEachFrameIsAStateThatItsActorMaySee] for the rules of a [tenant], with lists,
// totals, a search and row guards. Fetches, the feed and the workers are delayed in turn, and
// revoked rows must leave while no read returns.
func TestEachFrameIsAStateUnderProofs(t *testing.T) {
	runTrials(t, []string{"sqlite", "postgres", "translated"}, func(tr *trial, seed uint64, rounds int) {
		tn := newTenant(testenv.NewRand(seed, 3), tr.db.Engine())
		tr.workspace = tn.workspace
		if seed%4 == 0 {
			tr.proofRows = 2
		}
		tr.prepare(tn.queries)
		tr.begin()
		tr.openGuards()
		retractions := tn.retractions()
		tr.obstruction = tr.delayWorkers
		for range 3 {
			tr.round(5, retractions)
		}
		for range min(rounds, 16) {
			tr.obstruction = pick(tr.Rand, tr.obstruct, tr.delayFeed, tr.delayWorkers, tr.e.holdReads)
			tr.round(pick(tr.Rand, 3, 6), tn.transaction)
			if tr.IntN(4) == 0 {
				tr.stalledRound(8, tn.transaction)
			}
		}
	})
}

// fewProofRows lowers the bound of a proof, unless rows is zero.
type fewProofRows struct {
	feed.Database
	rows int
}

func (d fewProofRows) Unwrap() feed.Database { return d.Database }

func (d fewProofRows) MaxProofRows() int { return d.rows }

// delayFeed lets the commits of a round arrive late and one by one, so fetches are ahead of them.
func (tr *trial) delayFeed() (release func()) {
	tr.feed.gate.Lock()
	return tr.releasedAtEnd(func() {
		for range 6 {
			tr.feed.gate.Unlock()
			tr.feed.gate.Lock() // One commit has passed, if one was waiting.
			time.Sleep(8 * time.Millisecond)
		}
		tr.feed.gate.Unlock()
	})
}

// delayWorkers stops each worker at its next frame, so the store's proofs are ahead of their jobs.
func (tr *trial) delayWorkers() (release func()) {
	tr.publishing.Lock()
	return tr.releasedAtEnd(func() {
		time.Sleep(20 * time.Millisecond)
		tr.publishing.Unlock()
	})
}

func (tr *trial) releasedAtEnd(release func()) func() {
	release = sync.OnceFunc(release)
	tr.t.Cleanup(release)
	return release
}

// stalledRound commits transactions while no read returns. After each, the rows that it has hidden
// without changing them must leave all results.
func (tr *trial) stalledRound(commits int, next func() string) {
	start := tr.rehearse(commits, next)
	release := tr.e.holdReads()
	for n := start; n < len(tr.transactions); n++ {
		tr.commit(n)
		tr.awaitRevocations(n + 1)
		if tr.IntN(4) == 0 { // The next commit finds no timer running.
			time.Sleep(earlyRevocationAfter + 30*time.Millisecond)
		}
	}
	release()
	tr.checkRound()
}

// awaitRevocations waits until no result shows a row that the last state has and hides.
func (tr *trial) awaitRevocations(state int) {
	stored := tr.storedVersions()
	tr.awaitGuards(state, stored)
	for _, v := range tr.present() {
		if tr.queries[v.query].Derived() {
			continue
		}
		hidden := func(version string) bool {
			return stored[version] && !slices.Contains(tr.seen[sighting{askIndex(v.actor, v.input), version}], state)
		}
		def, end := tr.queries[v.query], time.Now().Add(testenv.Patience/2)
		testenv.Eventually(tr.t, "the revocation", func() bool {
			var rows any
			must(0, json.Unmarshal([]byte(tr.snapshotOf(v, v.entry)), &rows))
			shown := versionsIn(def.Entity, def.Include, rows)
			at := slices.IndexFunc(shown, hidden)
			if at >= 0 && time.Now().After(end) {
				tr.fail(v, "%q (table, id, v) is still shown in state %d, among %q", shown[at], state, shown)
			}
			return at < 0
		})
	}
}

// storedVersions returns the versions of all rows, and the rows themselves as [rowOf] names them.
func (tr *trial) storedVersions() map[string]bool {
	text := &row.Table{Engine: tr.engine, Columns: []row.Column{{Name: "version", Type: row.Type{Kind: row.Text, Engine: tr.engine}}}}
	stored := map[string]bool{}
	for _, table := range entityTables {
		for _, r := range tr.db.rows(text, query.Statement{SQL: "SELECT '" + table + " ' || id || ' ' || v FROM " + table}) {
			stored[r[0].Text()] = true
			stored[rowOf(r[0].Text())] = true
		}
	}
	return stored
}

// versionsIn returns the versions of a row or an array of rows, and of their includes.
func versionsIn(table string, includes map[string]query.Include, value any) (versions []string) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			versions = append(versions, versionsIn(table, includes, element)...)
		}
	case map[string]any:
		versions = append(versions, versionOf(table, value))
		for name, inc := range includes {
			_, related, _ := inc.Target()
			versions = append(versions, versionsIn(related, inc.Include, value[name])...)
		}
	}
	return versions
}
