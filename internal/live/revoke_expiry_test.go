package live

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// timed is an engine over SQLite in a bubble of synctest. Times in its tables are Unix
// milliseconds, and @N in a statement is N seconds after the test began.
type timed struct {
	feed.Database
	t     *testing.T
	e     *Engine
	conn  *sqlite3.Conn
	began time.Time
	down  atomic.Bool // reads fail
}

func (w *timed) Unwrap() feed.Database { return w.Database }

func (w *timed) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	if w.down.Load() {
		return errors.New("the database is down")
	}
	return w.Database.Read(ctx, f)
}

const byLink = "id IN (SELECT ticket FROM links WHERE id = $actor.link AND starts <= $now AND ends > $now)"

var timedQueries = []struct {
	entity string
	query.Definition
}{
	{"ticket", query.Definition{Name: "tickets"}},
	{"ticket", query.Definition{Name: "ticket", Where: "id = $id"}},
	{"ticket", query.Definition{Name: "thread", Include: map[string]query.Include{"notes": {Many: "note", By: "ticket"}}}},
	{"note", query.Definition{Name: "notes"}},
	{"note", query.Definition{Name: "notesOf", Where: "ticket = $id"}},
	{"note", query.Definition{Name: "count", Values: map[string]string{"n": "count(*)"}}},
	{"post", query.Definition{Name: "posts"}},
	{"post", query.Definition{Name: "postCount", Values: map[string]string{"n": "count(*)"}}},
	{"trial", query.Definition{Name: "trials"}},
	{"vague", query.Definition{Name: "vague"}},
	{"desk", query.Definition{Name: "desks", Include: map[string]query.Include{"tickets": {Many: "ticket", By: "desk"}}}},
	{"desk", query.Definition{Name: "deskTrials", Include: map[string]query.Include{"trials": {Many: "trial", By: "ticket"}}}},
	{"ownPost", query.Definition{Name: "postsOf", Where: "ticket = $id"}},
}

func withTime(t *testing.T, rows string, test func(w *timed)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &timed{t: t, began: time.Now()}
		path := filepath.Join(t.TempDir(), "app.db")
		var err error
		w.conn, err = sqlite3.Open(path)
		w.check(err)
		defer func() { _ = w.conn.Close() }()
		w.check(w.conn.BusyTimeout(time.Minute), w.conn.Exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
			CREATE TABLE desks (id INTEGER PRIMARY KEY);
			CREATE TABLE tickets (id INTEGER PRIMARY KEY, desk INTEGER);
			CREATE TABLE notes (id INTEGER PRIMARY KEY, ticket INTEGER);
			CREATE TABLE links (id INTEGER PRIMARY KEY, ticket INTEGER, starts INTEGER, ends INTEGER);
			CREATE TABLE posts (id INTEGER PRIMARY KEY, ticket INTEGER, starts INTEGER, ends INTEGER);
			INSERT INTO desks VALUES (1); INSERT INTO tickets VALUES (7, 1), (8, 1); INSERT INTO notes VALUES (70, 7), (80, 8);`+w.withTimes(rows)))
		log := slog.New(slog.DiscardHandler)
		db, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{Logger: log, Poll: time.Second})
		w.check(err)
		defer func() { _ = db.Close() }()
		w.Database = db
		w.e = New(Options{Database: w, Logger: log})
		w.e.rowChecks.Configure(100, func(rowcheck.Check) {})
		w.check(
			w.e.DeclareRule(query.Rule{Name: "current", Args: []string{"a", "b"}, Where: "$a <= $now AND $b > $now"}),
			w.e.DeclareEntity(Entity{Name: "desk", From: "desks"}),
			w.e.DeclareEntity(Entity{Name: "ticket", From: "tickets", Visible: byLink, Every: 2 * time.Second}),
			w.e.DeclareEntity(Entity{Name: "note", From: "notes", Visible: "ticket IN VISIBLE ticket"}),
			w.e.DeclareEntity(Entity{Name: "post", From: "posts", Visible: "current(starts, ends)", Every: 2 * time.Second}),
			w.e.DeclareEntity(Entity{Name: "trial", From: "posts", Visible: "ends > $now", Every: 2 * time.Second}),
			w.e.DeclareEntity(Entity{Name: "ownPost", From: "posts", Visible: "ends > $now AND ticket IN (SELECT ticket FROM links WHERE id = $actor.link)"}),
			w.e.DeclareEntity(Entity{Name: "openPost", From: "posts", Visible: "ends > $now AND $actor.link IN (SELECT id FROM links)"}),
			w.e.DeclareEntity(Entity{Name: "vague", From: "posts", Visible: "coalesce(ends, 0) > $now.ms", Every: 8 * time.Second}))
		for _, q := range timedQueries {
			w.check(w.e.DeclareOver(q.entity, q.Definition, nil))
		}
		w.check(w.e.Declare(query.Definition{Name: "statement", SQL: "SELECT id FROM notes"}))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := w.e.Run(ctx); ctx.Err() == nil {
				t.Errorf("Run: %v", err)
			}
		})
		defer running.Wait()
		defer cancel()
		w.check(w.e.CatchUp(ctx))
		test(w)
	})
}

func (w *timed) check(errs ...error) {
	w.t.Helper()
	if err := errors.Join(errs...); err != nil {
		w.t.Fatal(err)
	}
}

func (w *timed) withTimes(sql string) string {
	return strings.ReplaceAll(sql, "@", fmt.Sprint(w.began.UnixMilli(), " + 1000 * "))
}

func (w *timed) exec(sql string) {
	w.t.Helper()
	w.check(w.conn.Exec(w.withTimes(sql)), w.e.CatchUp(w.t.Context()))
}

// at lets the time pass until some seconds after the test began.
func (w *timed) at(seconds float64) {
	time.Sleep(time.Until(w.began.Add(time.Duration(seconds * float64(time.Second)))))
	synctest.Wait()
}

func (w *timed) open(name string, link int) (*Entry, error) {
	var input json.RawMessage
	if name == "ticket" || strings.HasSuffix(name, "Of") {
		input = []byte(`{"id":7}`)
	}
	return w.e.Acquire(w.t.Context(), name, input, fmt.Appendf(nil, `{"link":%d}`, link))
}

func (w *timed) acquire(name string, link int) *Entry {
	w.t.Helper()
	en, err := w.open(name, link)
	w.check(err)
	return en
}

// want compares the ids and the counts in an entry's snapshot.
func (w *timed) want(en *Entry, want string) {
	w.t.Helper()
	type shown struct {
		ID, N                  *int
		Notes, Tickets, Trials []shown
	}
	var snapshot struct{ Rows []shown }
	w.check(json.Unmarshal(en.Snapshot().Payload, &snapshot))
	var values []string
	var list func(rows []shown)
	list = func(rows []shown) {
		for _, r := range rows {
			if r.N != nil {
				r.ID = r.N
			}
			values = append(values, fmt.Sprint(*r.ID))
			list(r.Notes)
			list(r.Tickets)
			list(r.Trials)
		}
	}
	list(snapshot.Rows)
	if got := strings.Join(values, " "); got != want {
		w.t.Errorf("at %v, %s shows %q, want %q", time.Since(w.began), en.ident.t.def.Name, got, want)
	}
}

// timedResults has what each query shows while the link and the post are valid, and otherwise.
var timedResults = []struct{ name, during, outside string }{
	{"tickets", "7", ""},
	{"ticket", "7", ""},
	{"thread", "7 70", ""},
	{"notes", "70", ""},
	{"notesOf", "70", ""},
	{"count", "1", "0"},
	{"statement", "70", ""},
	{"desks", "1 7", "1"},
	{"posts", "1", ""},
	{"postCount", "1", "0"},
}

const fromTenToTwenty = "INSERT INTO links VALUES (1, 7, @10, @20); INSERT INTO posts VALUES (1, 7, @10, @20)"

// openAll returns a function that checks the results of timedResults.
func (w *timed) openAll() (wantValid func(valid bool)) {
	var entries []*Entry
	for _, r := range timedResults {
		entries = append(entries, w.acquire(r.name, 1))
	}
	return func(valid bool) {
		w.t.Helper()
		for i, r := range timedResults {
			w.want(entries[i], map[bool]string{true: r.during, false: r.outside}[valid])
		}
	}
}

func TestAccessBeginsAndEndsAtItsTimeWithoutPolling(t *testing.T) {
	withTime(t, fromTenToTwenty, func(w *timed) {
		wantValid := w.openAll()
		for _, span := range []struct {
			from, to float64
			valid    bool
		}{{1, 9.99, false}, {10.2, 19.99, true}, {20.2, 30, false}} {
			w.at(span.from)
			wantValid(span.valid)
			before := w.e.Stats().Selects
			w.at(span.to)
			wantValid(span.valid)
			if n := w.e.Stats().Selects - before; n != 0 {
				w.t.Errorf("%d statements from %v s to %v s, want none", n, span.from, span.to)
			}
		}
		if _, isViewer := w.acquire("notesOf", 1).strategy().(gated); !isViewer {
			w.t.Error("a rule with $now is no gate")
		}
	})
}

func TestAccessFollowsAChangedTime(t *testing.T) {
	withTime(t, "", func(w *timed) {
		wantValid := w.openAll()
		for _, step := range []struct {
			sql    string
			before bool // whether access is valid until the time
			time   float64
		}{
			{"INSERT INTO links VALUES (1, 7, @3, @5); INSERT INTO posts VALUES (1, 7, @3, @5)", false, 3},
			{"UPDATE links SET ends = @8; UPDATE posts SET ends = @8", true, 8},
			{"UPDATE links SET starts = @11, ends = @99; UPDATE posts SET starts = @11, ends = @99", false, 11},
			{"UPDATE links SET ends = @14; UPDATE posts SET ends = @14", true, 14},
		} {
			w.exec(step.sql)
			w.at(step.time - 0.01)
			wantValid(step.before)
			w.at(step.time + 0.2)
			wantValid(!step.before)
		}
	})
}

func TestRowThatMemoryHasAdmittedExpires(t *testing.T) {
	withTime(t, "INSERT INTO links VALUES (1, 7, 0, 0)", func(w *timed) {
		trials, shared := w.acquire("trials", 1), w.acquire("postsOf", 1)
		before := w.e.Stats().Selects
		w.exec("INSERT INTO posts VALUES (1, 7, 0, @5), (2, 7, 0, @7), (3, 7, 0, @0)")
		for i, want := range []string{"1 2", "2", ""} {
			w.at(4 + 2*float64(i))
			w.want(trials, want)
			w.want(shared, want)
			if n := w.e.Stats().Selects - before; i == 0 && n != 0 {
				w.t.Errorf("the insert caused %d statements, want none", n)
			}
		}
	})
}

func TestIncludedRowExpires(t *testing.T) {
	withTime(t, "INSERT INTO posts VALUES (2, 1, 0, @9)", func(w *timed) {
		desks := w.acquire("deskTrials", 1)
		w.exec("INSERT INTO posts VALUES (3, 1, 0, @5), (4, 1, 0, @11)")
		w.at(2)
		before := w.e.Stats().Selects
		w.at(4.99)
		w.want(desks, "1 2 3 4")
		if n := w.e.Stats().Selects - before; n != 0 {
			w.t.Errorf("%d statements before the boundary, want none", n)
		}
		w.at(5.2)
		w.want(desks, "1 2 4")
		w.down.Store(true)
		w.at(9.2)
		w.want(desks, "1 4")
		w.at(11.2)
		w.want(desks, "1")
	})
}

func TestSharedRowOfARowCheckExpires(t *testing.T) {
	withTime(t, fromTenToTwenty, func(w *timed) {
		check, err := w.e.rowChecks.Acquire(w.t.Context(), "", rowcheck.Rule{Entity: "openPost"}, itemKey(1), []byte(`{"link":1}`))
		w.check(err)
		if (*Entry)(check.(*rowCheck)).sharedEntry() == nil {
			w.t.Fatal("the check has no shared entry")
		}
		time.Sleep(time.Until(w.began.Add(20 * time.Second)))
		if check.Verdict(itemKey(1)) == rowcheck.Visible {
			w.t.Error("the row is visible at its end")
		}
		if mark := check.Mark(); mark != nil {
			w.check(mark.Wait(w.t.Context()))
		}
		if got := check.Verdict(itemKey(1)); got != rowcheck.Hidden {
			w.t.Errorf("behind a mark, Verdict = %v, want Hidden", got)
		}
	})
}

func TestAccessEndsWhileTheDatabaseIsDown(t *testing.T) {
	withTime(t, fromTenToTwenty+"; INSERT INTO posts VALUES (2, 7, @50, @23)", func(w *timed) {
		w.at(11)
		wantValid := w.openAll()
		trials := w.acquire("trials", 1)
		check, err := w.e.rowChecks.Acquire(w.t.Context(), "", rowcheck.Rule{Entity: "ticket"}, itemKey(7), []byte(`{"link":1}`))
		w.check(err)
		wantVerdict := func(want rowcheck.Verdict) {
			w.t.Helper()
			if got := check.Verdict(itemKey(7)); got != want {
				w.t.Errorf("at %v, Verdict = %v, want %v", time.Since(w.began), got, want)
			}
		}
		w.down.Store(true)
		(*Entry)(check.(*rowCheck)).refresh() // An outage rereads all results, which fails.
		w.at(19.99)
		wantValid(true)
		wantVerdict(rowcheck.Visible)
		w.at(20)
		wantVerdict(rowcheck.Undecided)
		w.at(20.2)
		wantValid(false)
		wantVerdict(rowcheck.Hidden)
		w.want(trials, "2")
		w.at(23.2)
		w.want(trials, "")
		if _, err := w.open("tickets", 1); err == nil {
			w.t.Error("a new subscriber got a result from before the boundary")
		}
	})
}

func TestNewSubscriberIsDecidedByThePresentTime(t *testing.T) {
	withTime(t, fromTenToTwenty, func(w *timed) {
		w.at(11)
		results := append([]struct{ name, during, outside string }{{"vague", "1", ""}, {"postsOf", "1", ""}}, timedResults...)
		for _, r := range results {
			en := w.acquire(r.name, 1)
			w.want(en, r.during)
			en.Release()
		}
		held := w.acquire("tickets", 1)
		version := held.Version()
		time.Sleep(time.Until(w.began.Add(20 * time.Second))) // The engine's timer is due in the same instant.
		for _, r := range results {
			w.want(w.acquire(r.name, 1), r.outside)
		}
		if frames, resumes := held.Since(version, 0); resumes {
			w.t.Errorf("a client resumes across the boundary with %d frames", len(frames))
		}
	})
}

func TestEveryOfAnEntityBoundsAnUnknownBoundary(t *testing.T) {
	withTime(t, fromTenToTwenty, func(w *timed) {
		vague := w.acquire("vague", 1)
		version := vague.Version()
		w.at(19.9)
		w.want(vague, "1")
		w.at(28)
		w.want(vague, "")
		if frames, resumes := vague.Since(version, 0); resumes {
			w.t.Errorf("a client resumes across the end with %d frames", len(frames))
		}
	})
}

func TestSetThatReadsTheClockGetsAdviceThatFitsARowGuard(t *testing.T) {
	withTime(t, "", func(w *timed) {
		w.check(w.e.DeclareSet(query.Set{Name: "open", SQL: "SELECT ticket FROM links WHERE ends > unixepoch()"}))
		_, err := w.e.rowChecks.Compile(w.t.Context(), rowcheck.Rule{Entity: "ticket", Condition: "id IN SET open"})
		if !errors.Is(err, rowcheck.ErrInvalid) || !strings.Contains(err.Error(), "compare a column with $now") {
			w.t.Errorf("Compile = %v, want the advice to use $now", err)
		}
	})
}

func TestEveryOfAnEntityIsAtLeastASecond(t *testing.T) {
	err := New(Options{Database: feed.NewMemory()}).DeclareEntity(Entity{Name: "a", From: "a", Every: time.Millisecond})
	if err == nil || !strings.Contains(err.Error(), "at least 1s") {
		t.Errorf("DeclareEntity = %v, want an error about the least interval", err)
	}
}

func TestIntervals(t *testing.T) {
	const s = time.Second
	for _, tc := range []struct{ query, guard, entity, clock, unfollowed time.Duration }{
		{0, 0, 0, 60 * s, 5 * s},
		{600 * s, 0, 0, 600 * s, 5 * s},
		{2 * s, 0, 0, 2 * s, 2 * s},
		{0, 0, 300 * s, 300 * s, 300 * s},
		{600 * s, 0, 30 * s, 30 * s, 30 * s},
		{0, 90 * s, 0, 90 * s, 90 * s},
		{0, 90 * s, 30 * s, 30 * s, 30 * s},
		{0, 10 * s, 30 * s, 10 * s, 10 * s},
	} {
		i := intervals{query: tc.query, guard: tc.guard, entities: map[string]time.Duration{"e": tc.entity}}
		if clock, unfollowed := i.forClock("e"), i.forUnfollowed("e"); clock != tc.clock || unfollowed != tc.unfollowed {
			t.Errorf("%+v: got %v for the clock and %v for an unfollowed table", tc, clock, unfollowed)
		}
	}
}

// BenchmarkIdleWithExpiry10k opens 10,000 results with a link each, on PostgreSQL. It counts the
// statements while they are idle for three of their entity's intervals, and when all links end in
// the same instant. Run it with -benchtime=1x.
func BenchmarkIdleWithExpiry10k(b *testing.B) {
	const links = 10_000
	for _, name := range []string{"all", "one"} {
		b.Run(name, func(b *testing.B) {
			var ended atomic.Int64
			var ending atomic.Bool
			done := make(chan struct{})
			e, exec := overTasks(b, Options{MaxEntries: 2 * links, Publish: func(*Entry, Frame) {
				if ending.Load() && ended.Add(1) == links {
					close(done)
				}
			}}, `CREATE TABLE links (id int PRIMARY KEY, task int, ends timestamptz); INSERT INTO tasks VALUES (1, 1, '');
				INSERT INTO links SELECT i, 1, now() + interval '1 day' FROM generate_series(0, 9999) i; ANALYZE`)
			err := errors.Join(
				e.DeclareEntity(Entity{Name: "shared", From: "tasks", Every: time.Second, Visible: "id IN (SELECT task FROM links WHERE id = $actor.link AND ends > $now)"}),
				e.DeclareOver("shared", query.Definition{Name: name, Where: map[string]string{"one": "id = 1"}[name]}, nil))
			if err != nil {
				b.Fatal(err)
			}
			entries := make([]*Entry, links)
			var opening sync.WaitGroup
			for link := range links {
				opening.Go(func() {
					var err error
					if entries[link], err = e.Acquire(b.Context(), name, nil, fmt.Appendf(nil, `{"link":%d}`, link)); err != nil {
						b.Error(err)
					}
				})
			}
			opening.Wait()
			end := time.Now().Add(10 * time.Second)
			exec("UPDATE links SET ends = '" + end.Format(time.RFC3339Nano) + "'")
			if err := e.CatchUp(b.Context()); err != nil || b.Failed() {
				b.Fatal(err)
			}
			for _, en := range entries {
				if _, _, err := en.Mark().Wait(b.Context()); err != nil {
					b.Fatal(err)
				}
			}
			ending.Store(true)
			before := e.Stats().Selects
			time.Sleep(3 * time.Second)
			if time.Now().After(end) {
				b.Fatal("the links ended before the results had been idle")
			}
			idle := e.Stats().Selects
			<-done
			b.ReportMetric(float64(time.Since(end).Milliseconds()), "ms-to-end")
			for _, en := range entries {
				_, _, _ = en.Mark().Wait(b.Context()) // Only the count of statements matters here.
			}
			b.ReportMetric(float64(idle-before), "idle-statements")
			b.ReportMetric(float64(e.Stats().Selects-idle), "ending-statements")
		})
	}
}

func TestEachStoredTimeExpiresByItsOwnForm(t *testing.T) {
	withTime(t, "", func(w *timed) {
		trials := w.acquire("trials", 1)
		w.exec(`INSERT INTO posts (id, ends) VALUES (1, (@10) / 1000), (3, 'never'),
			(2, strftime('%Y-%m-%dT%H:%M:%S+02:00', (@20) / 1000 + 7200, 'unixepoch'))`)
		w.at(9)
		w.want(trials, "1 2")
		if _, reported := w.e.expiries.unreadable.Load("posts.ends"); !reported {
			w.t.Error("the unreadable value was not reported")
		}
		w.at(11)
		w.want(trials, "2")
		w.down.Store(true)
		w.at(21)
		w.want(trials, "")
	})
}
