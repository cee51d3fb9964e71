package writes_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// serveParts declares a table whose primary key is some of the columns id, code, lot and made.
func (w *world) serveParts(table, key, visible string) {
	w.exec(fmt.Sprintf(`CREATE TABLE %s (id integer NOT NULL, code text NOT NULL, lot integer NOT NULL DEFAULT 1,
		made date NOT NULL DEFAULT '2025-01-01', team integer DEFAULT 1, note text DEFAULT 'private', n integer DEFAULT 0,
		PRIMARY KEY (%s))`, table, key))
	check(w.node.Entity(tidewire.Entity{Name: table, From: table, Visible: visible}))
	check(w.node.Query(tidewire.Query{Entity: table, Guard: tidewire.Public, Definition: query.Definition{Name: table}}))
}

func (w *world) fillParts(table string, rows int) {
	empty := "TRUNCATE "
	if w.kind == onSQLite {
		empty = "DELETE FROM "
	}
	w.exec(empty + table)
	w.exec(fmt.Sprintf(`WITH RECURSIVE g (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM g WHERE i < %d)
		INSERT INTO %s (id, code) SELECT i, 'c' || i FROM g`, rows, table))
}

const inOwnTeam = "team IN (SELECT id FROM teams WHERE boss = $actor.id)"

func TestResponsesJudgeEachRowOfALongList(t *testing.T) {
	testenv.Rare(t)
	onEach(t, func(t *testing.T, w *world) {
		rows := 40
		if w.kind == onPostgres { // These take two of its combined statements.
			rows = 1010
		}
		w.createStaff()
		w.serveStaff(ownPayroll)
		w.serveParts("plain", "id", inOwnTeam)
		w.serveParts("paired", "code, id", inOwnTeam)
		w.serveParts("dated", "made, id", inOwnTeam)
		w.exec("CREATE TABLE included (id integer PRIMARY KEY, code text, team integer REFERENCES teams, n integer)")
		check(w.node.Entity(tidewire.Entity{Name: "included", From: "included"}))
		withParts := query.Definition{Name: "teams", Include: map[string]query.Include{"parts": {Many: "included", By: "team"}}}
		check(w.node.Query(tidewire.Query{Entity: "team", Guard: tidewire.Public, Definition: withParts}))
		for _, table := range []string{"plain", "paired", "dated", "included"} {
			w.fillParts(table, rows)
			w.exec("UPDATE " + table + " SET n = id, team = CASE id % 3 WHEN 0 THEN 1 ELSE 2 END")
			for _, sql := range []string{"UPDATE " + table + " SET n = n", "DELETE FROM " + table} {
				w.wantEveryThird(sql+" RETURNING id, n", rows)
			}
		}
	})
}

func (w *world) wantEveryThird(sql string, rows int) {
	w.t.Helper()
	var got struct{ Result []struct{ ID, N int } }
	check(json.Unmarshal([]byte(w.post("ann", w.declare(tidewire.Write{SQL: []string{sql}}), "", "{}")), &got))
	if len(got.Result) != rows {
		w.t.Fatalf("%s: got %d rows, want %d", sql, len(got.Result), rows)
	}
	for _, r := range got.Result {
		if isOwn := r.ID%3 == 0; (r.N == r.ID) != isOwn {
			w.t.Fatalf("%s: got %+v, want its value shown: %v", sql, r, isOwn)
		}
	}
}

// BenchmarkLargeResponses compares a table under a rule with an equal one that everybody can query.
func BenchmarkLargeResponses(b *testing.B) {
	const update = "UPDATE parts SET n = 1 RETURNING "
	for _, kind := range []string{onPostgres, onSQLite} {
		for _, c := range []struct {
			name, key, sql string
			rows           int
		}{
			{"rows", "id", update + "id, note", 3000},
			{"keyless", "id", update + "note", 3000},
			{"lines", "lot, id", update + "note", 5000},
			{"pairs", "id, code", update + "note", 2000},
			{"dated", "id, made", update + "note", 2000},
			{"deleted", "id", "DELETE FROM parts RETURNING id, note", 3000},
		} {
			b.Run(kind+"/"+c.name, func(b *testing.B) {
				w := newWorld(b, kind, nil)
				w.createStaff()
				w.serveStaff(ownPayroll)
				w.serveParts("open", c.key, "")
				w.serveParts("ruled", c.key, inOwnTeam)
				open := w.timer("open", c.sql, c.rows)
				ruled := w.timer("ruled", c.sql, c.rows)
				var openTime, ruledTime time.Duration
				for b.Loop() {
					openTime += open()
					ruledTime += ruled()
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(openTime.Seconds()*1000/float64(b.N), "open-ms")
				b.ReportMetric(ruledTime.Seconds()*1000/float64(b.N), "ruled-ms")
				b.ReportMetric(ruledTime.Seconds()/openTime.Seconds(), "ratio")
			})
		}
	}
}

// timer returns a function that fills a table and times a statement over it.
func (w *world) timer(table, sql string, rows int) func() time.Duration {
	name := w.declare(tidewire.Write{SQL: []string{strings.ReplaceAll(sql, "parts", table)}})
	return func() time.Duration {
		w.fillParts(table, rows)
		began := time.Now()
		got := w.post("ann", name, "", "{}")
		elapsed := time.Since(began)
		if notes := strings.Count(got, "private"); notes != rows {
			w.t.Fatalf("got %d notes in %.300s, want %d", notes, got, rows)
		}
		return elapsed
	}
}
