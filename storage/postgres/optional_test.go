package postgres_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

func TestPrefetchedTablesNeedNoStatement(t *testing.T) {
	t.Parallel()
	e := prepare(t, `CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE "b""," (id int PRIMARY KEY); CREATE TABLE nokey (id int)`)
	fit := []row.Name{named("a"), named(`b",`), named("a")}
	ctx := e.db.Prefetch(t.Context(), append(fit, named("nokey"), named("absent")))
	for name, want := range map[string]error{"nokey": feed.ErrTableUnfit, "absent": feed.ErrNoTable} {
		if _, err := e.db.Table(ctx, named(name)); !errors.Is(err, want) {
			t.Errorf("Table(%s) = %v, want %v", name, err, want)
		}
	}
	if n := e.value(`(SELECT count(*) FROM pg_publication_tables)`); n != "2" {
		t.Errorf("%s tables are published, want 2", n)
	}
	e.db.Close()
	for _, name := range fit {
		if table, err := e.db.Table(ctx, name); err != nil || table.Name != name {
			t.Errorf("Table(%s) = %v, %v", name, table, err)
		}
	}
}

func TestEvaluateReturnsTheResultsBeforeAnError(t *testing.T) {
	t.Parallel()
	e := prepare(t, simple)
	series := func(n string) feed.Expression {
		return feed.Expression{SQL: "SELECT generate_series(1, $1::int)", Args: []any{n}}
	}
	for _, bad := range []feed.Expression{series("x"), {SQL: "SELECT nothing"}, {SQL: "SELECT 1 / i FROM generate_series(-1, 0) i"}} {
		got, err := e.db.Evaluate(t.Context(), []feed.Expression{series("0"), series("2"), bad, series("1")})
		if err == nil || fmt.Sprint(got) != "[[] [1 2]]" {
			t.Errorf("%s: Evaluate = %v, %v", bad.SQL, got, err)
		}
	}
}

func TestStalledStreamIsNotAdvancing(t *testing.T) {
	t.Parallel()
	var p *testenv.Proxy
	e := start(t, simple, func(o *postgres.Options) {
		p = testenv.NewProxy(t, o.URL, testenv.ProxyOptions{})
		o.ReplicationURL = p.URL
	})
	e.table("t")
	advancing := func() bool {
		e.exec(`INSERT INTO t SELECT coalesce(max(id), 0) + 1 FROM t`)
		return e.db.Advancing(t.Context())
	}
	testenv.Eventually(t, "the feed stands still", advancing)
	release := p.Hold(testenv.BothWays)
	defer release()
	testenv.Eventually(t, "the feed stands still", func() bool { return !advancing() })
}
