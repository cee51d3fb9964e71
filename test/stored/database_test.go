package stored_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/feedtest"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

func openSQLite(t *testing.T, dir string) *sqlite.Database {
	db, err := sqlite.OpenDatabase(filepath.Join(dir, "app.db"), sqlite.DatabaseOptions{Logger: quiet})
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	return db
}

func execSQLite(t *testing.T, db *sqlite.Database, sql string) {
	check(t, db.Write(t.Context(), func(tx *sqlite.Tx) error {
		_, err := tx.Exec(sql)
		return err
	}))
}

func TestSQLiteChangeLogOpens(t *testing.T) { eachRelease(t, checkSQLiteChangeLog) }

func checkSQLiteChangeLog(t *testing.T, prefix string) {
	items := row.Name{Schema: "main", Table: "items"}
	dir := fixture(t, prefix+"sqlite-changes", func(t *testing.T, dir string) {
		db := openSQLite(t, dir)
		execSQLite(t, db, `CREATE TABLE items (id INTEGER PRIMARY KEY, title TEXT, price REAL, image BLOB)`)
		_, err := db.Table(t.Context(), items)
		check(t, err)
		r := feedtest.NewRecorder()
		r.Start(t, db)
		execSQLite(t, db, `INSERT INTO items (id) VALUES (1)`)
		first := r.Until(t, "a commit", func(_ []string, txs []*feed.Tx) bool { return len(txs) > 0 })[0]
		saveWant(t, dir, first.Position)
		execSQLite(t, db, `INSERT INTO items VALUES (2, 'héllo', 1.5, x'00ff')`)
		execSQLite(t, db, `UPDATE items SET title = 'changed' WHERE id = 2`)
		execSQLite(t, db, `DELETE FROM items WHERE id = 1`)
	})
	db := openSQLite(t, dir)
	_, err := db.Table(t.Context(), items)
	check(t, err)
	execSQLite(t, db, `DELETE FROM items WHERE id = 2`) // capture continues
	txs, err := db.Since(t.Context(), loadWant[feed.Position](t, dir))
	check(t, err)
	var got []feed.Change
	for _, tx := range txs {
		for _, c := range tx.Changes {
			got = append(got, feed.Change{Op: c.Op, Old: c.Old, New: c.New})
		}
	}
	item := func(title string) row.Row {
		return row.Row{row.IntValue(2), row.TextValue(title), row.FloatValue(1.5), row.BytesValue([]byte{0, 0xff})}
	}
	want := []feed.Change{
		{Op: feed.Insert, New: item("héllo")},
		{Op: feed.Update, Old: item("héllo"), New: item("changed")},
		{Op: feed.Delete, Old: row.Row{row.IntValue(1), {}, {}, {}}},
		{Op: feed.Delete, Old: item("changed")},
	}
	if diff := cmp.Diff(want, got, cmp.Comparer(func(a, b row.Value) bool { return a == b })); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
}

func TestSQLiteIdempotencyTableOpens(t *testing.T) { eachRelease(t, checkSQLiteIdempotency) }

func checkSQLiteIdempotency(t *testing.T, prefix string) {
	dir := fixture(t, prefix+"sqlite-idempotency", func(t *testing.T, dir string) { mutate(t, sqlite.Writes(openSQLite(t, dir)), false) })
	mutate(t, sqlite.Writes(openSQLite(t, dir)), true)
}

// The table of c5631c8 is in the schema public, and that of later releases in tidewire_meta.
func TestPostgresIdempotencyTableOpens(t *testing.T) { eachRelease(t, checkPostgresIdempotency) }

func checkPostgresIdempotency(t *testing.T, prefix string) {
	open := func(t *testing.T, url string) mutation.Store {
		pool, err := pgxpool.New(t.Context(), url)
		check(t, err)
		t.Cleanup(pool.Close)
		return postgres.Writes(pool)
	}
	dir := fixture(t, prefix+"postgres-idempotency", func(t *testing.T, dir string) {
		url := testenv.Postgres(t)
		mutate(t, open(t, url), false)
		dumpPostgres(t, url, dir)
	})
	mutate(t, open(t, restorePostgres(t, dir)), true)
}

// mutate sends one mutation that succeeds and one that is rejected. A retry must return the stored
// results without running either.
func mutate(t *testing.T, store mutation.Store, retry bool) {
	want := mutation.Answer{
		Result:   json.RawMessage(`{"id":7}`),
		Records:  []mutation.Record{{Of: "item", ID: json.RawMessage(`7`)}},
		Repeated: retry,
	}
	m := mutation.Mutation{Store: store, Run: func(_ context.Context, _ mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		if retry {
			return nil, nil, fmt.Errorf("mutation %q ran twice", c.Key)
		}
		if c.Key == "rejected" {
			return nil, nil, mutation.Refuse("SOLD_OUT", "sold out")
		}
		return want.Result, want.Records, nil
	}}
	call := func(key string) *mutation.Call {
		return &mutation.Call{Name: "add", Key: key, Actor: mutation.Actor{ID: "user-1"}, Input: json.RawMessage(`{"title": "héllo", "price": 1.50}`)}
	}
	got, err := m.Do(t.Context(), call("accepted"), time.Hour)
	check(t, err)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
	_, err = m.Do(t.Context(), call("rejected"), time.Hour)
	if r, ok := errors.AsType[*mutation.Refusal](err); !ok || r.Reason != "SOLD_OUT" || r.Message != "sold out" {
		t.Errorf("Do = %v, want the rejection SOLD_OUT", err)
	}
}
