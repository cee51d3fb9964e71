package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

const (
	crowdPages = 1200
	// settleTime lets a server notice a migration, and load its indexes of old rows.
	settleTime = 7 * time.Second
	// longWait is the time from which an insert counts as stalled.
	longWait = 100 * time.Millisecond
)

var kanbanNames = flag.String("kanban", "exact,delay,nodes,crowd,restart,joining", "parts of the scenario kanban")

var kanbanTables = strings.Fields("mark workspace person member board list card checklist item comment")

// kanbanRow prints a result of one binary.
type kanbanRow func(measure, result string)

// kanbanPart is a measurement on a server of its own.
type kanbanPart struct {
	name  string
	setup setup
	run   func(context.Context, *ticketPage, kanbanRow) error
}

// kanban measures how exact and how quick the signals of live endpoints are, and whom they delay.
// It acts as the backend and the pages itself.
func kanban(ctx context.Context, _ []target) error {
	db, err := startStoreWith(ctx, kanbanSchema(kanbanTenants))
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading("Live endpoints: a kanban board on "+*databaseKind, "measure | server | result")
	defer fmt.Println()
	for _, part := range kanbanPartsOn(db) {
		if !slices.Contains(strings.Split(*kanbanNames, ","), part.name) {
			continue
		}
		err := eachTrial(ctx, db, part.setup, func(t *trial) error {
			if err := t.server.awaitFollowed(ctx, kanbanTables...); err != nil {
				return err
			}
			p, err := t.openPage(ctx, 0)
			if err != nil {
				return err
			}
			defer p.close()
			return part.run(ctx, p, func(measure, result string) {
				fmt.Printf("| %s | %s | %s |\n", measure, t.name, result)
			})
		})
		if err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
	}
	return nil
}

// kanbanPartsOn returns the parts that can run on a database.
func kanbanPartsOn(db store) []kanbanPart {
	plain := setup{config: configOf("endpoints")}
	unpaced := setup{config: strings.Replace(plain.config, "limits:\n", "limits:\n  signals_per_second: 1000000\n", 1)}
	parts := []kanbanPart{{"exact", unpaced, countKanbanRefetches}, {"delay", indexedKanban(), measureDelay}}
	postgres, isPostgres := db.(*postgresStore)
	if !isPostgres {
		return parts
	}
	joining := func(ctx context.Context, p *ticketPage, report kanbanRow) error {
		return measureJoining(ctx, postgres, p.server, report)
	}
	return append(parts, []kanbanPart{
		{"nodes", indexedKanban(), measureDelayAcrossNodes},
		{"crowd", plain, measureCrowd},
		{"restart", unpaced, measureTicketsAfterRestart},
		{"joining", plain, joining},
	}...)
}

// kanbanScreens has each of [kanbanReads] open for the tenant 0.
type kanbanScreens struct {
	*ticketPage
	writer  *kanbanWriter
	sids    []string
	answers [][]record
}

func countKanbanRefetches(ctx context.Context, p *ticketPage, report kanbanRow) error {
	s := &kanbanScreens{
		ticketPage: p, writer: newKanbanWriter(),
		sids: make([]string, len(kanbanReads)), answers: make([][]record, len(kanbanReads)),
	}
	writes := 1000
	if *quick {
		writes /= 4
	}
	reportOthers := func(indexes string) error {
		refetches, _, err := s.write(ctx, writes, func(n int) int { return 1 + n%(kanbanTenants-1) })
		report(fmt.Sprintf("Refetches for %d commits of other tenants, %s", writes, indexes),
			fmt.Sprint(refetches))
		return err
	}

	if err := s.reopen(ctx); err != nil {
		return err
	}
	refetches, changed, err := s.write(ctx, writes, func(int) int { return 0 })
	if err != nil {
		return err
	}
	report(fmt.Sprintf("Refetches for each changed answer, in %d commits", writes),
		fmt.Sprintf("%s (%d for %d)", figure(float64(refetches)/float64(changed)), refetches, changed))
	if err := reportOthers("with the ORM's indexes"); err != nil {
		return err
	}
	count, err := s.createAdvisedIndexes(ctx)
	if err != nil {
		return err
	}
	return reportOthers(fmt.Sprintf("with %d advised indexes", count))
}

func (s *kanbanScreens) read(ctx context.Context, screen int) ([]record, error) {
	return s.db.query(ctx, strings.Replace(kanbanReads[screen], "$1", "'w0'", 1))
}

// refetch reads a screen and subscribes again. It reports whether the answer is a new one.
func (s *kanbanScreens) refetch(ctx context.Context, screen int) (hasChanged bool, err error) {
	answer, err := s.read(ctx, screen)
	if err != nil {
		return false, err
	}
	hasChanged = !reflect.DeepEqual(answer, s.answers[screen])
	s.answers[screen] = answer
	s.sids[screen], err = s.watch(ctx, sqlOf(kanbanReads[screen], "w0"))
	return hasChanged, err
}

// reopen gives all screens the tickets of a settled server. The first round makes it load indexes.
func (s *kanbanScreens) reopen(ctx context.Context) error {
	for _, pause := range []time.Duration{settleTime, settleTime / 4} {
		for screen := range kanbanReads {
			if _, err := s.refetch(ctx, screen); err != nil {
				return err
			}
		}
		time.Sleep(pause)
	}
	return nil
}

// write makes some commits of the mix, and refetches the signalled screens after each. It fails if
// a screen ends stale.
func (s *kanbanScreens) write(
	ctx context.Context, count int, tenantOf func(n int) int,
) (refetches, changed int, err error) {
	for n := range count {
		if err := s.db.commit(ctx, s.writer.next(tenantOf(n))...); err != nil {
			return 0, 0, err
		}
		if err := s.settle(ctx); err != nil {
			return 0, 0, err
		}
		for screen, sid := range s.sids {
			if !s.signalled[sid] {
				continue
			}
			hasChanged, err := s.refetch(ctx, screen)
			if err != nil {
				return 0, 0, err
			}
			refetches++
			if hasChanged {
				changed++
			}
		}
	}
	return refetches, changed, s.checkFresh(ctx)
}

func (s *kanbanScreens) checkFresh(ctx context.Context) error {
	for screen, shown := range s.answers {
		answer, err := s.read(ctx, screen)
		if err != nil {
			return err
		}
		if !reflect.DeepEqual(answer, shown) {
			return fmt.Errorf("screen %d differs from the database", screen)
		}
	}
	return nil
}

// createAdvisedIndexes creates the indexes that the server's findings advise, until they advise no
// further one. It returns their number.
func (s *kanbanScreens) createAdvisedIndexes(ctx context.Context) (int, error) {
	var created []string
	for {
		var findings struct{ Items []struct{ Fix string } }
		if err := json.Unmarshal(s.server.getAsAdmin("/v1/findings"), &findings); err != nil {
			return 0, err
		}
		before := len(created)
		for _, f := range findings.Items {
			sql := advice.FindString(f.Fix)
			if !strings.HasPrefix(sql, "CREATE INDEX") || slices.Contains(created, sql) {
				continue
			}
			if _, err := s.db.query(ctx, sql); err != nil {
				return 0, fmt.Errorf("%s: %w", sql, err)
			}
			created = append(created, sql)
		}
		if len(created) == before {
			return before, nil
		}
		if err := s.reopen(ctx); err != nil {
			return 0, err
		}
	}
}

// measureCrowd renames the workspace that many pages show, and then that of one quiet page.
func measureCrowd(ctx context.Context, quiet *ticketPage, report kanbanRow) error {
	for user := range crowdPages {
		p, err := quiet.openPage(ctx, 1+user)
		if err != nil {
			return err
		}
		defer p.close()
		if _, err := p.watch(ctx, sqlOf(workspaceName, "w0")); err != nil {
			return err
		}
	}
	sid, err := quiet.watch(ctx, sqlOf(workspaceName, "w1"))
	if err != nil {
		return err
	}
	time.Sleep(settleTime / 4)
	const rename = "UPDATE workspace SET name = 'Renamed' WHERE id = $1"
	if err := quiet.db.commit(ctx, sqlOf(rename, 0)); err != nil {
		return err
	}
	err = until(ctx, "the crowd's queue", patience, func() bool {
		return quiet.server.metric("tidewire_endpoint_delayed_signals") > crowdPages/2
	})
	if err != nil {
		return err
	}
	began := time.Now()
	if err := quiet.db.commit(ctx, sqlOf(rename, 1)); err != nil {
		return err
	}
	if err := quiet.await(sid); err != nil {
		return err
	}
	report(fmt.Sprintf("A quiet page's signal beside %d pages on one row", crowdPages),
		figure(ms(time.Since(began)))+" ms")
	return nil
}

// measureJoining inserts into a table while a ticket makes it join the feed. Another transaction
// that has written to the table stays open for the first half of that time.
func measureJoining(ctx context.Context, db *postgresStore, s *syncServer, report kanbanRow) error {
	const insert = "INSERT INTO event (workspace_id) VALUES (0)"
	err := db.commit(ctx, sqlOf("CREATE TABLE event (id serial PRIMARY KEY, workspace_id int)"))
	if err != nil {
		return err
	}
	time.Sleep(settleTime)
	job, err := db.session(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = job.sql.Close(ctx) }()
	if err := job.exec(ctx, "BEGIN; "+insert); err != nil {
		return err
	}
	if _, err := s.ticketOf(ctx, sqlOf("SELECT * FROM event")); err != nil {
		return err
	}
	var longest time.Duration
	stalls := 0
	write := func() error {
		began := time.Now()
		err := db.commit(ctx, sqlOf(insert))
		took := time.Since(began)
		longest = max(longest, took)
		if took > longWait {
			stalls++
		}
		return err
	}
	const perSecond = 50
	half := lengthOr(40*time.Second) / 2
	if _, err := pacedAt(perSecond, half, write); err != nil {
		return err
	}
	if err := job.exec(ctx, "COMMIT"); err != nil {
		return err
	}
	if _, err := pacedAt(perSecond, half, write); err != nil {
		return err
	}
	issued, err := s.ticketOf(ctx, sqlOf("SELECT * FROM event"))
	if err != nil {
		return err
	}
	if len(issued.Whole) == 0 {
		return fmt.Errorf("the table has not joined the feed within %s of the commit", half)
	}
	report("The longest insert while its table joins beside an open transaction",
		fmt.Sprintf("%s ms; %d over %s", figure(ms(longest)), stalls, longWait))
	return nil
}
