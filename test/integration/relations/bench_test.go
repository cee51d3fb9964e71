package relations_test

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Each of 2,000 users is in 10 of 200 projects, and follows the first 50 of their tasks. The time
// is from sending the removal, or the return, of a membership to the frame. Run with
// -benchtime=1000x.
func BenchmarkRevocation(b *testing.B) {
	const users = 2000
	db := openPostgres(b, testenv.Postgres(b))
	db.exec(trackerDDL + `INSERT INTO projects SELECT generate_series(0, 199); INSERT INTO tasks SELECT i, i % 200, 'task' FROM generate_series(1, 100000) i;
		INSERT INTO members SELECT i, i % 2000, (i + i / 2000 * 7) % 200 FROM generate_series(0, 19999) i; ANALYZE`)
	frames := make(chan struct{}, users)
	e := &engine{t: b, Engine: run(b, live.Options{Database: db.Database, Publish: func(*live.Entry, live.Frame) { frames <- struct{}{} }})}
	declareTracker(b, e.Engine)
	heap, began := heapBytes(), time.Now()
	var opening sync.WaitGroup
	for user := range users {
		opening.Go(func() { e.open("tasks", "", user) })
	}
	opening.Wait()
	opened, bytes := time.Since(began), heapBytes()-heap
	times := map[string][]time.Duration{}
	for n := 0; b.Loop(); n++ {
		steps := map[string]string{"revoke": fmt.Sprint("DELETE FROM members WHERE id = ", n)}
		if earlier := n - 200; earlier >= 0 { // long enough ago not to wait for the debounce
			steps["grant"] = fmt.Sprintf("INSERT INTO members VALUES (%d, %[1]d, %[1]d %% 200)", earlier)
		}
		for name, sql := range steps {
			began := time.Now()
			db.exec(sql)
			select {
			case <-frames:
			case <-time.After(testenv.Patience):
				b.Fatal("no frame")
			}
			times[name] = append(times[name], time.Since(began))
		}
	}
	for name, all := range times {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2].Seconds()*1000, name+"-p50-ms")
		b.ReportMetric(all[len(all)*99/100].Seconds()*1000, name+"-p99-ms")
	}
	b.ReportMetric(opened.Seconds(), "open-all-s")
	b.ReportMetric(bytes/users, "B/result")
}

func heapBytes() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// Opens page 1 and page 1,000 of 100,000 rows in turn.
func BenchmarkLatePage(b *testing.B) {
	for name, open := range map[string]func(testing.TB) *database{"sqlite": openSQLite, "postgres": func(t testing.TB) *database { return openPostgres(t, testenv.Postgres(t)) }} {
		b.Run(name, func(b *testing.B) {
			db := open(b)
			db.exec(`CREATE TABLE posts (id integer PRIMARY KEY, score integer NOT NULL); CREATE INDEX by_score ON posts (score DESC, id);
				WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000) INSERT INTO posts SELECT i, -i / 10 FROM n; ANALYZE`)
			e := start(db)
			check(b, e.DeclareEntity(live.Entity{Name: "post", From: "posts"}), e.DeclareOver("post", query.Definition{Name: "feed", Order: "score DESC", Page: query.Page{Size: 50}}, nil))
			e.open("feed", "", 1).Release()
			var total [2]time.Duration
			for b.Loop() {
				for i, input := range []string{"", `{"from":{"score":-4995,"id":49951}}`} {
					began := time.Now()
					e.open("feed", input, 1).Release()
					total[i] += time.Since(began)
				}
			}
			b.ReportMetric(total[1].Seconds()/total[0].Seconds(), "late/first")
		})
	}
}

// Ten users follow the newest 50 issues of each project, with the assignee and two labels. Run
// with -benchtime=1x.
func BenchmarkNestedMemory(b *testing.B) {
	const users = 500
	db := openPostgres(b, testenv.Postgres(b))
	db.exec(`CREATE TABLE users AS SELECT i AS id, 'User ' || i AS name FROM generate_series(0, 499) i;
		CREATE TABLE labels AS SELECT i AS id, 'Label ' || i AS name FROM generate_series(0, 19) i;
		CREATE TABLE members AS SELECT id AS user_id, id % 50 AS project FROM users;
		CREATE TABLE issues AS SELECT i AS id, i % 50 AS project, i % 499 AS assignee_id, md5(i::text) AS title, repeat('x', 200) AS body FROM generate_series(1, 10000) i;
		CREATE TABLE links AS SELECT id AS issue_id, id % 19 + k AS label_id FROM issues, generate_series(0, 1) k;
		ALTER TABLE users ADD PRIMARY KEY (id); ALTER TABLE labels ADD PRIMARY KEY (id); ALTER TABLE issues ADD PRIMARY KEY (id);
		ALTER TABLE members ADD PRIMARY KEY (user_id, project); ALTER TABLE links ADD PRIMARY KEY (issue_id, label_id);
		CREATE INDEX ON issues (project, id); ANALYZE`)
	e := &engine{t: b, Engine: run(b, live.Options{Database: db.Database})}
	for _, name := range []string{"user", "label", "issue"} {
		check(b, e.DeclareEntity(live.Entity{Name: name, From: name + "s"}))
	}
	check(b, e.DeclareOver("issue", query.Definition{
		Name: "issues", Where: "project IN (SELECT project FROM members WHERE user_id = $actor.id)", Order: "id DESC", Limit: 50,
		Include: map[string]query.Include{"assignee": {One: "user", By: "assignee_id"}, "labels": {Many: "label", Through: "links (issue_id, label_id)"}},
	}, nil))
	heap := heapBytes()
	for b.Loop() {
		var opening sync.WaitGroup
		for user := range users {
			opening.Go(func() { e.open("issues", "", user) })
		}
		opening.Wait()
		b.ReportMetric((heapBytes()-heap)/users, "B/result")
	}
}
