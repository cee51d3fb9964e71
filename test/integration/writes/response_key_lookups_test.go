package writes_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/timing"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/storage/sqlite"
)

const (
	tooManyToSearch = 10_001
	stockObjects    = "json_group_array(json_object('id', id, 'lot', lot, 'note', note))"
)

// serveStock creates a SQLite table whose rows belong to nobody, and sort before those of a test.
func (w *world) serveStock(table, lotType, idType, options string, rows int) {
	w.exec(fmt.Sprintf(`CREATE TABLE %[1]s (id %[3]s NOT NULL, lot %[2]s NOT NULL, team int, note text, PRIMARY KEY (lot, id)) %[4]s;
		WITH RECURSIVE g (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM g WHERE i < %[5]d)
		INSERT INTO %[1]s SELECT i, 0, 0, '' FROM g;
		CREATE INDEX %[1]s_team ON %[1]s (team)`, table, lotType, idType, options, rows))
	w.serveToOwnTeam(table)
}

func TestResponsesTellSimilarKeysApartInLargeTables(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	for i, c := range []struct {
		lotType, idType, selected string
		// Each key has a lot and an id. Bob first has an ordinary one, and then each similar one.
		anns, similar string
	}{
		{"int", "text", "lot, id", "1, 'a'", `1, jsonb('"a"'); 1, jsonb('null'); jsonb('1'), 'a'; jsonb('null'), jsonb('null')`},
		{"int", "text", "CAST(lot AS text), id", "1, 'a'", "x'31', 'a'"},
		{"int", "text", "lot, CAST(id AS text)", "1, 'a'", "1, x'61'"},
		{"int", "uuid", "lot, CAST(id AS text)", "1, 'Inf'", "1, 9e999"},
		{"int", "int", "CAST(lot AS text), CAST(id AS text)", "1, 1", "1, x'31'; x'31', x'31'"},
		{"int", "int", "CAST(lot AS int), CAST(id AS int)", "1, -1", "1, -1.5; 1.5, -1; 1.5, -1.5; 1, '-1a'; x'31', -1"},
		{"int", "int", "lot, CAST(id AS int)", "1, 9223372036854775807", "1, 1e30"},
		{"int", "int", "lot, CAST(id AS int)", "1, -9223372036854775808", "1, -1e30"},
		{"bigint", "int", "lot, id", "9007199254740993, 1", "9007199254740993, jsonb('1')"},
		{"boolean", "int", "lot, id", "1, 1", "1, jsonb('1')"},
		{"real", "int", "lot, id", "0.1, 1", "0.1, jsonb('1')"},
		{"datetime", "int", "lot, id", "'2025-01-01 10:00:00', 1", "'2025-01-01 10:00:00', jsonb('1')"},
		{"datetime", "int", "lot, id", "1735725600000, 1", "1735725600000, jsonb('1')"},
		{"text COLLATE NOCASE", "int", "lot, id", "'a', 1", "'A', jsonb('1')"},
	} {
		table := fmt.Sprint("stock", i)
		w.serveStock(table, c.lotType, c.idType, "", tooManyToSearch)
		w.exec(fmt.Sprintf(`INSERT INTO %[1]s (lot, id, team, note) VALUES (%[2]s, 1, 'ann-1'), (1, 2, 2, 'bob-2');
			CREATE VIEW v%[1]s (lot, id, team, note) AS SELECT %[3]s, team, note FROM %[1]s WHERE team > 0;
			CREATE VIEW list%[1]s AS SELECT %[4]s AS list FROM v%[1]s`, table, c.anns, c.selected, stockObjects))
		values := []string{
			"(SELECT " + stockObjects + " FROM v" + table + ")",
			"(SELECT list FROM list" + table + ")",
			"(SELECT note FROM v" + table + " WHERE team = parts.team)",
			"(WITH RECURSIVE r AS (SELECT * FROM v" + table + " UNION SELECT * FROM r) SELECT note FROM r WHERE team = parts.team)",
		}
		for _, value := range values {
			w.wantOwnNotes(value)
		}
		for key := range strings.SplitSeq(c.similar, "; ") {
			w.exec(fmt.Sprintf("UPDATE %s SET (lot, id) = (%s) WHERE team = 2", table, key))
			for _, value := range values {
				w.wantNoForeignNote(value)
			}
		}
	}
}

// serveSimilarStock gives Bob a key in lot 1 that has the JSON of Ann's. Lot 2 is ordinary.
func (w *world) serveSimilarStock() {
	w.serveStock("stock", "int", "text", "", tooManyToSearch)
	w.exec(`INSERT INTO stock VALUES ('a', 1, 1, 'ann-1'), (jsonb('"a"'), 1, 2, 'bob-2'), ('a', 2, 1, 'ann-3')`)
}

const listStock = "UPDATE parts SET n = 1 WHERE id = 1 RETURNING (SELECT " + stockObjects + " FROM stock WHERE team > 0) AS list"

// wantNotesOfAnn checks the first response of a new mutation, and its repetition.
func (w *world) wantNotesOfAnn(want string, sql ...string) {
	w.t.Helper()
	name, key := w.declare(tidewire.Write{SQL: sql}), rand.Text()
	for range 2 {
		if got := w.post("ann", name, key, "{}"); fmt.Sprint(notesIn(got)) != want || !strings.Contains(got, `"result":`) {
			w.t.Errorf("%s: got %s, want the notes %s", sql, got, want)
		}
	}
}

func TestResponsesDoubtOnlyConvertedKeysBesideSimilarKeys(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	w.serveSimilarStock()
	w.wantNotesOfAnn("[ann-1 ann-3]", "UPDATE stock SET team = team WHERE lot = 1 RETURNING lot, id, note", listStock)
	w.wantNotesOfAnn("[ann-1]", "UPDATE stock SET team = team WHERE lot = 1 RETURNING json_object('id', id, 'lot', lot, 'note', note)")
	w.wantNotesOfAnn("[ann-3]", listStock, "DELETE FROM stock WHERE team = 2")

	noRow := "(SELECT json_group_array(json_object('id', id, 'lot', lot, 'note', coalesce(note, 'none'))) FROM (SELECT 1) LEFT JOIN stock ON lot = 9)"
	if got, _ := w.returningFromParts(noRow); !strings.Contains(got, "none") {
		t.Errorf("got %s, want the default of the outer join", got)
	}
}

func TestResponsesDoubtSimilarKeysAfterTheCommit(t *testing.T) {
	testenv.Rare(t)
	w := worldOfTwoOwners(t, onSQLite)
	w.serveSimilarStock()
	setDeadline(t, timing.NewRows, 0)
	w.wantNotesOfAnn("[ann-3]", listStock)
}

// busyDatabase never has a connection free at once. If it is stuck, an open write waits in vain.
type busyDatabase struct {
	*sqlite.Database
	isStuck atomic.Bool
}

func (d *busyDatabase) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	if work := lanes.WorkOf(ctx); work.Second || work.Access && d.isStuck.Load() {
		return lanes.ErrBusy
	}
	return d.Database.Read(ctx, f)
}

func TestResponsesLookForSimilarKeysWithoutAFreeConnection(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	w := worldOfTwoOwners(t, onSQLite)
	busy := &busyDatabase{Database: w.db.(*sqlite.Database)}
	w.db = busy
	w.serveStaff(ownPayroll)
	w.serveSimilarStock()
	const insertRandom = "INSERT INTO stock VALUES ('a', random() | 4, 1, 'ann-4')"
	w.wantNotesOfAnn("[ann-3 ann-4]", insertRandom, listStock)

	// Only the newest row differs between the transactions, and so needs a second lookup.
	busy.isStuck.Store(true)
	w.wantNotesOfAnn("[ann-3 ann-4]", insertRandom, listStock)
}

// BenchmarkKeyLookups compares a table of a million rows with a STRICT one, which needs no lookups.
func BenchmarkKeyLookups(b *testing.B) {
	w := newWorld(b, onSQLite, nil)
	w.createStaff()
	w.serveStaff(ownPayroll)
	w.serveParts("parts", "id", "")
	w.fillParts("parts", 1)
	w.serveStock("typed", "int", "text", "STRICT", 1_000_000)
	w.serveStock("untyped", "int", "text", "", 1_000_000)
	for _, c := range []struct{ rows, lots int }{{10, 1}, {1000, 1}, {1000, 1000}} {
		b.Run(fmt.Sprintf("rows=%d/lots=%d", c.rows, c.lots), func(b *testing.B) {
			mutations := map[string]string{}
			for _, table := range []string{"typed", "untyped"} {
				w.exec(fmt.Sprintf(`DELETE FROM %[1]s WHERE team = 1;
					INSERT INTO %[1]s SELECT -rowid, rowid %% %[3]d, 1, 'ann-1' FROM %[1]s WHERE rowid <= %[2]d`, table, c.rows, c.lots))
				mutations[table] = w.declare(tidewire.Write{SQL: []string{strings.ReplaceAll(listStock, "stock", table)}})
			}
			elapsed := map[string]time.Duration{}
			for b.Loop() {
				for table, name := range mutations {
					began := time.Now()
					got := w.post("ann", name, "", "{}")
					elapsed[table] += time.Since(began)
					if notes := len(notesIn(got)); notes != c.rows {
						b.Fatalf("got %d notes in %.300s, want %d", notes, got, c.rows)
					}
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(elapsed["untyped"].Seconds()*1000/float64(b.N), "untyped-ms")
			b.ReportMetric(elapsed["untyped"].Seconds()/elapsed["typed"].Seconds(), "ratio")
		})
	}
}
