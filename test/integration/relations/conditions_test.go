package relations_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestInputsAndClaimsApplyOnFourLevels(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		const levels = 4
		where := "TRUE"
		for i := levels; i >= 0; i-- {
			db.exec(fmt.Sprintf("CREATE TABLE l%d (id integer PRIMARY KEY, who integer, kind integer); INSERT INTO l%[1]d VALUES (1, 1, 7), (2, 1, 7), (3, 2, 7), (4, 1, 8)", i))
			if i > 0 {
				where = fmt.Sprintf("id IN (SELECT id FROM l%d WHERE who = $actor.id AND kind = $kind AND %s)", i, where)
			}
		}
		e := start(db)
		filtered := must(e.try(query.Definition{From: "l0", Where: where}, `{"kind":7}`))
		ruled := must(e.try(query.Definition{From: "l0", Visible: strings.ReplaceAll(where, "$kind", "7")}, ""))
		for i := 1; i <= levels; i++ {
			for _, step := range [][2]string{{"who = 2", "1"}, {"who = 1, kind = 8", "1"}, {"kind = 7", "1 2"}} {
				db.exec(fmt.Sprintf("UPDATE l%d SET %s WHERE id = 2", i, step[0]))
				e.want(filtered, step[1])
				e.want(ruled, step[1])
			}
		}
	})
}

func TestChangedSetsUnderAndOrNotSendPatches(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec("CREATE TABLE docs (id integer PRIMARY KEY); INSERT INTO docs VALUES (1), (2), (3)")
		var in []any
		for _, name := range []string{"owned", "shared", "muted"} {
			db.exec("CREATE TABLE " + name + " (id integer PRIMARY KEY, doc integer, who integer)")
			in = append(in, "id IN (SELECT doc FROM "+name+" WHERE who = $actor.id)")
		}
		var snapshots atomic.Int32
		e := &engine{t: t, Engine: run(t, live.Options{Database: db.Database, Publish: func(_ *live.Entry, f live.Frame) {
			if f.Snapshot {
				snapshots.Add(1)
			}
		}})}
		docs := must(e.try(query.Definition{From: "docs", Where: fmt.Sprintf("(%s OR %s) AND NOT (%s)", in...)}, ""))
		for _, step := range [][2]string{
			{"INSERT INTO owned VALUES (1, 1, 1), (2, 2, 1), (3, 3, 2)", "1 2"},
			{"INSERT INTO shared VALUES (2, 2, 1), (3, 3, 1)", "1 2 3"},
			{"DELETE FROM owned", "2 3"},
			{"INSERT INTO muted VALUES (1, 3, 1)", "2"},
			{"UPDATE muted SET doc = NULL", ""},
			{"DELETE FROM muted", "2 3"},
		} {
			db.exec(step[0])
			e.want(docs, step[1])
		}
		if n := snapshots.Load(); n > 0 {
			t.Errorf("%d snapshots, want none", n)
		}
	})
}

// A rule without negation can lose rows only through the inner rows that a result has in memory.
func TestRandomRulesRevokeWithoutARead(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db = inOtherZone(db)
		r, e := testenv.Rand(t), start(db)
		for i := range testenv.Size(1, 4) {
			w := newWorld(db, r, fmt.Sprint("w", i))
			check(t, e.DeclareRule(w.catalog.Rules["in_"+w.names[3]]))
			oracles := map[*live.Entry]query.Statement{}
			for len(oracles) < 12 {
				q := w.query("q")
				if def := q.Definition; q.Class == query.Dependent && !strings.Contains(def.Where, "NOT ") && !strings.Contains(def.Where, "VISIBLE") {
					rule := query.Definition{From: def.From, Visible: def.Where}
					oracles[must(e.try(rule, ""))] = w.oracle(rule, 1)
				}
			}
			for len(oracles) < 18 { // two actors of each of these can share a result
				def, plain := w.pinnedQuery(fmt.Sprint("p", len(e.Queries())))
				negates := strings.Contains(def.Visible, "NOT ") || strings.Contains(def.Visible, "VISIBLE")
				if negates || must(query.CompileWith(def, w.tables[def.From], w.catalog)).Class != query.Dependent {
					continue
				}
				check(t, e.Declare(def))
				plain.Where = "" // a row that only leaves the filter waits for the read
				for actor := range 2 {
					oracles[e.open(def.Name, pinnedInput, actor)] = w.oracle(plain, actor)
				}
			}
			for range 6 {
				e.settle(slices.Collect(maps.Keys(oracles))...)
				release, sql := e.holdReads(), w.transaction(r)
				_ = db.try(sql) // may violate a key
				for en, oracle := range oracles {
					hidden := w.reference.hiddenKeys(en.Query().Table, oracle)
					testenv.Eventually(t, "the revocation by "+sql+" in "+oracle.SQL, func() bool {
						return !showsAny(en, hidden)
					})
				}
				release()
			}
			for en := range oracles {
				en.Release()
			}
		}
	})
}

// hiddenKeys returns the keys of the rows that a table has and a statement does not select. A
// deleted row is not among them, because it may wait for the read.
func (db *database) hiddenKeys(table *row.Table, allowed query.Statement) map[string]bool {
	hidden := map[string]bool{}
	for _, r := range db.rows(table, query.Statement{SQL: "SELECT * FROM " + table.Name.Table}) {
		hidden[string(table.AppendKey(nil, r))] = true
	}
	for _, r := range db.rows(table, allowed) {
		delete(hidden, string(table.AppendKey(nil, r)))
	}
	return hidden
}

func showsAny(en *live.Entry, keys map[string]bool) bool {
	shown := must(replica{}.apply(en.ID(), en.Snapshot()))
	return slices.ContainsFunc(shown.rows, func(r json.RawMessage) bool { return keys[shown.keyOf(r)] })
}
