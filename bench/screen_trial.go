package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
)

const screenColumns = "server | action | " + sampleColumns + " | KB a user | live heap MB | delivery p50 / p99 ms | opening p50 / p99 ms"

// screenTrial is a trial whose clients have the screen of an application.
type screenTrial struct {
	*trial
	screens *screens
	// perform lets a random user do the named action.
	perform func(ctx context.Context, action string) error
}

// measureOpening prints the memory without clients, and the cost of open for each screen. It
// returns when the memory is steady.
func (c *screenTrial) measureOpening(ctx context.Context, open func() error) error {
	_, empty := treeUsage(c.server.pid)
	fmt.Printf("| %s | no clients |%s %d | – | %s | – | – |\n", c.name, strings.Repeat(" – |", 6), empty/1e6, c.heapCell())
	opening, err := c.measure(ctx, "screen", func() (int, error) {
		err := open()
		return len(c.screens.all), err
	})
	if err != nil {
		return err
	}
	c.printRow("screen", opening)
	return c.awaitSteadyMemory(ctx)
}

// singleLength is how long [screenTrial.measureSingly] begins further actions.
const singleLength = 3 * time.Second

// measureSingly prints the cost of an action, which it repeats for a while and at least once. It
// calls await after each, so a slow server does fewer.
func (c *screenTrial) measureSingly(ctx context.Context, label, action string, await func(context.Context) error) error {
	return c.measureUntilIdle(ctx, label, func() (n int, err error) {
		for start := time.Now(); time.Since(start) < singleLength; n++ {
			if err := c.perform(ctx, action); err != nil {
				return n, err
			}
			if err := await(ctx); err != nil {
				return n, err
			}
		}
		return n, nil
	})
}

// measureUntilIdle prints the cost of work, which returns its number of operations. It begins and
// ends with an idle server, so the figures include what the server does after its last frame.
func (c *screenTrial) measureUntilIdle(ctx context.Context, label string, work func() (int, error)) error {
	if err := c.awaitIdleServer(ctx); err != nil {
		return err
	}
	c.screens.deliveries.Reset()
	c.screens.openings.Reset()
	s, err := c.measure(ctx, label, func() (int, error) {
		n, err := work()
		if err != nil {
			return n, err
		}
		return n, c.awaitIdleServer(ctx)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", label, err)
	}
	c.printRow(label, s)
	return nil
}

// awaitSteadyMemory waits while the server returns the memory that opening the screens took, for at
// most 40 seconds. That work would otherwise count as the cost of the first actions.
func (c *screenTrial) awaitSteadyMemory(ctx context.Context) error {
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
func (c *screenTrial) act(ctx context.Context, action string, rate float64, length time.Duration) (int, time.Duration, error) {
	c.screens.deliveries.Reset()
	c.screens.openings.Reset()
	start := time.Now()
	n, err := pacedAt(rate, length, func() error { return c.perform(ctx, action) })
	if err != nil {
		return 0, 0, err
	}
	if err := c.screens.awaitAll(ctx); err != nil {
		return 0, 0, err
	}
	elapsed := time.Since(start)
	return n, elapsed, c.screens.awaitSilence(ctx)
}

// measureActions prints and returns the cost of [screenTrial.act].
func (c *screenTrial) measureActions(ctx context.Context, action string, rate float64, length time.Duration) (sample, error) {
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

func (c *screenTrial) printRow(label string, s sample) {
	fmt.Printf("| %s | %s | %s | %d | %s | %s | %s |\n", c.name, label, s, s.rss/1000/len(c.screens.all), c.heapCell(),
		quantileCell(&c.screens.deliveries), quantileCell(&c.screens.openings))
}

func (c *screenTrial) heapCell() string {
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

// awaitIdleServer waits until all clients are current, and the server and the database each use
// less than a tenth of a core.
func (c *screenTrial) awaitIdleServer(ctx context.Context) error {
	if err := c.screens.awaitAll(ctx); err != nil {
		return err
	}
	const period = 150 * time.Millisecond // longer than a server waits before it reads again
	return c.screens.until(ctx, "an idle server", func() bool {
		database := c.db.(*postgresStore)
		server, _ := treeUsage(c.server.pid)
		reads := database.cpu()
		time.Sleep(period)
		later, _ := treeUsage(c.server.pid)
		return later-server < period/10 && database.cpu()-reads < period/10
	})
}

// deck deals the actions of a mix from shuffled cards, so that even a short run has their shares.
type deck struct{ all, left []string }

// add gives an action a number of cards.
func (d *deck) add(action string, cards int) {
	d.all = append(d.all, slices.Repeat([]string{action}, cards)...)
}

func (d *deck) draw(random *rand.Rand) string {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.all)
		random.Shuffle(len(d.left), func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
	}
	action := d.left[0]
	d.left = d.left[1:]
	return action
}
