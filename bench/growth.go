package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

func answersOK(url string) bool {
	resp, err := http.Get("http://" + url)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// imports measures what one large INSERT does to the clients of another table.
func imports(ctx context.Context, _ []target) error {
	if err := buildCurrent(ctx); err != nil {
		return err
	}
	t, err := startTracker(ctx, issuesSchema)
	if err != nil {
		return err
	}
	defer t.stop()
	fmt.Print("## One INSERT beside 200 clients of another table\n\n| rows | queries on the table | longest stall s | results sent again | failed /readyz | peak RSS MB |\n|---|---|---|---|---|---|\n")
	defer fmt.Println()
	for _, c := range [][2]int{{100_000, 0}, {100_000, 2}, {200_000, 2}, {1_000_000, 2}} {
		if err := t.importRows(ctx, c[0], c[1]); err != nil {
			return err
		}
	}
	return nil
}

func (t *tracker) importRows(ctx context.Context, rows, queries int) error {
	if err := t.exec(ctx, "TRUNCATE imports"); err != nil {
		return err
	}
	s, err := startTidewire(ctx, currentBinary(), t.url, configOf("issues"))
	if err != nil {
		return err
	}
	defer s.stop()
	others, err := s.view(ctx, projects, byProject("newest"))
	defer others.close()
	own, ownErr := s.view(ctx, queries, byProject("imported"))
	defer own.close()
	importer, connErr := pgx.Connect(ctx, t.url)
	if err := errors.Join(err, ownErr, connErr); err != nil {
		return err
	}
	defer func() { _ = importer.Close(ctx) }()
	var tasks sync.WaitGroup
	var imported, done atomic.Bool
	var importErr error
	tasks.Go(func() {
		_, importErr = importer.Exec(ctx, `INSERT INTO imports SELECT i, repeat(md5(i::text), 4) FROM generate_series(1, $1) i`, rows)
		time.Sleep(time.Second)
		imported.Store(true)
	})
	unready, peak := 0, 0
	poll := func(f func()) {
		tasks.Go(func() {
			for ; !done.Load(); time.Sleep(200 * time.Millisecond) {
				f()
			}
		})
	}
	poll(func() {
		if !answersOK(s.addr + "/readyz") {
			unready++
		}
	})
	poll(func() {
		_, rss := treeUsage(s.pid)
		peak = max(peak, rss)
	})
	err = t.update(ctx, others, func(int) bool { return !imported.Load() })
	done.Store(true)
	tasks.Wait()
	fmt.Printf("| %d | %d | %.2f | %d | %d | %d |\n", rows, queries, others.latencies().Quantile(0.999999).Seconds(), others.loads.Load()-projects, unready, peak/1e6)
	return errors.Join(err, importErr)
}

// tables measures the start of a server with one query on each of 1,000 tables.
func tables(ctx context.Context, _ []target) error {
	if err := buildCurrent(ctx); err != nil {
		return err
	}
	t, err := startTracker(ctx, "SELECT")
	if err != nil {
		return err
	}
	defer t.stop()
	config := []byte(configOf() + "queries:\n")
	for i := range 1000 {
		if err := t.exec(ctx, fmt.Sprintf("CREATE TABLE t%d (id int PRIMARY KEY, project int, title text, done boolean, at timestamptz DEFAULT now())", i)); err != nil {
			return err
		}
		config = fmt.Appendf(config, "  - {name: q%d, from: t%[1]d, where: project = $project, limit: 50, guard: public}\n", i)
	}
	fmt.Print("## Start with 1,000 tables\n\n| start | seconds until ready | server CPU s | database CPU s |\n|---|---|---|---|\n")
	defer fmt.Println()
	for _, which := range []string{"first, which publishes the tables", "restart"} {
		start, db := time.Now(), t.cpu()
		s, err := startTidewire(ctx, currentBinary(), t.url, string(config))
		if err != nil {
			return err
		}
		cpu, _ := treeUsage(s.pid)
		fmt.Printf("| %s | %.1f | %.1f | %.1f |\n", which, time.Since(start).Seconds(), cpu.Seconds(), (t.cpu() - db).Seconds())
		s.stop()
	}
	return nil
}
