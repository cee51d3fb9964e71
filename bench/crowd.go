package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

var crowdParts = flag.String("crowd", "chat,board,mix,restart", "applications and parts of the scenario crowd")

const (
	crowdUsers     = 10_000
	crowdRate      = 200 // actions a second of the mix
	viewersOfBoard = 10
	// restartRate is the writes a second while the users return.
	restartRate = 20
)

// crowdApplication is an application with the data for a number of users.
type crowdApplication struct {
	name, schema string
	application
	queries []string
	// drive returns how the users of some screens behave.
	drive func(ctx context.Context, db store, s *screens) (crowdDriver, error)
}

// crowdDriver acts for the users of one trial.
type crowdDriver struct {
	firstInput func(user int, query string) int
	act        func(ctx context.Context, action string) error
	// write commits a change for which no screen waits.
	write func(ctx context.Context) error
	rows  func(user int, v view) ([]record, error)
}

// crowd opens the chat and the board for many users under default limits, runs their mix, and
// restarts the server.
func crowd(ctx context.Context, _ []target) error {
	users := cmp.Or(*clientCount, crowdUsers)
	for _, app := range []crowdApplication{crowdedChat(users), crowdedBoard(users)} {
		if !hasCrowdPart(app.name) {
			continue
		}
		if err := app.measure(ctx, users); err != nil {
			return fmt.Errorf("%s: %w", app.name, err)
		}
	}
	return nil
}

func hasCrowdPart(name string) bool { return slices.Contains(strings.Split(*crowdParts, ","), name) }

func (app crowdApplication) measure(ctx context.Context, users int) error {
	db, err := startPostgresStoreWith(ctx, app.schema)
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("The %s with %d users", app.name, users), screenColumns)
	defer fmt.Println()
	config := raisedLimits.ReplaceAllString(configOf(app.name), "")
	// An older binary would refuse most of the users.
	withRoom := config + "limits: {live_queries: 100000}\n"
	return eachTrial(ctx, db, setup{config: config, baselineConfig: withRoom}, func(t *trial) error {
		s := &screens{server: t.server, app: app.application}
		defer s.close()
		d, err := app.drive(ctx, db, s)
		if err != nil {
			return err
		}
		c := &screenTrial{t, s, d.act}
		err = c.measureOpening(ctx, func() error { return s.open(ctx, users, app.queries, d.firstInput) })
		if err != nil {
			return err
		}
		if hasCrowdPart("mix") {
			if _, err := c.measureActions(ctx, "mix", rateOr(crowdRate), lengthOr(10*time.Second)); err != nil {
				return err
			}
		}
		if hasCrowdPart("restart") {
			if err := c.measureRestart(ctx, d.write); err != nil {
				return err
			}
		}
		return s.verify(ctx, d.rows)
	})
}

// measureRestart kills the server, starts another, and prints the cost of each user's return. The
// database is written meanwhile.
func (c *screenTrial) measureRestart(ctx context.Context, write func(context.Context) error) error {
	s := c.screens
	s.closing.Store(true)
	c.server.stop()
	s.close()
	next, err := c.start()
	if err != nil {
		return err
	}
	c.server = next
	s.server = next
	s.closing.Store(false)
	s.deliveries.Reset()
	s.openings.Reset()
	s.waits.Reset()
	s.retries.Store(0)
	cost, err := c.measure(ctx, "restart", func() (int, error) {
		returned := make(chan error, 1)
		go func() { returned <- s.reconnect(ctx, nil) }()
		for {
			select {
			case err := <-returned:
				return len(s.all), err
			case <-time.After(time.Second / restartRate):
			}
			if err := write(ctx); err != nil {
				s.fail(err)
				return 0, errors.Join(err, <-returned)
			}
		}
	})
	if err != nil {
		return fmt.Errorf("restart: %w", err)
	}
	c.printRow(fmt.Sprintf("restart: all live in %s s, median wait %s s, %d refusals",
		figure(cost.elapsed.Seconds()), figure(s.waits.Quantile(0.5).Seconds()), s.retries.Load()), cost)
	return nil
}

func crowdedChat(users int) crowdApplication {
	size := chatFor(users)
	drive := func(ctx context.Context, db store, s *screens) (crowdDriver, error) {
		d, err := newChatDriver(ctx, db, size, s, users)
		if err != nil {
			return crowdDriver{}, err
		}
		write := func(ctx context.Context) error { return d.postUnawaited(ctx, d.random.IntN(users)) }
		return crowdDriver{d.firstInput, d.act, write, chatRowsOf(ctx, db)}, nil
	}
	return crowdApplication{"chat", size.schema(), chatApplication, strings.Split(*queryNames, ","), drive}
}

// crowdedBoard gives each project of the tracker [viewersOfBoard] users.
func crowdedBoard(users int) crowdApplication {
	count := max(projects, users/viewersOfBoard)
	projectOf := func(user int, _ string) int { return user % count }
	viewers := make([][]int, min(count, users))
	for user := range users {
		viewers[user%count] = append(viewers[user%count], user)
	}
	drive := func(ctx context.Context, db store, _ *screens) (crowdDriver, error) {
		writer := newBoardWriterOf(count, viewers)
		act := func(ctx context.Context, kind string) error {
			statements, err := writer.next(kind, func(int) int64 { return time.Now().UnixMicro() })
			if err != nil {
				return err
			}
			return db.commit(ctx, statements...)
		}
		boardOf := boardsOf(ctx, db)
		write := func(ctx context.Context) error { return act(ctx, "mix") }
		rows := func(_ int, v view) ([]record, error) { return boardOf(subscription{project: v.input}) }
		return crowdDriver{projectOf, act, write, rows}, nil
	}
	return crowdApplication{"board", postgresBoardSchema(count), application{input: chatInput}, []string{"board"}, drive}
}
