package mysql_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/testenv/mutationtest"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/mysql"
	"github.com/tidewire/tidewire/wire"
)

const listTables = "CREATE TABLE list (id int AUTO_INCREMENT PRIMARY KEY, entry varchar(20)); CREATE TABLE one (id int PRIMARY KEY, n int)"

func storeOf(t *testing.T, db *mysql.Database) mutation.Store {
	t.Helper()
	store, err := db.Writes(t.Context())
	must(t, err)
	return store
}

func execute(ctx context.Context, tx mutation.Tx, sql string, args ...any) error {
	_, err := tx.(write.Tx).Run(ctx, sql, args)
	return err
}

// addEntry adds a text to the list under a key, and answers with the text.
func addEntry(ctx context.Context, store mutation.Store, key, text string) (mutation.Answer, error) {
	add := mutation.Mutation{Store: store, Run: func(ctx context.Context, tx mutation.Tx, _ *mutation.Call) (any, []mutation.Record, error) {
		return text, nil, execute(ctx, tx, "INSERT INTO list (entry) VALUES ($1)", text)
	}}
	return add.Do(ctx, &mutation.Call{Name: "add", Key: key}, time.Hour)
}

func TestMutations(t *testing.T) {
	t.Parallel()
	mutationtest.Run(t, func(t *testing.T) mutationtest.Driver {
		db, first := newSchema(t, listTables)
		another := func(t *testing.T) mutation.Store { return storeOf(t, openAdapter(t, mysql.Options{URL: db.Source})) }
		return mutationtest.Driver{
			Stores: []mutation.Store{storeOf(t, first), another(t)},
			Add: func(ctx context.Context, tx mutation.Tx, text string) error {
				return execute(ctx, tx, "INSERT INTO list (entry) VALUES ($1)", text)
			},
			List: func(*testing.T) []string { return db.Column("SELECT entry FROM list ORDER BY id") },
			Unique: func(ctx context.Context, tx mutation.Tx) error {
				return execute(ctx, tx, "INSERT INTO one VALUES (1, 0)")
			},
			Reopen: func(t *testing.T) []mutation.Store { return []mutation.Store{another(t), another(t)} },
		}
	})
}

// The first sender of each key fails, after which those who have waited for it deadlock.
func TestConcurrentSendersOfAKeyGetOneAnswer(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, listTables)
	store := storeOf(t, adapter)
	const keys = 30
	for key := range keys {
		var senders sync.WaitGroup
		senders.Go(func() {
			_ = store.Write(t.Context(), func(tx mutation.Tx) error {
				_, err := tx.Claim(t.Context(), "", fmt.Sprint(key), nil)
				return errors.Join(err, errors.New("failed"))
			})
		})
		var answers [4]string
		for i := range answers {
			senders.Go(func() {
				answer, err := addEntry(t.Context(), store, fmt.Sprint(key), fmt.Sprint("sender ", i))
				answers[i] = fmt.Sprint(string(answer.Result), err)
			})
		}
		senders.Wait()
		if a := answers[0]; answers != [4]string{a, a, a, a} || !strings.HasSuffix(a, "<nil>") {
			t.Errorf("the answers are %q", answers)
		}
	}
	if got := len(db.Column("SELECT entry FROM list")); got != keys {
		t.Errorf("%d keys have made %d rows", keys, got)
	}
}

func TestNothingIsWrittenAfterADeadlock(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, listTables+"; INSERT INTO one VALUES (1, 0), (2, 0)")
	ctx, store := t.Context(), storeOf(t, adapter)
	var locked, writers sync.WaitGroup
	locked.Add(2)
	var results [2]error
	for i := range results {
		writers.Go(func() {
			results[i] = store.Write(ctx, func(tx mutation.Tx) error {
				_ = execute(ctx, tx, "UPDATE one SET n = n + 1 WHERE id = $1", 1+i)
				locked.Done()
				locked.Wait()
				_ = execute(ctx, tx, "UPDATE one SET n = n + 1 WHERE id = $1", 2-i)
				return execute(ctx, tx, "INSERT INTO list (entry) VALUES ('after')")
			})
		})
	}
	writers.Wait()
	got := db.Column("SELECT n FROM one UNION ALL SELECT count(*) FROM list")
	if !errors.Is(errors.Join(results[:]...), mutation.ErrAgain) || strings.Join(got, " ") != "1 1 1" {
		t.Errorf("the writes give %v and leave %v, want one that is repeated and one effect", results, got)
	}
}

func isUnavailable(err error) bool {
	marked, ok := errors.AsType[*wire.Error](err)
	return ok && marked.Code == wire.CodeDatabaseUnavailable
}

func TestALostConnectionOrALockTimeoutIsAnOutage(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, listTables+"; INSERT INTO one VALUES (1, 0)")
	db.Begin("UPDATE one SET n = 1")
	for _, failing := range []string{"SELECT * FROM one FOR UPDATE NOWAIT", "KILL CONNECTION_ID()"} {
		err := storeOf(t, adapter).Write(t.Context(), func(tx mutation.Tx) error {
			must(t, execute(t.Context(), tx, "INSERT INTO list (entry) VALUES ('lost')"))
			return execute(t.Context(), tx, failing)
		})
		if !isUnavailable(err) {
			t.Errorf("%s gives %v, want an outage", failing, err)
		}
	}
	_, err := addEntry(t.Context(), storeOf(t, adapter), "key", "kept")
	if got := db.Column("SELECT entry FROM list"); err != nil || len(got) != 1 {
		t.Errorf("the next write gives %v and leaves %v", err, got)
	}
}

func TestALockEndsWithItsTransaction(t *testing.T) {
	t.Parallel()
	db, adapter := newSchema(t, listTables)
	other := openAdapter(t, mysql.Options{URL: db.Source})
	for i, outcome := range []error{nil, errors.New("failed"), nil} {
		err := storeOf(t, []*mysql.Database{adapter, other}[i%2]).Write(t.Context(), func(tx mutation.Tx) error {
			must(t, tx.(sqltx.Locker).Lock(t.Context(), 7))
			return outcome
		})
		if !errors.Is(err, outcome) {
			t.Errorf("Write = %v, want %v", err, outcome)
		}
	}
}

func TestALaxServerTruncatesNothing(t *testing.T) {
	t.Parallel()
	server, db := ownServer(t, "--sql-mode=")
	run(t, db, listTables)
	adapter := openAdapter(t, mysql.Options{URL: "mysql://root@" + server.Addr + "/shop"})
	_, err := addEntry(t.Context(), storeOf(t, adapter), "key", strings.Repeat("x", 21))
	if refusal, ok := errors.AsType[*mutation.Refusal](err); !ok || refusal.Reason != mutation.Value {
		t.Errorf("a text that is too long gives %v", err)
	}
}

// asNewUser returns a function that opens the database as a user who may only read the list.
func asNewUser(t *testing.T, db *app.Database) func() *mysql.Database {
	user := fmt.Sprint("u", rand.Uint32())
	account := user + "@'127.0.0.1'"
	run(t, db.SQL, "CREATE USER "+account+"; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+account+"; GRANT SELECT ON list TO "+account)
	t.Cleanup(func() { run(t, db.SQL, "DROP USER "+account) })
	address, err := url.Parse(db.Source)
	must(t, err)
	address.User = url.User(user)
	return func() *mysql.Database { return openAdapter(t, mysql.Options{URL: address.String()}) }
}

func TestTheReportedGrantsLetAUserWithoutCreateWrite(t *testing.T) {
	t.Parallel()
	db, _ := newSchema(t, listTables)
	open := asNewUser(t, db)
	limited := open()
	_, err := addEntry(t.Context(), storeOf(t, limited), "key", "a")
	if !isUnavailable(err) || !strings.Contains(errors.Unwrap(err).Error(), "GRANT SELECT, INSERT, UPDATE, DELETE ON") {
		t.Errorf("without a table of keys, a write gives %v", err)
	}
	rights := map[row.Name][]string{public("list"): {"INSERT", "UPDATE", "USAGE"}}
	findings := limited.CheckWrites(t.Context(), rights)
	if len(findings) != 2 || !strings.Contains(findings[1].Fix, "GRANT INSERT, UPDATE ON") {
		t.Fatalf("CheckWrites = %v, want the keys and the list", findings)
	}
	events, err := outbox.Of(limited).Locate(t.Context())
	must(t, err)
	for _, fix := range []string{findings[0].Fix, findings[1].Fix, events.Fix} {
		run(t, db.SQL, strings.TrimPrefix(fix, "run: "))
	}

	granted := open()
	if findings := granted.CheckWrites(t.Context(), rights); findings != nil {
		t.Errorf("after the fixes, CheckWrites = %v", findings)
	}
	if events, err := outbox.Of(granted).Locate(t.Context()); events != (outbox.Place{Table: "_tidewire_events"}) {
		t.Errorf("after the fix, Locate = %+v, %v", events, err)
	}
	_, err = addEntry(t.Context(), storeOf(t, granted), "key", "a")
	must(t, err)
}

func TestAnInspectionCreatesNoTable(t *testing.T) {
	t.Parallel()
	db, _ := newSchema(t, listTables)
	inspected := openAdapter(t, mysql.Options{URL: db.Source, Inspect: true})
	if findings := inspected.CheckWrites(t.Context(), nil); findings != nil {
		t.Errorf("CheckWrites = %v", findings)
	}
	_, err := addEntry(t.Context(), storeOf(t, inspected), "key", "a")
	if tables := db.Column("SHOW TABLES"); err == nil || outbox.Of(inspected).Create(t.Context()) == nil || len(tables) != 2 {
		t.Errorf("a write gives %v, and leaves the tables %v", err, tables)
	}
}
