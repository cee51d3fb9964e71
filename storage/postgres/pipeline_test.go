package postgres

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
)

// batchedUpdate returns a store and a function that runs a declared update on it.
func batchedUpdate(t *testing.T, pooled bool, connections int) (writes, func(key int)) {
	server := testenv.Postgres(t)
	url := server
	if pooled {
		url = testenv.PgBouncer(t, server, "transaction")
	}
	d, err := Open(t.Context(), Options{URL: url, ReplicationURL: server, Writes: connections, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	if _, err := d.script(t.Context(), `CREATE TABLE things (id int PRIMARY KEY, v int, writes int);
		INSERT INTO things VALUES (1, 0, 0);
		CREATE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.writes = OLD.writes + 1; RETURN NEW; END $$;
		CREATE TRIGGER tally BEFORE UPDATE ON things FOR EACH ROW EXECUTE FUNCTION tally()`); err != nil {
		t.Fatal(err)
	}
	w, err := write.New("set", write.Definition{Entity: "thing", Update: map[string]any{"v": "$v"}},
		live.Entity{Name: "thing", From: "things", Visible: "id > 0", Write: "v >= 0", Writable: []string{"v"}}, d)
	if err != nil {
		t.Fatal(err)
	}
	store, err := d.Writes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	m := mutation.Mutation{Store: store.(writes).Batched(), Run: w.Run, Prepare: w.Prepare}
	return store.(writes), func(key int) {
		call := &mutation.Call{Name: "set", Key: fmt.Sprint(key), Input: fmt.Appendf(nil, `{"id":1,"v":%d}`, key)}
		if _, err := m.Do(context.Background(), call, time.Hour); err != nil {
			t.Error(err)
		}
	}
}

// The update sets a column that its rule reads, so it cannot be conditional.
func TestStepwiseUpdateTakesThreeRoundTrips(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"direct", "pooled"} {
		store, update := batchedUpdate(t, name == "pooled", 1)
		update(1)
		conn, err := store.acquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var trace strings.Builder
		conn.PgConn().Frontend().Trace(&trace, pgproto3.TracerOptions{SuppressTimestamps: true})
		conn.Release()
		update(2)
		count := func(message string) int { return strings.Count(trace.String(), message) }
		if trips := count("\tReadyForQuery") + count("\tFlush") - count("-- ping"); trips != 3 {
			t.Errorf("%s: %d round trips, want 3:\n%s", name, trips, &trace)
		}
		if parsed := count("\tParse\t"); (parsed == 0) != (name == "direct") {
			t.Errorf("%s: %d statements were parsed", name, parsed)
		}
		if _, err := store.d.script(t.Context(), "DEALLOCATE ALL"); err != nil {
			t.Fatal(err)
		}
		update(3)
		update(4)
	}
}

// The check of the proposed row and the locks of a strict rule travel with the first batch.
func TestDeclaredInsertTakesFourRoundTrips(t *testing.T) {
	t.Parallel()
	store, _ := batchedUpdate(t, false, 1)
	entity := live.Entity{Name: "thing", From: "things", Write: "id > 0 AND (SELECT count(*) FROM things t) < 9", Strict: true}
	w, err := write.New("add", write.Definition{Entity: "thing", Insert: map[string]any{"id": "$id"}}, entity, store.d)
	if err != nil {
		t.Fatal(err)
	}
	m := mutation.Mutation{Store: store.Batched(), Run: w.Run, Prepare: w.Prepare}
	insert := func(id int) {
		if _, err := m.Do(t.Context(), &mutation.Call{Name: "add", Key: fmt.Sprint(id), Input: fmt.Appendf(nil, `{"id":%d}`, id)}, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	insert(2)
	conn, err := store.acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var trace strings.Builder
	conn.PgConn().Frontend().Trace(&trace, pgproto3.TracerOptions{SuppressTimestamps: true})
	conn.Release()
	insert(3)
	count := func(message string) int { return strings.Count(trace.String(), message) }
	if trips := count("\tReadyForQuery") + count("\tFlush") - count("-- ping"); trips != 4 {
		t.Errorf("%d round trips, want 4:\n%s", trips, &trace)
	}
}

// Reads and writes share connections.
func TestSettingOfATriggerReachesNoReadAndNoOtherWrite(t *testing.T) {
	t.Parallel()
	store, update := batchedUpdate(t, false, 1)
	if _, err := store.d.script(t.Context(), `CREATE OR REPLACE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN PERFORM set_config('app.tenant', 'of the last write', false); RETURN NEW; END $$`); err != nil {
		t.Fatal(err)
	}
	tenant := selectTexts(1, "SELECT coalesce(current_setting('app.tenant', true), '')")
	wantNone := func(rows []row.Row, err error) error {
		if err == nil && rows[0][0].Text() != "" {
			return fmt.Errorf("it sees the tenant %s", rows[0][0].Text())
		}
		return err
	}
	for key, c := range []struct {
		name string
		run  func() error
	}{
		{"a read", func() error {
			return store.d.Read(t.Context(), func(s feed.Snapshot) error { return wantNone(s.Select(t.Context(), tenant.Select)) })
		}},
		{"an ordinary write", func() error {
			return store.Write(t.Context(), func(tx mutation.Tx) error { return wantNone(tx.(*writeTx).Select(t.Context(), tenant.Select)) })
		}},
		{"a batched write", func() error {
			return store.Batched().Write(t.Context(), func(tx mutation.Tx) error {
				_, _ = tx.Claim(t.Context(), "ann", "key", []byte("hash"))
				results, err := tx.(*batchTx).Batch(t.Context(), []sqltx.Statement{{Select: tenant.Select}})
				if err != nil {
					return err
				}
				return wantNone(results[0].Rows, nil)
			})
		}},
	} {
		update(key)
		if err := c.run(); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestBatchedRetriesHaveOneEffect(t *testing.T) {
	t.Parallel()
	store, update := batchedUpdate(t, false, 4)
	update(0)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for key := range 20 {
				update(key)
			}
		})
	}
	wg.Wait()
	if rows, err := store.d.script(t.Context(), "SELECT writes FROM things"); err != nil || rows[0][0] != "20" {
		t.Errorf("writes = %v, %v; want 20", rows, err)
	}
}
