package main

import (
	"context"
	"math/rand/v2"
	"time"
)

// issuesSchema is one table of issues without relations, 1,000 for each project.
const issuesSchema = `CREATE TABLE issues (id int PRIMARY KEY, project int NOT NULL, title text NOT NULL, body text NOT NULL, stamp bigint NOT NULL);
	INSERT INTO issues SELECT i, i % 200, md5(i::text), repeat(md5(i::text), 4), 0 FROM generate_series(0, 199999) i;
	CREATE INDEX ON issues (project, id DESC);
	CREATE TABLE imports (id int PRIMARY KEY, body text)`

// shownIssue returns one of four issues among a project's newest 50.
func shownIssue(project int) int { return (999-10*rand.IntN(4))*projects + project }

// update commits 200 updates a second while more is true, and waits until all viewers are current.
func (t *tracker) update(ctx context.Context, a *audience, more func(n int) bool) error {
	start := time.Now()
	for n := 0; more(n); n++ {
		time.Sleep(time.Until(start.Add(time.Duration(n) * 5 * time.Millisecond)))
		p := rand.IntN(projects)
		if err := t.exec(ctx, `UPDATE issues SET stamp = $2 WHERE id = $1`, shownIssue(p), a.stamp(p)); err != nil {
			return err
		}
	}
	return a.awaitStamps(ctx)
}
