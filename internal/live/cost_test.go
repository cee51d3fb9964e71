package live

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

// keysOnly strips old rows as PostgreSQL's default replica identity does.
func keysOnly(tx *feed.Tx) *feed.Tx {
	for i := range tx.Changes {
		ch := &tx.Changes[i]
		ch.Old = slices.Clone(ch.Old)
		for k := 1; k < len(ch.Old); k++ {
			ch.Old[k] = row.AbsentValue()
		}
	}
	return tx
}

func TestKeyOnlyChangesReachOnlyTheirEntries(t *testing.T) {
	t.Parallel()
	for _, order := range []string{"price", "loc"} {
		synctest.Test(t, func(t *testing.T) {
			b := newBed(t, Options{}, query.Definition{Name: "q", From: "items", Where: "org = $org", Order: order, Limit: 5})
			b.db.deliver = keysOnly
			b.start()
			var clients []*client
			for i := range int64(100) {
				b.db.Commit(put(item(i, i, 1, "a")))
				clients = append(clients, b.subscribe(b.acquire("q", fmt.Sprintf(`{"org":%d}`, i))))
			}
			settle()
			before := b.e.Stats()
			b.db.Commit(put(item(1, 1, 1, "b")))
			b.db.Commit(del(2))
			settle()
			if s := b.e.Stats(); s.Candidates != before.Candidates+2 || s.Selects != before.Selects {
				t.Errorf("order %s: %d candidates and %d reads, want 2 and 0", order, s.Candidates-before.Candidates, s.Selects-before.Selects)
			}
			b.db.Commit(put(item(3, 4, 1, "a")), put(item(3, 5, 1, "a"))) // no window has seen it in org 4
			settle()
			for _, c := range clients {
				c.check(nil)
			}
		})
	}
}

func TestImportCostsOneReadOfTheWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, Options{}, query.Definition{Name: "q", From: "items", Order: "id DESC", Limit: 50})
		b.start()
		c := b.subscribe(b.acquire("q", `{}`))
		var writes []feed.Write
		for i := range int64(10_000) {
			writes = append(writes, put(item(i, 1, 1, "a")))
		}
		b.db.Commit(writes...)
		settle()
		c.check(nil)
		if s, held := b.e.Stats(), len(c.en.holders.rows); s.RowsRead != 75 || s.Patches != 1 || s.Candidates > 2200 || held != 75 {
			t.Errorf("%d keys are held after %+v", held, s)
		}
	})
}

func TestEntriesShareEqualRows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, Options{Linger: -1}, query.Definition{Name: "q", From: "items", Where: "org <> $org"})
		b.db.deliver = keysOnly
		b.start()
		b.db.Commit(put(item(1, -1, 1, "a")))
		var entries []*Entry
		for i := range 2 * fewHolders {
			en := b.acquire("q", fmt.Sprintf(`{"org":%d}`, i))
			en.Snapshot()
			if entries = append(entries, en); en.held(row.IntValue(1)) != entries[0].held(row.IntValue(1)) {
				t.Fatalf("entry %d has its own copy", i)
			}
		}
		if n := b.e.Stats().Retained; n != 0 {
			t.Errorf("%d bytes of snapshots are kept for single subscribers", n)
		}
		b.db.Commit(del(1))
		settle()
		if n := len(entries[0].holders.rows); n != 0 {
			t.Errorf("%d keys are held after the delete", n)
		}
	})
}

// follow runs an engine that sees the database's optional interfaces, with one entry per query.
func (s *server) follow(o postgres.Options, defs ...query.Definition) (e *Engine, entries []*Entry) {
	s.t.Helper()
	o.URL, o.Logger = s.url, slog.New(slog.DiscardHandler)
	db, err := postgres.Open(s.t.Context(), o)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(db.Close)
	e = New(Options{Database: db, Debounce: time.Millisecond, Logger: slog.New(slog.NewTextHandler(s.t.Output(), nil))})
	s.run(e)
	<-e.following
	for i, def := range defs {
		def.Name = fmt.Sprint("q", i)
		if err := e.Declare(def); err != nil {
			s.t.Fatal(err)
		}
		en, err := e.Acquire(s.t.Context(), def.Name, json.RawMessage(`{}`), nil)
		if err != nil {
			s.t.Fatal(err)
		}
		entries = append(entries, en)
	}
	return e, entries
}

// agree waits for everything committed, and compares each entry with the database's result.
func (s *server) agree(e *Engine, entries []*Entry) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	if err := e.CatchUp(ctx); err != nil {
		s.t.Fatal(err)
	}
	err := e.opts.Database.Read(ctx, func(snap feed.Snapshot) error {
		for _, en := range entries {
			if _, _, err := en.Mark().Wait(ctx); err != nil {
				return err
			}
			rows, err := selectRows(ctx, snap, en.bound, 0, nil)
			if err != nil {
				return err
			}
			q := en.Query()
			var want []string
			for _, r := range rows {
				want = append(want, string(q.Projection.AppendJSON(nil, r)))
			}
			if got := rowsOf(en); !strings.Contains(got, `"rows":[`+strings.Join(want, ",")+`],"sum"`) {
				return fmt.Errorf("%+v\nshows %s\nwant %s", q.Definition, got, want)
			}
			if en.plan.evaluateAt.Load() != 0 {
				return fmt.Errorf("%+v: an evaluation failed", q.Definition)
			}
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

func withBothIdentities(t *testing.T, test func(t *testing.T, identity string)) {
	for _, identity := range []string{"DEFAULT", "FULL"} {
		t.Run(identity, func(t *testing.T) { test(t, identity) })
	}
}

func TestRerunQueriesReadNoRowsForAChange(t *testing.T) {
	t.Parallel()
	withBothIdentities(t, func(t *testing.T, identity string) {
		s := newServer(t, 500)
		s.exec(`ALTER TABLE items REPLICA IDENTITY ` + identity)
		e, entries := s.follow(postgres.Options{},
			query.Definition{From: "items", Order: "loc", Limit: 10},
			query.Definition{From: "items", Where: "loc ILIKE 'A%'", Limit: 10})
		for _, c := range []struct {
			sql         string
			evaluations uint64
		}{
			{`UPDATE items SET done = NOT done WHERE id = 5`, 0},
			{`DELETE FROM items WHERE id IN (10, 499)`, 0},
			{`UPDATE items SET loc = 'Z' WHERE id = 15`, 2},
			{`INSERT INTO items (id, loc) VALUES (0, 'a')`, 2},
			{`INSERT INTO items (id, loc) VALUES (1000, 'Á')`, 1},
		} {
			before := e.Stats()
			s.exec(c.sql)
			s.agree(e, entries)
			if now := e.Stats(); now.Selects != before.Selects || now.Evaluations-before.Evaluations != c.evaluations {
				t.Errorf("%s: %d reads and %d evaluations, want 0 and %d", c.sql, now.Selects-before.Selects, now.Evaluations-before.Evaluations, c.evaluations)
			}
		}
	})
}

func TestEvaluationsAgreeWithTheDatabase(t *testing.T) {
	t.Parallel()
	withBothIdentities(t, func(t *testing.T, identity string) {
		s, rng := newServer(t, 0), random(t)
		s.exec(`CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level1', deterministic = false);
			CREATE DOMAIN turkish AS text COLLATE "tr-x-icu"; CREATE TYPE mood AS ENUM ('sad', 'happy');
			CREATE TABLE words (id int PRIMARY KEY, n int, sv varchar(20) COLLATE "sv-x-icu", tr turkish, ci text COLLATE nocase,
				pad char(8) COLLATE "de-x-icu", span interval, tags text[], mood mood, f real, at timestamptz, big text);
			ALTER TABLE words ALTER big SET STORAGE EXTERNAL, REPLICA IDENTITY ` + identity)
		word := func() string {
			return pick(rng, "NULL", "''", "'NULL'", "'a'", "'A'", "'ä'", "'z'", "'Å'", "'I'", "'ı'", "'İ'", "'i'", "'a '", `'"{,\'`, "'ß'", "'ss'")
		}
		insert := func() string {
			return fmt.Sprintf(`INSERT INTO words VALUES (%d, %d, %s, %s, %s, %s, '%d hours', ARRAY[%s], '%s', 0.%d, now(), repeat('x', %d)) ON CONFLICT DO NOTHING;`,
				rng.IntN(90), rng.IntN(2), word(), word(), word(), word(), rng.IntN(50)-9, word(), pick(rng, "sad", "happy"), rng.IntN(3), pick(rng, 1, 1, 1, 3000))
		}
		for range 150 {
			s.exec(insert())
		}
		var defs []query.Definition
		for _, d := range [][2]string{
			{"", "sv"},
			{"lower(tr) = 'ı'", "n"},
			{"n = 1", "ci DESC, n"},
			{"tr ILIKE 'i%'", "id DESC"},
			{"sv > 'z' OR n = 0", "tr NULLS FIRST"},
			{"ci = 'A'", "pad"},
			{"'a' = ANY(tags)", "n"},
			{"pad >= 'b'", "span, at"},
			{"f > 0.1 OR sv NOT ILIKE 'ä'", "mood, f, tags"},
		} {
			for _, limit := range []int{0, 4} {
				defs = append(defs, query.Definition{From: "words", Where: d[0], Order: d[1], Limit: limit})
			}
		}
		e, entries := s.follow(postgres.Options{}, defs...)
		for range testenv.Size(40, 150) {
			for range 1 + rng.IntN(5) {
				id := rng.IntN(90)
				where := fmt.Sprintf(" WHERE id BETWEEN %d AND %d;", id, id+pick(rng, 0, 0, 0, 2))
				set := "UPDATE words SET " + pick(rng, "sv", "tr", "ci", "pad") + " = " + word() + where
				s.exec(pick(rng, set, set, insert()+insert()+set, "DELETE FROM words"+where, "UPDATE words SET n = 1 - n"+where+set))
			}
			s.agree(e, entries)
		}
		if e.Stats().Evaluations == 0 {
			t.Error("nothing was evaluated")
		}
	})
}

func TestOversizedTransactionRereadsOnlyItsTables(t *testing.T) {
	t.Parallel()
	s := newServer(t, 50)
	s.exec(`CREATE TABLE early (id int PRIMARY KEY); CREATE TABLE late (id int PRIMARY KEY); CREATE TABLE idle (id int PRIMARY KEY)`)
	e, entries := s.follow(postgres.Options{MaxTransaction: 4096},
		query.Definition{From: "items", Limit: 3}, query.Definition{From: "idle"},
		query.Definition{From: "items", Order: "id DESC", Limit: 3}, query.Definition{From: "early"}, query.Definition{From: "late"})
	before := e.Stats()
	s.exec(`INSERT INTO early VALUES (1); INSERT INTO items (id) SELECT generate_series(100, 1000); INSERT INTO late VALUES (1)`)
	s.agree(e, entries)
	if now := e.Stats(); now.Resets != 0 || now.Selects != before.Selects+4 {
		t.Errorf("%d resets and %d reads, want 0 and 4", now.Resets, now.Selects-before.Selects)
	}
	for i, want := range []uint64{1, 1, 2, 2, 2} {
		if got := entries[i].Version(); got != want {
			t.Errorf("entry %d has version %d, want %d", i, got, want)
		}
	}
}
