package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

const (
	updaters         = 8
	commonUpdateRate = 600 // a second, which every writer sustains
)

// The parts of pgbench's scripts. The key table is the one that Tidewire has created.
const (
	pgbenchValues = `\set id (999 - 10 * random(0, 3)) * 200 + random(0, 199)
\set points random(1, 1000000000)
\set key random(1, 1000000000000000000)
`
	pgbenchUpdate = "UPDATE issue SET points = :points WHERE id = :id"
	pgbenchKeys   = "tidewire_meta.tidewire_mutations"
	pgbenchAnswer = `'{"result": null, "records": [{"of": "issue", "id": 199999}]}'`
)

// pgbenchScripts are the least that a write can do. Only the last one finds a repeated key before
// it changes the row, as Tidewire does.
var pgbenchScripts = []struct{ name, script string }{
	{"pgbench, bare UPDATE", pgbenchUpdate},
	{"pgbench, two round trips, key last", roundTrip("BEGIN", pgbenchUpdate+" RETURNING *") +
		roundTrip("INSERT INTO "+pgbenchKeys+" VALUES ('bench', :key, 'sixteen bytes ..', "+pgbenchAnswer+")", "COMMIT")},
	{"pgbench, two round trips, key first", roundTrip("BEGIN",
		"INSERT INTO "+pgbenchKeys+" VALUES ('bench', :key, 'sixteen bytes ..') ON CONFLICT DO NOTHING", pgbenchUpdate+" RETURNING *") +
		roundTrip("UPDATE "+pgbenchKeys+" SET answer = "+pgbenchAnswer+" WHERE actor = 'bench' AND key = :key", "COMMIT")},
}

func roundTrip(statements ...string) string {
	return "\\startpipeline\n" + strings.Join(statements, ";\n") + ";\n\\endpipeline\n"
}

// pgbench compares a declared update with the same UPDATE from pgbench. 200 lists follow both, so
// the database's CPU time always includes the change feed.
func pgbench(ctx context.Context, _ []target) error {
	db, err := startPostgresStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("Updates, %d at once, with %d lists following", updaters, projects), "server | rules | writer | "+sampleColumns)
	defer fmt.Println()
	for _, rules := range withAndWithoutRules(configOf("updates")) {
		err := eachTrial(ctx, db, setup{config: rules.config}, func(t *trial) error { return t.compareUpdates(ctx, db, rules.name) })
		if err != nil {
			return err
		}
	}
	return nil
}

// updates measures the highest rate of a declared update under a membership rule, on any database.
func updates(ctx context.Context, _ []target) error {
	db, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("Declared updates, %d at once, with %d lists following, %s", updaters, projects, *databaseKind),
		"server | "+sampleColumns)
	defer fmt.Println()
	return eachTrial(ctx, db, setup{config: configOf("updates")}, func(t *trial) error {
		a, err := t.server.view(ctx, projects, byProject("newest"))
		defer a.close()
		if err != nil {
			return err
		}
		updateFor := func(length time.Duration) (int, error) {
			return t.drained(ctx, a, func() (int, error) { return declaredUpdates(ctx, t.server.addr, updateLoad{length: length}) })
		}
		if _, err := updateFor(time.Second); err != nil { // warms up
			return err
		}
		c, err := t.measure(ctx, "declared update", func() (int, error) { return updateFor(lengthOr(8 * time.Second)) })
		if err == nil {
			fmt.Printf("| %s | %s |\n", t.name, c)
		}
		return err
	})
}

// updateLoad is how long updaters write, and how often a second together. A rate of zero means as
// fast as they can.
type updateLoad struct {
	length time.Duration
	rate   int
}

// compareUpdates measures at a common rate, and then at each writer's highest. A transaction costs
// less at a higher rate, because processes sleep less often and the feed sends several together.
func (t *trial) compareUpdates(ctx context.Context, db *postgresStore, rules string) error {
	a, err := t.server.view(ctx, projects, byProject("newest"))
	defer a.close()
	if err != nil {
		return err
	}
	if _, err := declaredUpdates(ctx, t.server.addr, updateLoad{length: time.Second}); err != nil { // warms up
		return err
	}
	type writer struct {
		name  string
		write func(updateLoad) (int, error)
	}
	writers := []writer{{"declared update", func(l updateLoad) (int, error) { return declaredUpdates(ctx, t.server.addr, l) }}}
	if rules == "without" && t.name != "baseline" { // pgbench needs to run only once
		for _, s := range pgbenchScripts {
			writers = append(writers, writer{s.name, func(l updateLoad) (int, error) { return db.pgbench(ctx, s.script, l) }})
		}
	}
	for _, rate := range []int{commonUpdateRate, 0} {
		for _, w := range writers {
			c, err := t.measure(ctx, fmt.Sprintf("%s rules %s %d", rules, w.name, rate), func() (int, error) {
				return t.drained(ctx, a, func() (int, error) { return w.write(updateLoad{lengthOr(4 * time.Second), rate}) })
			})
			if err != nil {
				return err
			}
			fmt.Printf("| %s | %s | %s | %s |\n", t.name, rules, w.name, c)
		}
	}
	return nil
}

// drained calls write, and waits until the change feed has delivered all that it wrote.
func (t *trial) drained(ctx context.Context, a *audience, write func() (int, error)) (int, error) {
	n, err := write()
	if err != nil {
		return n, err
	}
	if err := t.db.commit(ctx, setStamp(shownIssue(0), a.stamp(0))); err != nil {
		return n, err
	}
	return n, a.awaitStamps(ctx)
}

// pgbench runs a script with prepared statements, and returns the number of transactions.
func (p *postgresStore) pgbench(ctx context.Context, script string, l updateLoad) (n int, err error) {
	cmd := exec.CommandContext(ctx, testenv.PostgresBin(p.lab, "pgbench"), "-n", "-M", "prepared",
		"-c", strconv.Itoa(updaters), "-T", strconv.Itoa(max(1, int(l.length.Seconds()))), "-f", "-")
	if l.rate > 0 {
		cmd.Args = append(cmd.Args, "--rate", strconv.Itoa(l.rate))
	}
	cmd.Args = append(cmd.Args, p.url)
	cmd.Stdin = strings.NewReader(pgbenchValues + script + "\n")
	out, err := cmd.CombinedOutput()
	if err == nil {
		_, count, _ := strings.Cut(string(out), "transactions actually processed: ")
		_, err = fmt.Sscan(count, &n)
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %s", err, out)
	}
	return n, nil
}

// declaredUpdates makes a member of each project update its issues, and returns how many were done.
func declaredUpdates(ctx context.Context, addr string, l updateLoad) (int, error) {
	var tokens []string
	for user := range projects {
		tokens = append(tokens, tokenOf(user))
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: updaters}}
	defer client.CloseIdleConnections()
	var all sync.WaitGroup
	var done atomic.Int64
	errs := make([]error, updaters)
	end := time.Now().Add(l.length)
	for i := range updaters {
		all.Go(func() {
			due := time.Now()
			for errs[i] == nil && time.Now().Before(end) {
				if l.rate > 0 { // with the random gaps of pgbench --rate
					due = due.Add(time.Duration(rand.ExpFloat64() * updaters * float64(time.Second) / float64(l.rate)))
					time.Sleep(time.Until(due))
				}
				project := rand.IntN(projects)
				errs[i] = declaredUpdate(ctx, client, addr, tokens[project], shownIssue(project))
				done.Add(1)
			}
		})
	}
	all.Wait()
	return int(done.Load()), errors.Join(errs...)
}

func declaredUpdate(ctx context.Context, client *http.Client, addr, token string, issue int) error {
	return mutate(ctx, client, addr, token, "estimate", fmt.Sprintf(`{"id":%d,"points":%d}`, issue, rand.IntN(1e9)))
}

// mutate calls a mutation with an input in JSON.
func mutate(ctx context.Context, client *http.Client, addr, token, name, input string) error {
	body := strings.NewReader(`{"input":` + input + `}`)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/v1/mutations/"+name, body)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Idempotency-Key", fmt.Sprintf("%032x", rand.Uint64()))
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, answer)
	}
	return err
}
