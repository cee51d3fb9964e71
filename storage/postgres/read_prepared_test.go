package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/testenv"
)

const notesSchema = `CREATE TYPE mood AS ENUM ('calm', 'busy');
	CREATE TABLE notes (id int PRIMARY KEY, title varchar(20), mood mood);
	CREATE TABLE members (note int PRIMARY KEY, person int, name text);
	INSERT INTO notes VALUES (1, 'one', 'calm');
	INSERT INTO members VALUES (1, 7, 'ann')`

const titleByID = "SELECT title FROM notes WHERE id = $1"

// customPlans is how often PostgreSQL plans a prepared statement for its arguments before it
// considers a generic plan.
const customPlans = 5

// openNotes returns a database whose calls use one connection.
func openNotes(t *testing.T, url string) *Database {
	t.Helper()
	d := inspect(t, url)
	firstValue(t, d, notesSchema)
	return d
}

// readTexts returns the values of a statement with one column.
func readTexts(ctx context.Context, d *Database, sql string, args ...any) (string, error) {
	statement := selectTexts(1, sql).Select
	statement.Args = args
	var rows []row.Row
	err := d.Read(ctx, func(s feed.Snapshot) (err error) {
		rows, err = s.Select(ctx, statement)
		return err
	})
	var values []string
	for _, r := range rows {
		values = append(values, r[0].Text())
	}
	return strings.Join(values, ","), err
}

func wantRead(t *testing.T, d *Database, want, sql string, args ...any) {
	t.Helper()
	if got, err := readTexts(lanes.Repeatable(t.Context()), d, sql, args...); got != want || err != nil {
		t.Fatalf("%s = %q, %v; want %q", sql, got, err, want)
	}
}

// wantPlans checks how often a statement was planned. Empty means that it is not prepared.
func wantPlans(t *testing.T, d *Database, sql, want string) {
	t.Helper()
	got := firstValue(t, d, `SELECT format('%s custom, %s generic', custom_plans, generic_plans)
		FROM pg_prepared_statements WHERE statement = `+escaped(sql))
	if got != want {
		t.Errorf("the plans of %s are %q, want %q", sql, got, want)
	}
}

func TestRepeatedReadKeepsItsPlanExceptBehindAPooler(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		testenv.Postgres(t): "5 custom, 15 generic",
		testenv.PgBouncer(t, testenv.Postgres(t), "transaction"): "",
	} {
		d := openNotes(t, url)
		for range 20 {
			wantRead(t, d, "one", titleByID, "1")
		}
		wantPlans(t, d, titleByID, want)
	}
}

// The node has not noticed these migrations yet.
func TestPreparedReadSurvivesAMigration(t *testing.T) {
	t.Parallel()
	const byPerson = "SELECT title FROM notes WHERE id IN (SELECT note FROM members WHERE person = $1)"
	for _, c := range []struct{ name, sql, before, migration, after, want string }{
		{"an added column", titleByID, "1", "ALTER TABLE notes ADD body text", "1", "one"},
		{"another result type", titleByID, "1", "ALTER TABLE notes ALTER title TYPE text", "1", "one"},
		{"a wider key", titleByID, "1", "ALTER TABLE notes ALTER id TYPE bigint USING id + 5000000000", "5000000001", "one"},
		{"another type in an inner table", byPerson, "7", "ALTER TABLE members ALTER person TYPE text USING name", "ann", "one"},
		{"a replaced enum", "SELECT title FROM notes WHERE mood = $1::mood", "calm", `CREATE TYPE next AS ENUM ('calm');
			ALTER TABLE notes ALTER mood TYPE next USING mood::text::next; DROP TYPE mood; ALTER TYPE next RENAME TO mood`, "calm", "one"},
		{"another search path", titleByID, "1", `CREATE SCHEMA other; SET search_path = other;
			CREATE TABLE notes AS SELECT 1 AS id, 'other' AS title`, "1", "other"},
		{"DEALLOCATE", titleByID, "1", "DEALLOCATE ALL", "1", "one"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			d := openNotes(t, testenv.Postgres(t))
			for range customPlans + 1 {
				wantRead(t, d, "one", c.sql, c.before)
			}
			firstValue(t, d, c.migration)
			for range 2 {
				wantRead(t, d, c.want, c.sql, c.after)
			}
			if count := firstValue(t, d, "SELECT count(*) FROM pg_prepared_statements"); count != "1" {
				t.Errorf("%s statements are prepared, want 1", count)
			}
		})
	}
}

func TestOutdatedStatementIsASetbackForACallerThatRepeats(t *testing.T) {
	t.Parallel()
	d := openNotes(t, testenv.Postgres(t))
	wantRead(t, d, "one", titleByID, "1")
	firstValue(t, d, "ALTER TABLE notes ALTER title TYPE text")
	work := lanes.Work{Repeat: lanes.ByCaller}
	_, err := readTexts(lanes.With(t.Context(), work), d, titleByID, "1")
	setback, ok := errors.AsType[*lanes.Setback](err)
	if !ok {
		t.Fatalf("Read = %v, want a setback", err)
	}
	work.Setback = *setback
	if got, err := readTexts(lanes.With(t.Context(), work), d, titleByID, "1"); got != "one" || err != nil {
		t.Errorf("the second attempt = %q, %v; want one", got, err)
	}
}

// A parameter that has stayed text would still be compared, but with regard to case.
func TestNoticedMigrationEmptiesTheCache(t *testing.T) {
	t.Parallel()
	const byName = "SELECT title FROM notes WHERE id IN (SELECT note FROM members WHERE name = $1)"
	d := openNotes(t, testenv.Postgres(t))
	wantColumns(t, d, "members", 3)
	wantRead(t, d, "", byName, "ANN")
	firstValue(t, d, "CREATE EXTENSION citext; ALTER TABLE members ALTER name TYPE citext")
	wantColumns(t, d, "members", 3)
	wantRead(t, d, "one", byName, "ANN")
}

func TestReadsThatAreNotPrepared(t *testing.T) {
	t.Parallel()
	d := openNotes(t, testenv.Postgres(t))
	if _, err := readTexts(t.Context(), d, titleByID, "1"); err != nil { // This work cannot be repeated.
		t.Fatal(err)
	}
	if _, err := readTexts(lanes.With(t.Context(), lanes.Work{Repeat: lanes.InPlace, Unprepared: true}), d, titleByID, "1"); err != nil {
		t.Fatal(err)
	}
	wantPlans(t, d, titleByID, "")
	for sql, want := range map[string]string{
		"SELECT title FROM notes WHERE 'Today'::date < 'infinity'": "",
		"SELECT title FROM notes WHERE now() < 'infinity'":         "0 custom, 1 generic",
	} {
		wantRead(t, d, "one", sql)
		wantPlans(t, d, sql, want)
	}
}

func TestFailedReadLeavesOtherStatementsPrepared(t *testing.T) {
	t.Parallel()
	const byMood = "SELECT title FROM notes WHERE mood = $1"
	const cancelling = "SELECT pg_cancel_backend(pg_backend_pid())::text || pg_sleep(60)"
	d := openNotes(t, testenv.Postgres(t))
	ctx := lanes.With(t.Context(), lanes.Work{Repeat: lanes.ByCaller})
	wantRead(t, d, "one", titleByID, "1")
	wantRead(t, d, "one", byMood, "calm")
	if _, err := readTexts(lanes.Repeatable(ctx), d, byMood, "angry"); !isBadParameter(err) {
		t.Errorf("a read with an invalid value = %v, want a bad parameter", err)
	}
	for _, sql := range []string{"SELECT missing FROM notes", cancelling} {
		if _, err := readTexts(ctx, d, sql); err == nil {
			t.Errorf("%s has succeeded", sql)
		}
	}
	wantRead(t, d, "one", titleByID, "1")
	wantPlans(t, d, titleByID, "2 custom, 0 generic")
	wantPlans(t, d, cancelling, "")
}

func TestPreparedReadKeepsTheLimitOfARow(t *testing.T) {
	t.Parallel()
	d := openNotes(t, testenv.Postgres(t))
	ctx := lanes.Repeatable(t.Context())
	read := func(size int) error {
		statement := selectTexts(1, "SELECT repeat('x', $1)").Select
		statement.Args = []any{strconv.Itoa(size)}
		budget := rowstream.Budget{Bytes: 1000}
		return d.Read(ctx, func(s feed.Snapshot) error {
			return rowstream.Select(ctx, s, statement, budget.Collect(new([]row.Row)))
		})
	}
	if err := read(1); err != nil {
		t.Fatal(err)
	}
	if err := read(2 * messageSlack); !errors.Is(err, rowstream.ErrRowTooLarge) {
		t.Errorf("a large row = %v, want ErrRowTooLarge", err)
	}
	if err := read(1); err != nil {
		t.Errorf("the next read = %v", err)
	}
}

func TestVaryingStatementsDisplaceNoFrequentOne(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ statements, bytes int }{
		"many":  {maxPrepared + 20, 0},
		"large": {20, maxPreparedBytes / 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := openNotes(t, testenv.Postgres(t))
			for i := range c.statements {
				wantRead(t, d, "one", titleByID, "1")
				wantRead(t, d, strconv.Itoa(i), fmt.Sprintf("SELECT /* %s */ %d", strings.Repeat("x", c.bytes), i))
			}
			wantRead(t, d, "one", titleByID, "1")
			wantPlans(t, d, titleByID, fmt.Sprintf("5 custom, %d generic", c.statements+1-customPlans))
			bounded := fmt.Sprintf("SELECT count(*) <= %d AND sum(length(statement)) <= %d FROM pg_prepared_statements", maxPrepared, maxPreparedBytes)
			if firstValue(t, d, bounded) != "t" {
				t.Errorf("%s is false", bounded)
			}
		})
	}
}
