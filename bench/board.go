package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"
)

const latencyColumns = "p50 ms | p99 ms"

// boardTrial is a trial whose clients have the query "board".
type boardTrial struct {
	*trial
	audience *audience
	writer   *boardWriter
}

// withBoards opens the boards, calls run with the cost of that, and then compares all of them with
// the database.
func (t *trial) withBoards(ctx context.Context, label string, clients int, subscribe func(user int) subscription, run func(b *boardTrial, opening sample) error) error {
	if clients > people {
		return fmt.Errorf("-clients is %d, but there are only %d users", clients, people)
	}
	a := &audience{server: t.server}
	defer a.close()
	opening, err := t.measure(ctx, label+" open", func() (int, error) { return clients, a.open(ctx, clients, subscribe) })
	if err != nil {
		return err
	}
	if err := run(&boardTrial{t, a, newBoardWriter(a)}, opening); err != nil {
		return err
	}
	return a.verify(ctx, boardsOf(ctx, t.db))
}

func (b *boardTrial) write(ctx context.Context, kind string) error {
	statements, err := b.writer.next(kind, b.audience.stamp)
	if err != nil {
		return err
	}
	return b.db.commit(ctx, statements...)
}

// writePaced writes at -rate, and then waits until all clients are current.
func (b *boardTrial) writePaced(ctx context.Context, kind string, length time.Duration) (int, error) {
	n, err := paced(length, func() error { return b.write(ctx, kind) })
	if err != nil {
		return n, err
	}
	return n, b.audience.awaitStamps(ctx)
}

// writeSingly starts each write 100 ms after all clients have the last one, so that no server can
// handle two together. The number of writes is fixed, unless a slow server needs three times as
// long as the pauses.
func (b *boardTrial) writeSingly(ctx context.Context, kind string, length time.Duration) (n int, err error) {
	const pause = 100 * time.Millisecond
	deadline := time.Now().Add(3 * length)
	for ; n < int(length/pause) && time.Now().Before(deadline); n++ {
		if err := b.write(ctx, kind); err != nil {
			return n, err
		}
		if err := b.audience.awaitStamps(ctx); err != nil {
			return n, err
		}
		time.Sleep(pause)
	}
	return n, nil
}

// warmUp lets the server prepare its statements and, for Zero, compile its hot code.
func (b *boardTrial) warmUp(ctx context.Context) error {
	_, err := b.writePaced(ctx, "mix", 2*time.Second)
	b.audience.latencies()
	return err
}

// latencyCells returns the cells of latencyColumns for the writes since the last call.
func (b *boardTrial) latencyCells() string {
	h := b.audience.latencies()
	return figure(ms(h.Quantile(0.5))) + " | " + figure(ms(h.Quantile(0.99)))
}

// boardMix measures all kinds of writes together.
func boardMix(ctx context.Context, _ []target) error {
	return pacedWrites(ctx, "The mix", "", []string{"mix"}, lengthOr(20*time.Second))
}

// statusMix is the mix under boards that compare a text, and so show only the open issues.
func statusMix(ctx context.Context, _ []target) error {
	const title = "The mix, with a status in the condition"
	return pacedWrites(ctx, title, "state = 'open'", []string{"mix"}, lengthOr(20*time.Second))
}

// kinds measures each kind of write on its own.
func kinds(ctx context.Context, _ []target) error {
	names := strings.Split(*kindNames, ",")
	return pacedWrites(ctx, "Each kind of write", "", names, lengthOr(5*time.Second))
}

// pacedWrites measures some kinds of writes. isOpen is empty, or the condition by which the boards
// leave out closed issues.
func pacedWrites(
	ctx context.Context, title, isOpen string, kinds []string, length time.Duration,
) error {
	db, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	clients := cmp.Or(*clientCount, projects)
	printHeading(fmt.Sprintf("%s: %d clients, %g writes a second, %s", title, clients, *writeRate, *databaseKind),
		"server | write | "+sampleColumns+" | "+latencyColumns)
	defer fmt.Println()
	boards := setup{config: configOf("board"), zeroQuery: zeroBoardQuery}
	if isOpen != "" {
		boards = setup{config: strings.Replace(boards.config, "= $p", "= $p AND "+isOpen, 1)}
	}
	subscribe := func(user int) subscription {
		s := byProject("board")(user)
		s.where = isOpen
		return s
	}
	return eachTrial(ctx, db, boards, func(t *trial) error {
		return t.withBoards(ctx, "boards", clients, subscribe, func(b *boardTrial, _ sample) error {
			b.writer.hidesClosed = isOpen != ""
			if err := b.warmUp(ctx); err != nil {
				return err
			}
			for _, kind := range kinds {
				c, err := t.measure(ctx, kind, func() (int, error) { return b.writePaced(ctx, kind, length) })
				if err != nil {
					return err
				}
				fmt.Printf("| %s | %s | %s | %s |\n", t.name, kind, c, b.latencyCells())
			}
			return printIdleSecond(ctx, t)
		})
	})
}

// printIdleSecond prints what a server costs in a second without writes. The other rows include
// that.
func printIdleSecond(ctx context.Context, t *trial) error {
	const seconds = 5
	c, err := t.measure(ctx, "idle", func() (int, error) {
		time.Sleep(seconds * time.Second)
		return seconds, nil
	})
	if err == nil {
		fmt.Printf("| %s | an idle second | %s | – | – |\n", t.name, c)
	}
	return err
}

// manyViewers measures what access rules cost when many users view the same board.
func manyViewers(ctx context.Context, _ []target) error {
	db, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	clients := cmp.Or(*clientCount, 1000)
	printHeading(fmt.Sprintf("%d viewers of one board, one write at a time, %s", clients, *databaseKind),
		"server | rules | operation | "+sampleColumns+" | "+latencyColumns)
	defer fmt.Println()
	join := sqlOf(`INSERT INTO member SELECT id, 0 FROM person WHERE id < $1 ON CONFLICT DO NOTHING`, clients)
	firstBoard := func(user int) subscription { return subscription{query: "board", user: user} }
	for _, rules := range withAndWithoutRules(configOf("board")) {
		label := rules.name + " rules"
		err := eachTrial(ctx, db, setup{config: rules.config, prepare: []statement{join}}, func(t *trial) error {
			return t.withBoards(ctx, label, clients, firstBoard, func(b *boardTrial, opening sample) error {
				fmt.Printf("| %s | %s | open | %s | – | – |\n", t.name, rules.name, opening)
				for _, kind := range []string{"issue", "mix"} {
					c, err := t.measure(ctx, label+" "+kind, func() (int, error) { return b.writeSingly(ctx, kind, lengthOr(5*time.Second)) })
					if err != nil {
						return err
					}
					fmt.Printf("| %s | %s | %s | %s | %s |\n", t.name, rules.name, kind, c, b.latencyCells())
				}
				return nil
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// openBoards measures how long many clients wait for their boards, as after a restart.
func openBoards(ctx context.Context, _ []target) error {
	db, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	clients := cmp.Or(*clientCount, 10_000)
	printHeading(fmt.Sprintf("Opening %d boards, %s", clients, *databaseKind), "server | seconds | retries | "+sampleColumns)
	defer fmt.Println()
	return eachTrial(ctx, db, setup{config: configOf("board")}, func(t *trial) error {
		return t.withBoards(ctx, "boards", clients, byProject("board"), func(b *boardTrial, opening sample) error {
			fmt.Printf("| %s | %.1f | %d | %s |\n", t.name, opening.elapsed.Seconds(), b.audience.retries.Load(), opening)
			return nil
		})
	})
}
