package cli

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

const outageYAML = `
entities:
  - {name: doc, from: docs, columns: [id], visible: "NOT private"}
  - {name: shared, from: docs, columns: [id], visible: "id IN (SELECT doc FROM readers WHERE who = $actor.id)"}
queries:
  - {name: docs, entity: doc, guard: authenticated}
  - {name: shared, entity: shared, guard: authenticated}
`

// outageDB has a server of its own, because an open transaction blocks the slots of all databases.
func outageDB(t *testing.T) (db *appDB, block func() (pid string, release func())) {
	testenv.Slow(t)
	server := testenv.NewServer(t)
	orPanic(psql(server.URL, "CREATE DATABASE app"))
	db = newAppDB(t, strings.Replace(server.URL, "/postgres?", "/app?", 1), `
		CREATE TABLE docs (id int PRIMARY KEY, private bool NOT NULL); INSERT INTO docs VALUES (1, false), (2, false), (3, false);
		CREATE TABLE readers (who text, doc int, PRIMARY KEY (who, doc)); INSERT INTO readers SELECT 'ann', id FROM docs`)
	return db, func() (string, func()) {
		conn := orPanic(pgconn.Connect(t.Context(), server.URL+"&application_name=migration"))
		release := func() { _ = conn.Close(context.Background()) }
		t.Cleanup(release)
		orPanic(conn.Exec(t.Context(), "BEGIN; CREATE TABLE j (a int)").ReadAll())
		return sprint(conn.PID()), release
	}
}

// outageViewer follows both queries as Ann, and remembers its first result.
type outageViewer struct {
	t       *testing.T
	queries []*client.LiveQuery
	first   chan client.Result
}

func viewBoth(t *testing.T, s *running) *outageViewer {
	v := &outageViewer{t: t, first: make(chan client.Result, 2)}
	c := connect(t, s.url, token(t, "ann", nil))
	for _, name := range []string{"docs", "shared"} {
		seen := false
		v.queries = append(v.queries, orPanic(c.Query(name, nil, client.QueryOptions{OnChange: func(r client.Result) {
			if !seen {
				seen = true
				v.first <- r
			}
		}})))
	}
	return v
}

func (v *outageViewer) await(rows int, live bool) {
	v.t.Helper()
	for _, q := range v.queries {
		testenv.Eventually(v.t, sprintf("%d rows, live: %t", rows, live), func() bool {
			r := q.Result()
			return len(r.Rows) == rows && r.Live == live
		})
	}
}

func TestQueriesAreStaleAndRevocationsApplyWhileTheSlotIsBlocked(t *testing.T) {
	t.Parallel()
	db, block := outageDB(t)
	config := strings.Replace(db.config(outageYAML), "{name: b,", "{name: b, role: admin,", 1)
	s := serve(t, config, nil)
	ann := viewBoth(t, s)
	ann.await(3, true)

	pid, release := block()
	db.super("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
	db.sql("UPDATE docs SET private = true WHERE id = 1; DELETE FROM readers WHERE doc = 1")
	ann.await(2, false)

	db.sql("UPDATE docs SET private = true WHERE id = 2; DELETE FROM readers WHERE doc = 2")
	newcomer := viewBoth(t, s)
	newcomer.await(1, false)
	for range 2 {
		if r := <-newcomer.first; len(r.Rows) != 1 || r.Live {
			t.Errorf("a new subscriber first got %s, live: %t; want one stale row", r.Rows, r.Live)
		}
	}

	testenv.Eventually(t, "the finding", func() bool {
		_, body := callAPI(t, "GET", s.url+"/v1/findings", "backend-key-0123456789", "", "")
		namesCause := strings.Contains(body, "process "+pid) && strings.Contains(body, "migration")
		return strings.Contains(body, "FEED_BLOCKED") && namesCause && strings.Contains(body, "Row guards decide by reads")
	})
	if _, metrics := callAPI(t, "GET", s.url+"/metrics", "backend-key-0123456789", "", ""); !strings.Contains(metrics, "tidewire_live_stale 1") {
		t.Error("tidewire_live_stale is not 1")
	}
	if fix := db.doctor(outageYAML, true, "PG_SLOT_BLOCKED"); !strings.Contains(fix, "pg_terminate_backend("+pid+")") {
		t.Errorf("doctor's fix is %q, want process %s", fix, pid)
	}

	release()
	ann.await(1, true)
	db.sql("UPDATE docs SET private = false; INSERT INTO readers VALUES ('ann', 1), ('ann', 2)")
	newcomer.await(3, true)
}

func TestNodeStartsWhileAnOpenTransactionBlocksItsSlot(t *testing.T) {
	t.Parallel()
	db, block := outageDB(t)
	pid, release := block()
	if fix := db.doctor(outageYAML, true, "PG_LONG_TRANSACTION"); !strings.Contains(fix, pid) {
		t.Errorf("doctor's fix is %q, want process %s", fix, pid)
	}
	s := serve(t, db.config(outageYAML), nil)
	testenv.Eventually(t, "readiness", func() bool {
		status, _ := get(t, s.url+"/readyz")
		return status == http.StatusOK
	})
	if err := publish(t, connect(t, s.url, token(t, "bob", nil)), "open.a"); err != nil {
		t.Errorf("publish: %v", err)
	}
	ann := viewBoth(t, s)
	ann.await(3, false)
	db.sql("UPDATE docs SET private = true WHERE id = 1; DELETE FROM readers WHERE doc = 1")
	ann.await(2, false)
	db.sql("UPDATE docs SET private = true WHERE id = 2; DELETE FROM readers WHERE doc = 2")
	for _, name := range []string{"docs", "shared"} {
		if status, body := readQuery(t, s, name, "{}", `{"id":"ann"}`); status != http.StatusOK || !strings.Contains(body, `"rows":[{"id":3}]`) {
			t.Errorf("reading %s without a feed: %d %s, want only row 3", name, status, body)
		}
	}
	release()
	ann.await(1, true)
}
