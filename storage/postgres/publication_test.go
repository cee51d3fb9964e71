package postgres_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// When a publication begins to leave out kinds of changes, its tables are refused. When it
// publishes all of them again, everything is read again, and once more after transactions that were
// open at that time.
// Shows S23 and S24.
func TestTablesWithUnpublishedKindsOfChangesAreRefused(t *testing.T) {
	t.Parallel()
	const mend = `ALTER PUBLICATION tidewire SET (publish = 'insert, update, delete, truncate')`
	for name, less := range map[string]string{
		"altered":       `ALTER PUBLICATION tidewire SET (publish = 'insert')`,
		"created anew":  `BEGIN; DROP PUBLICATION tidewire; CREATE PUBLICATION tidewire FOR TABLE t WITH (publish = 'insert, update'); COMMIT`,
		"without table": `BEGIN; DROP PUBLICATION tidewire; CREATE PUBLICATION tidewire WITH (publish = 'insert, update'); COMMIT`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := start(t, simple, beat(50*time.Millisecond))
			e.table("t")
			e.insert(1)
			e.exec(less)
			e.exec(`DELETE FROM t`)
			if r := e.sink.reset(t); !strings.Contains(r.reason, "public.t") || name != "without table" && !strings.Contains(r.reason, mend) {
				t.Errorf("reset: %s", r.reason)
			}
			if _, err := e.db.Table(t.Context(), named("t")); !errors.Is(err, feed.ErrTableUnfit) || !strings.Contains(err.Error(), mend) {
				t.Errorf("Table = %v", err)
			}
			writer := connect(t, e.url)
			exec(t, writer, `BEGIN; INSERT INTO t VALUES (2); DELETE FROM t`)
			repair := mend
			if e.value("current_setting('server_version_num')") > "18" {
				// Otherwise the feed sets this when it adds the table, which causes another reset.
				repair += `; ALTER PUBLICATION tidewire SET (publish_generated_columns = stored)`
			}
			e.exec(repair)
			if r := e.sink.reset(t); r.reason != "the publication was altered" {
				t.Errorf("reset: %s", r.reason)
			}
			exec(t, writer, `COMMIT`)
			for e.sink.await(t).reason != "the publication was altered" { // the insertion may come before
			}
			if rows, _ := e.snapshot(e.table("t")); len(rows) != 0 {
				t.Errorf("rows: %v", rows)
			}
			e.insert(3)
		})
	}
}

// Everything is read again, too, if the publication lost a kind of change and got it back between
// two comparisons, or was created anew.
// Shows S24.
func TestAPublicationAlteredBetweenTwoChecksIsAReset(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"altered": `ALTER PUBLICATION tidewire SET (publish = 'insert'); DELETE FROM t; ALTER PUBLICATION tidewire SET (publish = 'insert, update, delete, truncate')`,
		"created anew": `BEGIN; DROP PUBLICATION tidewire; CREATE PUBLICATION tidewire FOR TABLE t WITH (publish = 'insert'); DELETE FROM t;
			DROP PUBLICATION tidewire; CREATE PUBLICATION tidewire FOR TABLE t; COMMIT`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := start(t, simple, beat(time.Second))
			e.table("t")
			e.insert(1)
			e.exec(sql)
			// the server may have seen the deletion
			for r := e.sink.await(t); !strings.Contains(r.reason, "the publication"); r = e.sink.await(t) {
				if r.tx == nil {
					t.Fatalf("reset: %s", r.reason)
				}
			}
		})
	}
}
