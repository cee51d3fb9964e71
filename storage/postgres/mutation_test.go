package postgres_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	neturl "net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/mutationtest"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

func openPool(t testing.TB, url string) *pgxpool.Pool {
	t.Helper()
	pool, err := pgxpool.New(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

// Shows L01 and L02.
func TestMutations(t *testing.T) {
	t.Parallel()
	mutationtest.Run(t, func(t *testing.T) mutationtest.Driver {
		url := testenv.Postgres(t)
		sql := connect(t, url)
		exec(t, sql, `CREATE TABLE list (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, text text); CREATE TABLE one (id int PRIMARY KEY)`)
		open := func(t *testing.T) []mutation.Store {
			t.Helper()
			return []mutation.Store{postgres.Writes(openPool(t, url)), postgres.Writes(openPool(t, url))}
		}
		return mutationtest.Driver{
			Stores: open(t),
			Add: func(ctx context.Context, tx mutation.Tx, text string) error {
				_, err := tx.(pgx.Tx).Exec(ctx, `INSERT INTO list (text) VALUES ($1)`, text)
				return err
			},
			List: func(t *testing.T) (out []string) {
				t.Helper()
				rows, err := sql.Query(t.Context(), `SELECT text FROM list ORDER BY id`)
				if err == nil {
					out, err = pgx.CollectRows(rows, pgx.RowTo[string])
				}
				if err != nil {
					t.Fatal(err)
				}
				return out
			},
			Unique: func(ctx context.Context, tx mutation.Tx) error {
				_, err := tx.(pgx.Tx).Exec(ctx, `INSERT INTO one VALUES (1)`)
				return err
			},
			Reopen: open,
		}
	})
}

type adding struct{ Text string }

func addTo(pool *pgxpool.Pool) mutation.Mutation {
	return postgres.Mutate(pool, func(ctx context.Context, tx pgx.Tx, _ *mutation.Call, in adding) (any, error) {
		_, err := tx.Exec(ctx, `INSERT INTO list VALUES ($1)`, in.Text)
		return in.Text, err
	})
}

func writeOf(key int) *mutation.Call {
	return &mutation.Call{Name: "add", Key: fmt.Sprint(key), Actor: mutation.Actor{ID: "ann"}, Input: fmt.Appendf(nil, `{"Text":"%d"}`, key)}
}

// A constraint that is checked at the commit refuses the write like any other.
func TestAWriteIsRefusedAtItsCommit(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	exec(t, connect(t, url), `CREATE TABLE list (text text UNIQUE DEFERRABLE INITIALLY DEFERRED)`)
	m := addTo(openPool(t, url))
	if _, err := m.Do(t.Context(), writeOf(1), time.Hour); err != nil {
		t.Fatal(err)
	}
	again := writeOf(1)
	again.Key = "another"
	for range 2 {
		_, err := m.Do(t.Context(), again, time.Hour)
		refusal, ok := errors.AsType[*mutation.Refusal](err)
		if !ok || refusal.Code != wire.CodeMutationRefused || refusal.Reason != mutation.Unique {
			t.Fatalf("the write ended with %v", err)
		}
	}
}

// Connections are killed all the time, wherever the writes are, while each write is sent until it
// has an answer.
//
// Shows L01.
func TestWritesRunOnceWhenConnectionsAreCut(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	sql := connect(t, url)
	exec(t, sql, `CREATE TABLE list (text text)`)
	pool := openPool(t, url)
	m := addTo(pool)

	ctx, stop := context.WithCancel(t.Context())
	var killer sync.WaitGroup
	killed := 0
	killer.Go(func() {
		for ctx.Err() == nil {
			var n int
			err := sql.QueryRow(t.Context(), `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
				WHERE datname = current_database() AND pid <> pg_backend_pid() AND random() < 0.02`).Scan(&n)
			if err != nil {
				t.Error(err)
			}
			killed += n
		}
	})
	const writes, writers = 400, 4
	var all sync.WaitGroup
	cuts := make([]int, writers)
	for w := range writers {
		all.Go(func() {
			for key := w; key < writes; key += writers {
				for {
					a, err := m.Do(t.Context(), writeOf(key), time.Hour)
					if err == nil {
						if string(a.Result) != fmt.Sprintf(`"%d"`, key) {
							t.Errorf("write %d was answered %s", key, a.Result)
						}
						break
					}
					if _, refused := errors.AsType[*mutation.Refusal](err); refused {
						t.Errorf("write %d: %v", key, err)
						break
					}
					cuts[w]++
				}
			}
		})
	}
	all.Wait()
	stop()
	killer.Wait()
	var effects, distinct int
	if err := sql.QueryRow(t.Context(), `SELECT count(*), count(DISTINCT text) FROM list`).Scan(&effects, &distinct); err != nil {
		t.Fatal(err)
	}
	if effects != writes || distinct != writes {
		t.Errorf("%d writes had %d effects, %d of them distinct", writes, effects, distinct)
	}
	t.Logf("%d connections killed, writes cut: %v", killed, cuts)
	if killed == 0 {
		t.Error("no connection was killed")
	}
}

// A deadlock is the database's wish to run a write again, not a failure.
//
// Shows L12.
func TestADeadlockIsRunAgain(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	exec(t, connect(t, url), `CREATE TABLE pair (id int PRIMARY KEY, n int); INSERT INTO pair VALUES (1, 0), (2, 0)`)
	pool := openPool(t, url)
	var met sync.WaitGroup // both have their first row before one takes its second
	met.Add(2)
	type order struct{ First, Second int }
	runs := make(chan int, 100)
	mails := make(chan int, 100)
	m := postgres.Mutate(pool, func(ctx context.Context, tx pgx.Tx, c *mutation.Call, in order) (any, error) {
		c.After(func() { mails <- in.First })
		const add = `UPDATE pair SET n = n + 1 WHERE id = $1`
		if _, err := tx.Exec(ctx, add, in.First); err != nil {
			return nil, err
		}
		if len(runs) < 2 {
			runs <- in.First
			met.Done()
			met.Wait()
		}
		_, err := tx.Exec(ctx, add, in.Second)
		return nil, err
	})
	var both sync.WaitGroup
	for i, input := range []string{`{"First":1,"Second":2}`, `{"First":2,"Second":1}`} {
		both.Go(func() {
			if _, err := m.Do(t.Context(), &mutation.Call{Name: "pair", Key: fmt.Sprint(i), Input: []byte(input)}, time.Hour); err != nil {
				t.Error(err)
			}
		})
	}
	both.Wait()
	var n int
	if err := pool.QueryRow(t.Context(), `SELECT sum(n) FROM pair`).Scan(&n); err != nil || n != 4 {
		t.Errorf("the sum is %d, want 4: %v", n, err)
	}
	if len(mails) != 2 {
		t.Errorf("%d mails of 2 writes", len(mails))
	}
}

// Many writes to one row get in each other's way, and all are done.
//
// Shows L12.
func TestWritesToOneRowAreAllDone(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	sql := connect(t, url)
	exec(t, sql, `CREATE TABLE counter (n int); INSERT INTO counter VALUES (0); ALTER DATABASE `+pgx.Identifier{sql.Config().Database}.Sanitize()+` SET default_transaction_isolation = 'serializable'`)
	pool := openPool(t, url)
	m := postgres.Mutate(pool, func(ctx context.Context, tx pgx.Tx, _ *mutation.Call, _ struct{}) (any, error) {
		_, err := tx.Exec(ctx, `UPDATE counter SET n = n + 1`)
		return nil, err
	})
	var all sync.WaitGroup
	for w := range 4 {
		all.Go(func() {
			for i := range 25 {
				for {
					_, err := m.Do(t.Context(), &mutation.Call{Name: "count", Key: fmt.Sprint(w, "/", i)}, time.Hour)
					if err == nil {
						break
					}
					if e := wire.AsError(err); e.Code != wire.CodeDatabaseUnavailable || e.Retry == 0 {
						t.Errorf("%v", err)
						return
					}
				}
			}
		})
	}
	all.Wait()
	var n int
	if err := pool.QueryRow(t.Context(), `SELECT n FROM counter`).Scan(&n); err != nil || n != 100 {
		t.Errorf("counted to %d: %v", n, err)
	}
}

func TestARoleThatMayNotMakeTheTableIsToldWhatToDo(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	sql := connect(t, url)
	role := fmt.Sprintf("writer_%d", time.Now().UnixNano())
	exec(t, sql, `REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE ROLE `+role+` LOGIN`)
	t.Cleanup(func() {
		_, _ = sql.Exec(context.Background(), `DROP OWNED BY `+role)
		_, _ = sql.Exec(context.Background(), `DROP ROLE `+role)
	})
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	config.ConnConfig.User = role
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	_, err = addTo(pool).Do(t.Context(), writeOf(1), time.Hour)
	if err == nil || !strings.Contains(err.Error(), "GRANT USAGE, CREATE ON SCHEMA tidewire_meta TO") {
		t.Errorf("it says %v", err)
	}
}

// An application may refuse a write in a trigger, with words for its users.
func TestWhatATriggerSaysIsTold(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	exec(t, connect(t, url), `CREATE TABLE list (text text); CREATE FUNCTION full_list() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		CASE NEW.text WHEN '1' THEN RAISE 'the list is full'; WHEN '2' THEN RAISE 'the list is full' USING ERRCODE = 'AP001';
			ELSE RAISE 'the list is full' USING ERRCODE = 'check_violation'; END CASE; END $$;
		CREATE TRIGGER full_list BEFORE INSERT ON list FOR EACH ROW EXECUTE FUNCTION full_list()`)
	pool := openPool(t, url)
	for key := 1; key <= 3; key++ {
		_, err := addTo(pool).Do(t.Context(), writeOf(key), time.Hour)
		if r, _ := errors.AsType[*mutation.Refusal](err); r == nil || r.Reason != mutation.Raised || r.Message != "the list is full" {
			t.Errorf("%d: %v", key, err)
		}
	}
}

func TestATextThatIsTooLongForAnIndexIsRefused(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	exec(t, connect(t, url), `CREATE TABLE list (text text UNIQUE)`)
	var text []byte
	for i := range 400 {
		sum := sha256.Sum256([]byte{byte(i), byte(i >> 8)})
		text = hex.AppendEncode(text, sum[:])
	}
	call := writeOf(1)
	call.Input = fmt.Appendf(nil, `{"Text":%q}`, text)
	_, err := addTo(openPool(t, url)).Do(t.Context(), call, time.Hour)
	if r, _ := errors.AsType[*mutation.Refusal](err); r == nil || r.Reason != mutation.Value {
		t.Errorf("%v", err)
	}
}

// A write that is always too slow must not hold up all later ones, as a database does that is away.
func TestAWriteThatIsTooSlowIsNoReasonToWait(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	exec(t, connect(t, url), `CREATE TABLE list (text text)`)
	m := postgres.Mutate(openPool(t, url), func(ctx context.Context, tx pgx.Tx, _ *mutation.Call, _ adding) (any, error) {
		_, err := tx.Exec(ctx, `SET LOCAL statement_timeout = '10ms'`)
		if err == nil {
			_, err = tx.Exec(ctx, `SELECT pg_sleep(60)`)
		}
		return nil, err
	})
	if _, err := m.Do(t.Context(), writeOf(1), time.Hour); wire.AsError(err).Code != wire.CodeInternal {
		t.Errorf("%v", err)
	}
}

func TestAPolicyForRowsRefusesAWrite(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	sql := connect(t, url)
	role := fmt.Sprintf("reader_%d", time.Now().UnixNano())
	exec(t, sql, `CREATE TABLE list (text text); ALTER TABLE list ENABLE ROW LEVEL SECURITY; CREATE POLICY short ON list USING (length(text) < 2);
		CREATE ROLE `+role+`; GRANT INSERT ON list TO `+role)
	t.Cleanup(func() { exec(t, sql, `DROP OWNED BY `+role+`; DROP ROLE `+role) })
	m := postgres.Mutate(openPool(t, url), func(ctx context.Context, tx pgx.Tx, _ *mutation.Call, in adding) (any, error) {
		_, err := tx.Exec(ctx, `SET LOCAL ROLE `+role)
		if err == nil {
			_, err = tx.Exec(ctx, `INSERT INTO list VALUES ($1)`, in.Text)
		}
		if err == nil {
			_, err = tx.Exec(ctx, `RESET ROLE`) // the key is kept by another one
		}
		return nil, err
	})
	if _, err := m.Do(t.Context(), writeOf(1), time.Hour); err != nil {
		t.Error(err)
	}
	_, err := m.Do(t.Context(), writeOf(10), time.Hour)
	if r, _ := errors.AsType[*mutation.Refusal](err); r == nil || r.Code != wire.CodeWriteForbidden {
		t.Errorf("%v", err)
	}
}

func TestTheCheckSaysWhatMutationsLack(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	sql := connect(t, url)
	db := open(t, options(t, url))
	exec(t, sql, `CREATE TABLE "Cards" (id serial PRIMARY KEY)`)
	rights := map[row.Name][]string{{Schema: "public", Table: "Cards"}: {"INSERT", "UPDATE", "DELETE"}}
	if found := db.CheckWrites(t.Context(), rights); len(found) != 0 {
		t.Errorf("a role that may do all: %v", found)
	}
	role := fmt.Sprintf("checker_%d", time.Now().UnixNano())
	exec(t, sql, `REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE ROLE `+role+` LOGIN`)
	t.Cleanup(func() {
		_, _ = sql.Exec(context.Background(), `DROP OWNED BY `+role)
		_, _ = sql.Exec(context.Background(), `DROP ROLE `+role)
	})
	address, err := neturl.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	address.User = neturl.User(role)
	as := open(t, options(t, address.String()))
	exec(t, sql, `GRANT UPDATE (id) ON "Cards" TO `+role)
	if found := as.CheckWrites(t.Context(), rights); len(found) != 3 || !strings.Contains(found[1].Cause, `may not INSERT, DELETE in "public"."Cards"`) || !found[1].Fatal || found[2].Fatal {
		t.Errorf("without the rights on a table: %v", found)
	} else {
		exec(t, sql, found[1].Fix+"; "+found[2].Fix)
		exec(t, sql, `SET ROLE `+role+`; INSERT INTO "Cards" DEFAULT VALUES; RESET ROLE`)
	}
	for _, want := range []string{"may not create", "may not use", ""} {
		found := as.CheckWrites(t.Context(), rights)
		if want == "" {
			if len(found) != 0 {
				t.Errorf("after the fixes: %v", found)
			}
			return
		}
		if len(found) != 1 || found[0].Code != postgres.CodeMutations || !found[0].Fatal || !strings.Contains(found[0].Cause, want) {
			t.Fatalf("%v, want %s", found, want)
		}
		if want == "may not create" { // another role creates the table
			exec(t, sql, found[0].Fix+"; CREATE TABLE tidewire_meta.tidewire_mutations ()")
			continue
		}
		exec(t, sql, found[0].Fix)
	}
}

func TestADatabaseThatIsAwayIsNoRefusal(t *testing.T) {
	t.Parallel()
	pool := openPool(t, "postgres://postgres@127.0.0.1:1/none?connect_timeout=2")
	_, err := addTo(pool).Do(t.Context(), writeOf(1), time.Hour)
	if e := wire.AsError(err); e.Code != wire.CodeDatabaseUnavailable || e.Retry == 0 {
		t.Errorf("%v", err)
	}
}
