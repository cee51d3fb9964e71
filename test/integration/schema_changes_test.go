package integration_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// watched is an engine and what its subscribers see.
type watched struct {
	t  *testing.T
	db *sql.DB
	e  *live.Engine

	mu    sync.Mutex // guards below
	lists map[*live.Entry]*watchedList
}

type watchedList struct {
	list
	query string
	n     int // its input
	en    *live.Entry
	over  bool // it failed
}

// watchedQueries are over a table "items" with the columns id, code, price and title, and others at
// times. What they mean is said in SQL too. They all have code, which is the key of their rows
// while it is the replica identity.
var watchedQueries = map[string]struct {
	def query.Definition
	sql string
}{
	"all":    {query.Definition{From: "items", Where: "id <> $n"}, "SELECT %s FROM items WHERE id <> %d ORDER BY id"},
	"dear":   {query.Definition{From: "items", Where: "price > $n", Order: "price DESC", Limit: 5}, "SELECT %s FROM items WHERE price > %d ORDER BY price DESC, id LIMIT 5"},
	"titles": {query.Definition{From: "items", Columns: []string{"id", "code", "title"}, Where: "code <> $n", Order: "title", Limit: 8}, "SELECT %s FROM items WHERE code <> %d ORDER BY title, id LIMIT 8"},
}

func watch(t *testing.T, db *sql.DB, followed feed.Database) *watched {
	w := &watched{t: t, db: db, lists: map[*live.Entry]*watchedList{}}
	w.e = live.New(live.Options{
		Database: followed, Linger: -1, Retry: 50 * time.Millisecond, Logger: schemaLogger(),
		Publish: func(en *live.Entry, f live.Frame) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if l := w.lists[en]; l != nil && f.Version > l.version {
				l.apply(t, decodeFrame(t, f))
			}
		},
		Failed: func(en *live.Entry, _ error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if l := w.lists[en]; l != nil {
				l.over = true
			}
		},
	})
	for name, q := range watchedQueries {
		q.def.Name = name
		if err := w.e.Declare(q.def); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- w.e.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("Run = %v", err)
		}
	})
	// Run refuses a query whose table is missing when it begins. So the tables change only after a
	// first read.
	en, err := w.e.Acquire(ctx, "all", json.RawMessage(`{"n":0}`), nil)
	if err != nil {
		t.Fatal(err)
	}
	en.Release()
	return w
}

func schemaLogger() *slog.Logger {
	if os.Getenv("TIDEWIRE_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func decodeFrame(t *testing.T, f live.Frame) (m liveMessage) {
	if err := json.Unmarshal(f.Payload, &m); err != nil {
		t.Errorf("%s: %v", f.Payload, err)
	}
	return m
}

// open subscribes to a query. It fails while the table is not there.
func (w *watched) open(name string, n int) error {
	en, err := w.e.Acquire(context.Background(), name, json.RawMessage(fmt.Sprintf(`{"n":%d}`, n)), nil)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lists[en] != nil {
		en.Release()
		return nil
	}
	l := &watchedList{query: name, n: n, en: en}
	l.apply(w.t, decodeFrame(w.t, en.Snapshot()))
	w.lists[en] = l
	l.over = en.Err() != nil // Failed may have come before
	return nil
}

// close ends a subscription.
func (w *watched) close(l *watchedList) {
	w.mu.Lock()
	delete(w.lists, l.en)
	w.mu.Unlock()
	l.en.Release()
}

func (w *watched) all() (out []*watchedList) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.lists {
		out = append(out, l)
	}
	return out
}

// settle waits until all lists are what the database has, which nobody changes. Those that have
// failed are opened again, as a client does, and so is each of them beside the old one.
func (w *watched) settle(what string) bool {
	w.t.Helper()
	wanted := map[string]string{}
	want := func(name string, n int) string {
		stmt := w.statement(name, n)
		if _, ok := wanted[stmt]; !ok {
			wanted[stmt] = w.rows(stmt)
		}
		return wanted[stmt]
	}
	deadline := time.Now().Add(20 * time.Second)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for asked := time.Now(); ; {
		// A session of PostgreSQL that writes while a partition is attached may go on without that
		// partition for good. So what there is is asked again over new connections.
		if time.Since(asked) > time.Second {
			w.db.SetMaxIdleConns(0)
			w.db.SetMaxIdleConns(2)
			clear(wanted)
			asked = time.Now()
		}
		wrong := ""
		for _, l := range w.all() {
			w.mu.Lock()
			over, got := l.over, shownRows(w.t, l.rows)
			w.mu.Unlock()
			if over {
				w.close(l)
				if err := w.open(l.query, l.n); err != nil {
					w.t.Errorf("%s: %s cannot be opened again: %v", what, l.query, err)
					return false
				}
				wrong = "opened again"
			} else if s := want(l.query, l.n); got != s {
				wrong = fmt.Sprintf("%s: %s(%d)\n  shows %s\nthere is %s", what, l.query, l.n, got, s)
			}
		}
		if wrong == "" {
			return true
		}
		if time.Now().After(deadline) {
			w.t.Error(wrong)
			return false
		}
		<-tick.C
	}
}

// statement selects what a query shows, as text.
func (w *watched) statement(name string, n int) string {
	q := watchedQueries[name]
	columns := q.def.Columns
	if columns == nil {
		rows, err := w.db.Query("SELECT * FROM items LIMIT 0")
		if err != nil {
			w.t.Fatal(err)
		}
		defer func() { _ = rows.Close() }()
		if columns, err = rows.Columns(); err != nil {
			w.t.Fatal(err)
		}
	}
	var texts []string
	for _, c := range columns {
		texts = append(texts, "CAST(items."+c+" AS TEXT) AS "+c+"_")
	}
	return fmt.Sprintf(q.sql, strings.Join(texts, ", "), n)
}

func (w *watched) rows(stmt string) string {
	rows, err := w.db.Query(stmt)
	if err != nil {
		w.t.Fatal(stmt, err)
	}
	defer func() { _ = rows.Close() }()
	columns, _ := rows.Columns()
	var out []string
	for rows.Next() {
		values, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
		for i := range values {
			into[i] = &values[i]
		}
		if err := rows.Scan(into...); err != nil {
			w.t.Fatal(err)
		}
		var cells []string
		for i, v := range values {
			if !v.Valid {
				v.String = "NULL"
			}
			cells = append(cells, strings.TrimSuffix(columns[i], "_")+"="+v.String)
		}
		slices.Sort(cells)
		out = append(out, strings.Join(cells, ","))
	}
	return strings.Join(out, " | ")
}

// shownRows writes rows as [watched.rows] does.
func shownRows(t *testing.T, rows []string) string {
	var out []string
	for _, r := range rows {
		var object map[string]json.RawMessage
		if err := json.Unmarshal([]byte(r), &object); err != nil {
			t.Errorf("%s: %v", r, err)
		}
		var cells []string
		for name, v := range object {
			s := string(v)
			if s == "null" {
				s = "NULL"
			} else if s[0] == '"' {
				_ = json.Unmarshal(v, &s)
			}
			cells = append(cells, name+"="+s)
		}
		slices.Sort(cells)
		out = append(out, strings.Join(cells, ","))
	}
	return strings.Join(out, " | ")
}

const createItems = `CREATE TABLE items (id int PRIMARY KEY, code int NOT NULL UNIQUE, price numeric, title text COLLATE "C")`

func watchPostgres(t *testing.T, setup ...string) *watched {
	url := testenv.Postgres(t)
	mode := "&default_query_exec_mode=simple_protocol" // columns change
	if !strings.Contains(url, "?") {
		mode = "?" + mode[1:]
	}
	db, err := sql.Open("pgx", url+mode)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	for _, stmt := range setup {
		if _, err := db.Exec(stmt); err != nil {
			t.Fatal(err)
		}
	}
	followed, err := postgres.Open(context.Background(), postgres.Options{URL: url, Heartbeat: 200 * time.Millisecond, Logger: schemaLogger()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(followed.Close)
	return watch(t, db, followed)
}

// A list that is open while all values of a column change, and one whose first read waits for that,
// end with the rows of the table, also when somebody writes at once.
func TestListsFollowAColumnThatIsConverted(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"other precision": `price TYPE numeric(20,2) USING price * 100`,
		"same type":       `price TYPE numeric USING price * 100`,
		"nothing new":     `price TYPE numeric(20,2)`,
		"text":            `title TYPE text COLLATE "C" USING upper(title)`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := watchPostgres(t, createItems, `INSERT INTO items SELECT i, i, i, 'title ' || i FROM generate_series(1, 10) i`)
			if err := w.open("all", 0); err != nil {
				t.Fatal(err)
			}
			tx, err := w.db.Begin()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := tx.Exec(`ALTER TABLE items ALTER ` + change); err != nil {
				t.Fatal(err)
			}
			var opened sync.WaitGroup
			opened.Go(func() {
				if err := w.open("all", 100); err != nil {
					t.Error(err)
				}
			})
			testenv.Eventually(t, "the read waits for the ALTER", func() (waits bool) {
				err := w.db.QueryRow(`SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`).Scan(&waits)
				return err == nil && waits
			})
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			if _, err := w.db.Exec(`UPDATE items SET price = 101 WHERE id = 1`); err != nil {
				t.Fatal(err)
			}
			opened.Wait()
			w.settle(name)
		})
	}
}

// A transaction is open while the table is changed under it. What it writes before and after that
// is in the lists when it commits.
func TestListsFollowATransactionThatOutlivesAChange(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const table = createParts + `; CREATE TABLE late (LIKE items INCLUDING ALL); INSERT INTO late VALUES (81, 81, 1, 'late');
		INSERT INTO items SELECT i, i, i, 'title ' || i FROM generate_series(1, 45) i WHERE i <> 30;`
	for how, publication := range map[string]string{
		"by its own name":    ``,
		"by the root's name": `CREATE PUBLICATION tidewire FOR TABLE items WITH (publish_via_partition_root)`,
	} {
		for name, change := range map[string]string{
			"attached":  `ALTER TABLE items ATTACH PARTITION late FOR VALUES FROM (80) TO (100)`,
			"detached":  `ALTER TABLE items DETACH PARTITION part1 CONCURRENTLY`,
			"published": `ALTER PUBLICATION tidewire DROP TABLE items; ALTER PUBLICATION tidewire ADD TABLE items`,
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				t.Parallel()
				w := watchPostgres(t, table, publication)
				if err := w.open("all", 0); err != nil {
					t.Fatal(err)
				}
				tx, err := w.db.Begin()
				if err != nil {
					t.Fatal(err)
				}
				write := func(stmt string) {
					if _, err := tx.Exec(stmt); err != nil {
						t.Error(err)
					}
				}
				write(`DELETE FROM items WHERE id IN (2, 22)`)
				write(`INSERT INTO items VALUES (30, 30, 0, 'before'), (70, 70, 0, 'before')`)
				var changing sync.WaitGroup
				changing.Go(func() {
					if _, err := w.db.Exec(change); err != nil {
						t.Error(err)
					}
				})
				if name != "detached" {
					changing.Wait()
				} else {
					testenv.Eventually(t, "the partition is being detached", func() (pending bool) {
						err := w.db.QueryRow(`SELECT count(*) > 0 FROM pg_inherits WHERE inhdetachpending`).Scan(&pending)
						return err == nil && pending
					})
				}
				w.settle("before the commit")
				write(`UPDATE items SET title = 'after' WHERE id IN (3, 45)`)
				if name == "attached" {
					write(`INSERT INTO items VALUES (85, 85, 0, 'after')`)
				}
				if err := tx.Commit(); err != nil {
					t.Error(err)
				}
				changing.Wait()
				if err := w.e.CatchUp(t.Context()); err != nil {
					t.Error(err)
				}
				for _, l := range w.all() {
					if _, _, err := l.en.Mark().Wait(t.Context()); err != nil {
						t.Error(err)
					}
				}
				w.settle("after the commit")
			})
		}
	}
}

// Whatever is done to the schema while lists are open and being opened, they end with what the
// table has.
func TestListsOutliveChangesOfTheSchema(t *testing.T) {
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		w := watchPostgres(t, createItems, `CREATE TABLE spare (LIKE items INCLUDING ALL)`)
		w.disturb(postgresChange)
	})
	t.Run("partitions", func(t *testing.T) {
		t.Parallel()
		watchPostgres(t, createParts).disturb(partitionChange)
	})
	t.Run("partitions by the root's name", func(t *testing.T) {
		t.Parallel()
		watchPostgres(t, createParts, `CREATE PUBLICATION tidewire FOR TABLE items WITH (publish_via_partition_root)`).disturb(partitionChange)
	})
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		path := filepath.Join(t.TempDir(), "app.db")
		db, err := sql.Open("sqlite3", "file:"+path+"?_pragma=journal_mode(wal)&_pragma=busy_timeout(10000)&_pragma=synchronous(off)&_txlock=immediate")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		if _, err := db.Exec(sqliteItems("items", "INTEGER")); err != nil {
			t.Fatal(err)
		}
		followed, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = followed.Close() })
		watch(t, db, followed).disturb(sqliteChange)
	})
}

// disturb changes the schema and rows at random, while lists are opened and closed, and looks at
// all of them whenever it rests.
func (w *watched) disturb(change func(rnd *rand.Rand, first bool) []string) {
	soak := testenv.Convergence(w.t)
	until := time.Now().Add(soak)
	seed := testenv.Seed(w.t)
	names := []string{"all", "dear", "titles"}
	changes := 0
	defer func() { w.t.Logf("%d changes of the schema", changes) }()
	for round := 0; round < 3 || time.Now().Before(until); round++ {
		rnd := testenv.NewRand(seed, uint64(round))
		var done []string
		var work sync.WaitGroup
		var over atomic.Bool
		for i := range 2 {
			writes := testenv.NewRand(seed, uint64(round)<<8+uint64(2*i+1))
			work.Go(func() {
				for !over.Load() {
					_ = w.exec(writeToItems(writes))
				}
			})
			own := testenv.NewRand(seed, uint64(round)<<8+uint64(2*i+2))
			work.Go(func() {
				for !over.Load() {
					if lists := w.all(); len(lists) > 20 {
						w.close(lists[own.IntN(len(lists))])
					}
					_ = w.open(names[own.IntN(3)], own.IntN(60)) // the table may be away
				}
			})
		}
		for i := range 1 + rnd.IntN(6) {
			stmts := change(rnd, i == 0)
			if rnd.IntN(3) == 0 && !strings.HasPrefix(stmts[0], "VACUUM") {
				stmts = slices.Concat([]string{"BEGIN"}, writeToItems(rnd), stmts, writeToItems(rnd), []string{[]string{"COMMIT", "COMMIT", "ROLLBACK"}[rnd.IntN(3)]})
			}
			err := w.exec(stmts)
			if done = append(done, fmt.Sprintf("%s (%v)", strings.Join(stmts, "; "), err)); err == nil {
				changes++
			}
		}
		over.Store(true)
		work.Wait()
		for _, name := range names {
			if err := w.open(name, 1000+round); err != nil {
				w.t.Errorf("round %d: %s: %v", round, name, err)
			}
		}
		if !w.settle(fmt.Sprintf("round %d", round)) || w.t.Failed() {
			w.t.Fatalf("TIDEWIRE_TEST_SEED=%d, round %d:\n%s", seed, round, strings.Join(done, "\n"))
		}
	}
}

// exec runs statements on one connection, up to the first that fails.
func (w *watched) exec(stmts []string) error {
	c, err := w.db.Conn(context.Background())
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	for _, s := range stmts {
		if _, err := c.ExecContext(context.Background(), s); err != nil {
			if stmts[0] == "BEGIN" {
				_, _ = c.ExecContext(context.Background(), "ROLLBACK")
			}
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

func writeToItems(rnd *rand.Rand) []string {
	id := rnd.IntN(40)
	switch rnd.IntN(5) {
	case 0:
		return []string{fmt.Sprintf("DELETE FROM items WHERE id = %d", id)}
	case 1:
		return []string{fmt.Sprintf("UPDATE items SET price = price + 1 WHERE id < %d", id)}
	case 2:
		return []string{fmt.Sprintf("UPDATE items SET id = id + 40, code = code + 40 WHERE id = %d", id)}
	}
	return []string{fmt.Sprintf("INSERT INTO items (id, code, price, title) VALUES (%d, %d, %d, 'title %d') ON CONFLICT DO NOTHING", id, id, rnd.IntN(60), rnd.IntN(60))}
}

func pickOf(rnd *rand.Rand, of ...string) string { return of[rnd.IntN(len(of))] }

func postgresChange(rnd *rand.Rand, _ bool) []string {
	const fill = `INSERT INTO items (id, code, price, title) SELECT i, i, i, 'new ' || i FROM generate_series(1, 12) i`
	switch rnd.IntN(13) {
	case 0, 1:
		return []string{`ALTER TABLE items ALTER price TYPE ` + pickOf(rnd, "numeric", "numeric(20,2)", "bigint", "int", "smallint") + pickOf(rnd, "", " USING price * -1", " USING price + 1")}
	case 2:
		return []string{`ALTER TABLE items ALTER title TYPE ` + pickOf(rnd, "text", "varchar(40)", "text") + pickOf(rnd, ` COLLATE "C"`, ` COLLATE "C"`, ` COLLATE "en-x-icu"`) + pickOf(rnd, "", " USING upper(title)", " USING lower(title)")}
	case 3:
		return []string{`ALTER TABLE items ADD extra int DEFAULT ` + pickOf(rnd, "5", "floor(1000 * random())")}
	case 4:
		return []string{`ALTER TABLE items DROP extra`}
	case 5:
		return []string{`ALTER TABLE items RENAME extra TO ` + pickOf(rnd, "more", "extra2")}
	case 6:
		return []string{`ALTER TABLE items REPLICA IDENTITY ` + pickOf(rnd, "FULL", "DEFAULT", "USING INDEX items_code_key")}
	case 7:
		return []string{`TRUNCATE items`, fill}
	case 8:
		return []string{`DROP TABLE items`, createItems, fill}
	case 9:
		return []string{`ALTER TABLE items RENAME TO away`, `ALTER TABLE spare RENAME TO items`, `ALTER TABLE away RENAME TO spare`}
	case 11:
		return []string{`ALTER TABLE items DROP extra`, `ALTER TABLE items ADD extra int DEFAULT ` + pickOf(rnd, "5", "7")}
	case 10:
		return []string{`ALTER TABLE items ALTER price TYPE numeric`, `ALTER TABLE items ALTER price TYPE int USING price - 1`}
	}
	return []string{pickOf(rnd, `VACUUM FULL items`, `VACUUM ANALYZE items`)}
}

const createParts = `CREATE TABLE items (id int PRIMARY KEY, code int NOT NULL, price numeric, title text COLLATE "C") PARTITION BY RANGE (id);
	CREATE TABLE part0 PARTITION OF items FOR VALUES FROM (0) TO (20);
	CREATE TABLE part1 PARTITION OF items FOR VALUES FROM (20) TO (40);
	CREATE TABLE part2 PARTITION OF items FOR VALUES FROM (40) TO (80)`

// partitionChange makes and ends partitions once before the lists are looked at: one that comes, is
// read and goes again within a heartbeat leaves no trace.
func partitionChange(rnd *rand.Rand, first bool) []string {
	n := rnd.IntN(2)
	part := fmt.Sprint("part", n)
	bounds := fmt.Sprintf(" FOR VALUES FROM (%d) TO (%d)", 20*n, 20*n+20)
	detach, attach := `ALTER TABLE items DETACH PARTITION `+part, `ALTER TABLE items ATTACH PARTITION `+part+bounds
	write := pickOf(rnd, `UPDATE `+part+` SET price = price + 1`, `DELETE FROM `+part+` WHERE code % 3 = 0`, `TRUNCATE `+part,
		fmt.Sprintf(`INSERT INTO %s (id, code, price, title) SELECT i, i, i, 'own ' || i FROM generate_series(%d, %d) i ON CONFLICT DO NOTHING`, part, 20*n+5, 20*n+10))
	kind := rnd.IntN(9)
	if !first {
		kind = 3 + rnd.IntN(6)
	}
	switch kind {
	case 0:
		return []string{detach}
	case 1:
		return []string{attach}
	case 2:
		return []string{`DROP TABLE ` + part, `CREATE TABLE ` + part + ` PARTITION OF items` + bounds}
	case 3, 4:
		return []string{write}
	case 5:
		return []string{detach, write, attach}
	case 6:
		return []string{`ALTER TABLE items ALTER price TYPE ` + pickOf(rnd, "numeric", "numeric(20,2)", "int") + pickOf(rnd, "", " USING price * -1")}
	case 7:
		return []string{`ALTER TABLE ` + pickOf(rnd, "items", part) + ` REPLICA IDENTITY ` + pickOf(rnd, "FULL", "DEFAULT")}
	}
	return []string{pickOf(rnd, `TRUNCATE items`, `ALTER TABLE items ADD extra int DEFAULT 5`, `ALTER TABLE items DROP extra`)}
}

func sqliteItems(name, price string) string {
	return `CREATE TABLE ` + name + ` (id INTEGER PRIMARY KEY, code INTEGER NOT NULL UNIQUE, price ` + price + `, title TEXT)`
}

func sqliteChange(rnd *rand.Rand, _ bool) []string {
	const fill = `INSERT INTO items (id, code, price, title) SELECT value, value, value, 'new ' || value FROM json_each('[1,2,3,4,5,6,7,8]')`
	price := pickOf(rnd, "INTEGER", "NUMERIC", "INT NOT NULL")
	switch rnd.IntN(9) {
	case 0:
		return []string{`ALTER TABLE items ADD extra INTEGER DEFAULT 5`}
	case 1:
		return []string{`ALTER TABLE items DROP extra`}
	case 2:
		return []string{`ALTER TABLE items RENAME extra TO ` + pickOf(rnd, "more", "extra2")}
	case 3:
		return []string{`DELETE FROM items`, fill}
	case 4:
		return []string{`DROP TABLE items`, sqliteItems("items", price), fill}
	case 5, 6: // as the manual says
		return []string{sqliteItems("anew", price), `INSERT INTO anew SELECT id, code, price * -1, upper(title) FROM items`, `DROP TABLE items`, `ALTER TABLE anew RENAME TO items`}
	case 7:
		return []string{`ALTER TABLE items RENAME TO away`, sqliteItems("items", price), `INSERT INTO items SELECT id, code, price, title FROM away`, `DROP TABLE away`}
	}
	return []string{`VACUUM`}
}
