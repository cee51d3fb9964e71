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

	"github.com/tidewire/tidewire/internal/load"
)

var (
	actionNames = flag.String("actions", "idle,post,read,react,mention,status,join,member,channel,open,mix",
		"actions of the scenario chat, in order; also visit, which is open and read together")
	queryNames = flag.String("queries", "messages,sidebar,unread,inbox,people", "queries on each screen of the scenarios chat and chatzero")
)

// singleRate is the actions a second of one kind. They are far enough apart for a server to finish
// one before the next, and close enough for idle time to add little.
const singleRate = 40

const chatColumns = "server | action | " + sampleColumns + " | KB a user | live heap MB | delivery p50 / p99 ms | opening p50 / p99 ms"

// chatTrial is a trial whose clients have the screen of the team chat.
type chatTrial struct {
	*trial
	screens *screens
	driver  *chatDriver
}

// chat measures opening the screens, each kind of action on its own, and the mix.
func chat(ctx context.Context, _ []target) error {
	rates := []float64{200, 600}
	if isFlagSet("rate") {
		rates = []float64{*writeRate}
	}
	clients := cmp.Or(*clientCount, 2000)
	return eachChat(ctx, "The chat", chatFor(clients), clients, strings.Split(*queryNames, ","), setup{}, func(c *chatTrial) error {
		for _, action := range strings.Split(*actionNames, ",") {
			if action != "mix" {
				if _, err := c.measureActions(ctx, action, singleRate, lengthOr(4*time.Second)); err != nil {
					return err
				}
				continue
			}
			for _, rate := range rates {
				if _, err := c.measureActions(ctx, action, rate, lengthOr(15*time.Second)); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// chatBesideZero measures the mix at a rate that Zero sustains, without the query that it cannot
// express.
func chatBesideZero(ctx context.Context, _ []target) error {
	rate := rateOr(4)
	queries := slices.DeleteFunc(strings.Split(*queryNames, ","), func(query string) bool { return query == "unread" })
	var names []string
	mixes := map[string]sample{}
	clients := cmp.Or(*clientCount, 200)
	err := eachChat(ctx, "The chat without unread", chatFor(clients), clients, queries, setup{zeroQuery: zeroChatQuery}, func(c *chatTrial) error {
		// Zero compiles its hot code meanwhile.
		if _, _, err := c.act(ctx, "mix", rate, lengthOr(20*time.Second)/4); err != nil {
			return err
		}
		mix, err := c.measureActions(ctx, "mix", rate, lengthOr(50*time.Second))
		names = append(names, c.name)
		mixes[c.name] = mix
		return err
	})
	zero, measured := mixes["zero"]
	if err != nil || !measured {
		return err
	}
	printHeading("The mix, as a share of Zero's", "server | server CPU | database CPU | RSS")
	for _, name := range names[:len(names)-1] {
		own := mixes[name]
		fmt.Printf("| %s | 1/%s | 1/%s | 1/%s |\n", name,
			figure(zero.serverMs/own.serverMs), figure(zero.cpuMs/own.cpuMs), figure(float64(zero.rss)/float64(own.rss)))
	}
	fmt.Println()
	return nil
}

// eachChat opens the screens on each server in turn, calls run, and then compares all screens with
// the database.
func eachChat(ctx context.Context, title string, size chatSize, clients int, queries []string, s setup, run func(*chatTrial) error) error {
	if len(queries) == 0 {
		return errors.New("-queries leaves no query")
	}
	for _, query := range queries {
		if chatStatements[query] == "" {
			return fmt.Errorf("-queries: the chat has no query %q", query)
		}
	}
	db, err := startPostgresStoreWith(ctx, size.schema())
	if err != nil {
		return err
	}
	defer db.stop()
	printHeading(fmt.Sprintf("%s: %d clients with %s", title, clients, strings.Join(queries, ", ")), chatColumns)
	defer fmt.Println()
	s = withChatRules(s)
	return eachTrial(ctx, db, s, func(t *trial) error {
		c := &chatTrial{trial: t, screens: &screens{server: t.server}}
		defer c.screens.close()
		c.driver, err = newChatDriver(ctx, db, size, c.screens, clients)
		if err != nil {
			return err
		}
		_, empty := treeUsage(t.server.pid)
		fmt.Printf("| %s | no clients |%s %d | – | %s | – | – |\n", t.name, strings.Repeat(" – |", 6), empty/1e6, c.heapCell())
		opening, err := t.measure(ctx, "screen", func() (int, error) { return clients, c.screens.open(ctx, clients, queries, c.driver.firstInput) })
		if err != nil {
			return err
		}
		c.printRow("screen", opening)
		if err := c.awaitSteadyMemory(ctx); err != nil {
			return err
		}
		if err := run(c); err != nil {
			return err
		}
		return c.screens.verify(ctx, chatRowsOf(ctx, db))
	})
}

// awaitSteadyMemory waits while the server returns the memory that opening the screens took, for at
// most 40 seconds. That work would otherwise count as the cost of the first actions.
func (c *chatTrial) awaitSteadyMemory(ctx context.Context) error {
	for range 10 {
		_, before := treeUsage(c.server.pid)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(4 * time.Second):
		}
		if _, after := treeUsage(c.server.pid); after > before-before/50 {
			break
		}
	}
	return nil
}

// act performs actions at a rate, and waits for their effects. It returns their number, and the
// time until the last post and result had arrived.
func (c *chatTrial) act(ctx context.Context, action string, rate float64, length time.Duration) (int, time.Duration, error) {
	c.screens.deliveries.Reset()
	c.screens.openings.Reset()
	start := time.Now()
	n, err := pacedAt(rate, length, func() error { return c.driver.act(ctx, action) })
	if err != nil {
		return 0, 0, err
	}
	if err := c.screens.awaitAll(ctx); err != nil {
		return 0, 0, err
	}
	elapsed := time.Since(start)
	return n, elapsed, c.screens.awaitSilence(ctx)
}

// measureActions prints and returns the cost of [chatTrial.act].
func (c *chatTrial) measureActions(ctx context.Context, action string, rate float64, length time.Duration) (sample, error) {
	label := action
	if action == "mix" {
		label = fmt.Sprintf("mix %g", rate)
	}
	var elapsed time.Duration
	s, err := c.measure(ctx, label, func() (n int, err error) {
		n, elapsed, err = c.act(ctx, action, rate, length)
		return n, err
	})
	if err != nil {
		return s, fmt.Errorf("%s: %w", label, err)
	}
	s.elapsed = elapsed
	c.printRow(label, s)
	return s, nil
}

func (c *chatTrial) printRow(label string, s sample) {
	fmt.Printf("| %s | %s | %s | %d | %s | %s | %s |\n", c.name, label, s, s.rss/1000/len(c.screens.all), c.heapCell(),
		quantileCell(&c.screens.deliveries), quantileCell(&c.screens.openings))
}

func (c *chatTrial) heapCell() string {
	if heap := c.server.liveHeap(); heap > 0 {
		return figure(float64(heap) / 1e6)
	}
	return "–"
}

func quantileCell(h *load.Histogram) string {
	if h.Count() == 0 {
		return "–"
	}
	return figure(ms(h.Quantile(0.5))) + " / " + figure(ms(h.Quantile(0.99)))
}

func isFlagSet(name string) (set bool) {
	flag.Visit(func(f *flag.Flag) { set = set || f.Name == name })
	return set
}
