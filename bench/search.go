package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
)

// search measures the mix while users hold full-text searches, and how long a new subscriber of an
// unrelated list waits meanwhile.
func search(ctx context.Context, _ []target) error {
	db, err := startPostgresStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	clients := cmp.Or(*clientCount, searchTerms)
	printHeading(fmt.Sprintf("%d searches under the mix, %g writes a second", clients, *writeRate),
		"server | replica identity | "+sampleColumns+" | unrelated first rows when idle, p50 / longest ms | under the mix")
	defer fmt.Println()
	for _, identity := range []string{"DEFAULT", "FULL"} {
		s := setup{config: configOf("board", "search"), prepare: []statement{
			sqlOf(`CREATE INDEX ON issue USING gin (to_tsvector('english', title))`),
			sqlOf(`ALTER TABLE issue REPLICA IDENTITY ` + identity),
			sqlOf(`ANALYZE issue`),
		}}
		err := eachTrial(ctx, db, s, func(t *trial) error { return t.writeUnderSearches(ctx, identity, clients) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) writeUnderSearches(ctx context.Context, identity string, clients int) error {
	a, err := t.server.view(ctx, clients, func(user int) subscription {
		return subscription{query: "search", user: user, project: user % projects, term: fmt.Sprint("topic", user%searchTerms)}
	})
	defer a.close()
	if err != nil {
		return err
	}
	idle, err := t.probeFirstRows(ctx, 0, 2*time.Second)
	if err != nil {
		return err
	}
	var busy string
	b := &boardTrial{t, a, newBoardWriter(a)}
	length := lengthOr(10 * time.Second)
	c, err := t.measure(ctx, "search "+identity, func() (int, error) {
		var probing sync.WaitGroup
		var probeErr error
		probing.Go(func() { busy, probeErr = t.probeFirstRows(ctx, people/2, length) })
		n, err := paced(length, func() error { return b.write(ctx, "mix") })
		probing.Wait()
		return n, errors.Join(err, probeErr)
	})
	if err != nil {
		return err
	}
	fmt.Printf("| %s | %s | %s | %s | %s |\n", t.name, identity, c, idle, busy)
	return a.verify(ctx, func(s subscription) ([]record, error) {
		return t.db.query(ctx, fmt.Sprintf(`SELECT id, title FROM issue
			WHERE to_tsvector('english', title) @@ websearch_to_tsquery('english', '%s')
			AND project_id IN (SELECT project_id FROM member WHERE person_id = %d) ORDER BY id DESC LIMIT 20`, s.term, s.user))
	})
}

// probeFirstRows opens a new list four times a second, and returns the median and the longest wait
// as a table cell. The lists have the inputs from first on, so that none is cached.
func (t *trial) probeFirstRows(ctx context.Context, first int, length time.Duration) (string, error) {
	var waits load.Histogram
	end := time.Now().Add(length)
	for input := first; time.Now().Before(end); input++ {
		start := time.Now()
		a, err := t.server.view(ctx, 1, func(int) subscription { return subscription{query: "unrelated", project: input} })
		waits.Add(time.Since(start))
		a.close()
		if err != nil {
			return "", err
		}
		time.Sleep(250 * time.Millisecond)
	}
	return figure(ms(waits.Quantile(0.5))) + " / " + figure(ms(waits.Quantile(0.999999))), nil
}
