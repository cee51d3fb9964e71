package postgres

import (
	"fmt"
	"log/slog"
	"strconv"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/testenv"
)

// inspect opens a database without a feed, so calls that follow each other use one connection.
func inspect(t testing.TB, url string) *Database {
	t.Helper()
	d, err := Open(t.Context(), Options{URL: url, Inspect: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	return d
}

// firstValue runs a script, and returns the first value of its last result.
func firstValue(t testing.TB, d *Database, sql string) string {
	t.Helper()
	rows, err := d.script(t.Context(), sql)
	if err != nil {
		t.Fatal(err)
	}
	if len(rows) == 0 {
		return ""
	}
	return rows[0][0]
}

func wantColumns(t testing.TB, d *Database, table string, want int) {
	t.Helper()
	got, err := d.Table(t.Context(), row.Name{Schema: "public", Table: table})
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Columns) != want {
		t.Errorf("%s has %d columns, want %d", table, len(got.Columns), want)
	}
}

func TestOnePlanDescribesEveryTableAndSeesMigrations(t *testing.T) {
	t.Parallel()
	d := inspect(t, testenv.Postgres(t))
	firstValue(t, d, "CREATE TABLE a (id int PRIMARY KEY)")
	wantColumns(t, d, "a", 1)
	firstValue(t, d, "ALTER TABLE a ADD title text; CREATE TABLE b (id int PRIMARY KEY, x int, y int)")
	wantColumns(t, d, "a", 2)
	wantColumns(t, d, "b", 3)

	plans := firstValue(t, d, `SELECT format('%s generic, %s custom', generic_plans, custom_plans)
		FROM pg_prepared_statements WHERE statement LIKE '%uniqueIndex%'`)
	if want := "3 generic, 0 custom"; plans != want {
		t.Errorf("plans = %q, want %q", plans, want)
	}
	if mode := firstValue(t, d, "SHOW plan_cache_mode"); mode != "auto" {
		t.Errorf("the next read of this connection has plan_cache_mode = %s, want auto", mode)
	}
}

func TestCatalogIsNotPreparedBehindAPooler(t *testing.T) {
	t.Parallel()
	d := inspect(t, testenv.PgBouncer(t, testenv.Postgres(t), "transaction"))
	firstValue(t, d, "CREATE TABLE a (id int PRIMARY KEY)")
	wantColumns(t, d, "a", 1)
	if count := firstValue(t, d, "SELECT count(*) FROM pg_prepared_statements"); count != "0" {
		t.Errorf("the pooler's session has %s prepared statements, want none", count)
	}
}

func TestCatalogIsReadAfterItsStatementsWereLost(t *testing.T) {
	t.Parallel()
	d := inspect(t, testenv.Postgres(t))
	const count = "SELECT count(*) FROM public.a"
	if _, err := d.query(t.Context(), count); err == nil {
		t.Fatal("a missing table was read")
	}
	for _, sql := range []string{"CREATE TABLE a ()", "DEALLOCATE ALL"} {
		firstValue(t, d, sql)
		if _, err := d.query(t.Context(), count); err != nil {
			t.Errorf("after %s: %v", sql, err)
		}
	}
}

func TestPreparedCatalogStatementsAreBounded(t *testing.T) {
	t.Parallel()
	d := inspect(t, testenv.Postgres(t))
	for i := range maxPrepared + 10 {
		if _, err := d.query(t.Context(), fmt.Sprint("SELECT ", i)); err != nil {
			t.Fatal(err)
		}
	}
	count, err := strconv.Atoi(firstValue(t, d, "SELECT count(*) FROM pg_prepared_statements"))
	if err != nil || count == 0 || count > maxPrepared {
		t.Errorf("%d statements are prepared (%v), want 1 to %d", count, err, maxPrepared)
	}
}

// BenchmarkCatalog reads the catalog of 1,000 tables with generic plans, and through a pooler,
// where each statement is planned for its arguments.
func BenchmarkCatalog(b *testing.B) {
	url := testenv.Postgres(b)
	direct := inspect(b, url)
	pooled := inspect(b, testenv.PgBouncer(b, url, "transaction"))
	// This plan is made for an empty catalog, as on a server that runs during the first migration.
	if _, err := direct.describe(b.Context(), "c.oid = ANY ($2::oid[])", "{}"); err != nil {
		b.Fatal(err)
	}
	var names []row.Name
	for i := range 1000 {
		names = append(names, row.Name{Schema: "public", Table: fmt.Sprint("t", i)})
		firstValue(b, direct, fmt.Sprintf("CREATE TABLE t%d (id serial PRIMARY KEY, slug text UNIQUE, parent int REFERENCES t%d)", i, i/2))
	}
	firstValue(b, direct, "CREATE PUBLICATION tidewire")
	for _, name := range names {
		firstValue(b, direct, "ALTER PUBLICATION tidewire ADD TABLE "+name.Table)
	}
	oids := firstValue(b, direct, "SELECT array_agg(prrelid) FROM pg_publication_rel")
	ctx := b.Context()
	reads := []struct {
		name string
		read func(*Database) (any, error)
	}{
		{"one", func(d *Database) (any, error) { return d.Table(ctx, names[500]) }},
		{"all by name", func(d *Database) (any, error) { return d.describeNamed(ctx, names) }},
		{"all by id", func(d *Database) (any, error) { return d.describe(ctx, "c.oid = ANY ($2::oid[])", oids) }},
		{"profiles", func(d *Database) (any, error) { return d.query(ctx, profileSQL, oids) }},
		{"version", func(d *Database) (any, error) { return d.PolicyCatalog().Version(ctx) }},
		{"survey", func(d *Database) (any, error) { return d.Survey(ctx, "", func(int, int) {}) }},
	}
	for _, statistics := range []string{"stale", "current"} {
		for _, r := range reads {
			for _, d := range []*Database{direct, pooled} {
				b.Run(fmt.Sprintf("%s/%s/pooled=%t", statistics, r.name, d.pooled), func(b *testing.B) {
					for b.Loop() {
						if _, err := r.read(d); err != nil {
							b.Fatal(err)
						}
					}
				})
			}
		}
		firstValue(b, direct, "ANALYZE")
	}
}
