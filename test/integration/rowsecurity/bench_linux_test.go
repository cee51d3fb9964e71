package rowsecurity_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/storage/postgres"
)

// crowd has 100,000 documents in 200 teams, and 1,000 users. Team 1 has one of them, team 2 has 10,
// team 3 has 100, team 4 has none, and the others have about ten each.
const crowd = teams + `
TRUNCATE members, docs;
INSERT INTO docs SELECT n, 1 + n % 200, 'document ' || n FROM generate_series(1, 100000) n;
INSERT INTO members SELECT CASE WHEN n = 1 THEN 1 WHEN n <= 11 THEN 2 WHEN n <= 111 THEN 3 ELSE 5 + n % 90 END,
	('00000000-0000-4000-8000-' || lpad(n::text, 12, '0'))::uuid FROM generate_series(1, 1000) n;
CREATE TABLE comments (id int PRIMARY KEY, doc int);
CREATE INDEX ON docs (team, id); CREATE INDEX ON members (who); CREATE INDEX ON comments (doc);
ANALYZE;`

const crowdUsers = 1000

// audience is the users of crowd, each of whom follows the newest 50 documents of their team.
type audience struct {
	*database
	engine  *live.Engine
	entries []*live.Entry
	lastID  int
}

func newAudience(b *testing.B, rule string, include map[string]query.Include) *audience {
	entity, using := secured("docs"), rule+"(team)"
	if rule == "hand-written" {
		using = "true"
		entity = tidewire.Entity{Name: "docs", From: "docs", Visible: "EXISTS (SELECT 1 FROM members m WHERE m.team = docs.team AND m.who = $actor.id)"}
		entity.Unfiltered = true
	}
	a := &audience{database: newDatabase(b, crowd+policy("docs", using)), lastID: 100_000}
	quiet := slog.New(slog.DiscardHandler)
	db := must(postgres.Open(b.Context(), postgres.Options{URL: a.url, Logger: quiet}))
	b.Cleanup(db.Close)
	a.engine = live.New(live.Options{Database: db, Logger: quiet})
	check(a.engine.DeclareEntity(entity))
	check(a.engine.DeclareEntity(tidewire.Entity{Name: "comments", From: "comments"}))
	check(a.engine.DeclareOver("docs", query.Definition{Name: "newest", Where: "team = $team", Order: "id DESC", Limit: 50, Include: include}, nil))
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = a.engine.Run(ctx) })
	b.Cleanup(func() {
		stop()
		running.Wait()
	})
	check(a.engine.CatchUp(ctx))
	return a
}

func (a *audience) open() {
	a.entries = make([]*live.Entry, crowdUsers)
	var opening sync.WaitGroup
	for i, team := range strings.Fields(a.exec("SELECT string_agg(team::text, ' ' ORDER BY who) FROM members")) {
		opening.Go(func() {
			a.entries[i] = must(a.engine.Acquire(context.Background(), "newest", []byte(`{"team":`+team+`}`), query.Attributes(uuid(i+1), nil)))
		})
	}
	opening.Wait()
}

// settle waits until all results show what was committed.
func (a *audience) settle() {
	check(a.engine.CatchUp(context.Background()))
	for _, en := range a.entries {
		_, _, err := en.Mark().Wait(context.Background())
		check(err)
	}
}

func (a *audience) insert(team int) {
	a.lastID++
	a.exec(fmt.Sprintf("INSERT INTO docs VALUES (%d, %d, 'new')", a.lastID, team))
}

// cpu returns the processor time of this process, and that of Tidewire's sessions in the database.
func (a *audience) cpu() (own, database time.Duration) {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	pids := a.exec("SELECT string_agg(pid::text, ' ') FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'tidewire'")
	for pid := range strings.FieldsSeq(pids) {
		if stat, err := os.ReadFile("/proc/" + pid + "/schedstat"); err == nil {
			database += time.Duration(must(strconv.ParseInt(strings.Fields(string(stat))[0], 10, 64)))
		}
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), database
}

// measure reports the processor time of f for each of n things.
func (a *audience) measure(b *testing.B, thing string, n int, f func()) {
	ownBefore, databaseBefore := a.cpu()
	f()
	own, database := a.cpu()
	b.ReportMetric((own-ownBefore).Seconds()*1000/float64(n), "server-ms/"+thing)
	b.ReportMetric((database-databaseBefore).Seconds()*1000/float64(n), "database-ms/"+thing)
	b.ReportMetric(0, "ns/op")
}

// BenchmarkPlans compares the plans for one membership rule. Run it with -benchtime 1x.
func BenchmarkPlans(b *testing.B) {
	for _, rule := range []string{"hand-written", "translatable", "opaque"} {
		b.Run(rule, func(b *testing.B) {
			a := newAudience(b, rule, nil)
			a.measure(b, "open", crowdUsers, a.open)
			const rows, moves = 3000, 20
			a.measure(b, "row", rows, func() {
				for n := range rows {
					a.insert(5 + n%90)
				}
				a.settle()
			})
			a.measure(b, "membership", moves, func() {
				for n := range moves {
					a.exec(fmt.Sprintf("UPDATE members SET team = 4 WHERE who = '%s'", uuid(200+n)))
					a.settle()
				}
			})
			a.measure(b, "stranger", moves, func() {
				for n := range moves {
					a.exec(fmt.Sprintf("INSERT INTO members VALUES (3, '%s')", uuid(crowdUsers+1+n)))
					a.settle()
				}
			})
		})
	}
}

// BenchmarkNewParent inserts rows into a table that an evaluated policy reads for each row. No
// query's input rules the new rows out. Run it with -benchtime 1x.
func BenchmarkNewParent(b *testing.B) {
	a := newAudience(b, "opaque", nil)
	a.exec("CREATE TABLE locks (doc int PRIMARY KEY); CREATE POLICY q ON docs AS RESTRICTIVE USING (NOT EXISTS (SELECT FROM locks WHERE doc = id))")
	check(a.engine.RefreshRowSecurity(b.Context()))
	a.open()
	const rows = 20
	a.measure(b, "row", rows, func() {
		for n := range rows {
			a.exec(fmt.Sprintf("INSERT INTO locks VALUES (%d)", a.lastID+1+n))
			a.settle()
		}
	})
}

// BenchmarkNewRow inserts single rows into a table whose policy PostgreSQL evaluates, each after
// the last has reached its subscribers, so that no two share a read. Run it with -benchtime 1x.
func BenchmarkNewRow(b *testing.B) {
	for name, include := range map[string]map[string]query.Include{"list": nil, "include": {"comments": {Count: "comments", By: "doc"}}} {
		b.Run(name, func(b *testing.B) {
			a := newAudience(b, "opaque", include)
			a.open()
			for i, subscribers := range []int{1, 10, 100, 0} {
				b.Run(fmt.Sprint("subscribers=", subscribers), func(b *testing.B) {
					const rows = 50
					a.measure(b, "row", rows, func() {
						for range rows {
							a.insert(i + 1)
							time.Sleep(100 * time.Millisecond) // the debounce, so that all cases take as long
							a.settle()
						}
					})
				})
			}
		})
	}
}

// BenchmarkBusyLookups inserts rows for ten subscribers, and times their delivery, while other
// teams insert and update rows. Lookups are then often ahead of the feed. Run it with -benchtime
// 1x.
func BenchmarkBusyLookups(b *testing.B) {
	a := newAudience(b, "opaque", nil)
	a.open()
	ctx, stop := context.WithCancel(b.Context())
	conn := must(pgx.Connect(ctx, a.url))
	var writing sync.WaitGroup
	writing.Go(func() {
		defer func() { _ = conn.Close(b.Context()) }()
		pace := time.Tick(10 * time.Millisecond)
		for id := 200_000; ctx.Err() == nil; id++ {
			<-pace
			must(conn.Exec(b.Context(), "INSERT INTO docs VALUES ($1, $2, 'new')", id, 5+id%90))
			must(conn.Exec(b.Context(), "UPDATE docs SET title = 'changed' WHERE id = $1", id-45))
		}
	})
	defer writing.Wait()
	defer stop()
	const rows = 100
	var delays []time.Duration
	before := a.engine.Stats()
	a.measure(b, "row", rows, func() {
		for range rows {
			time.Sleep(110 * time.Millisecond) // longer than the debounce
			version := a.entries[1].Snapshot().Version
			a.insert(2)
			committed := time.Now()
			for a.entries[1].Snapshot().Version == version {
				time.Sleep(200 * time.Microsecond)
			}
			delays = append(delays, time.Since(committed))
		}
	})
	slices.Sort(delays)
	b.ReportMetric(delays[rows/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(delays[rows*95/100].Seconds()*1000, "p95-ms")
	b.ReportMetric(float64(a.engine.Stats().Reads-before.Reads), "whole-reads")
	b.ReportMetric(float64(a.engine.Stats().Probes-before.Probes), "probes")
}
