package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// trial is one server on a fresh copy of the database.
type trial struct {
	name   string
	db     store
	server *syncServer
	// start starts another server like it, on the same database.
	start func() (*syncServer, error)
}

// distance is the time that data takes in each direction between a server and a distant database.
const distance = time.Millisecond

// setup says what a scenario needs of each trial.
type setup struct {
	config         string      // for Tidewire
	baselineConfig string      // for the binary of -baseline; empty means config
	prepare        []statement // run before the server starts
	zeroQuery      zeroQuery   // if not nil, Zero takes part when -zero is given
	zeroSettings   []string    // environment variables, for a scenario that Zero's defaults do not suit
	distant        bool        // whether the server reaches the database through a proxy that delays
	advised        bool        // whether the statements that the binary's doctor advises run first
	binaries       []binary    // that take part; nil means all
}

// eachTrial calls run with each server in turn.
func eachTrial(ctx context.Context, db store, s setup, run func(*trial) error) error {
	try := func(name string, start func(url string) (*syncServer, error)) error {
		url, err := db.reset(ctx)
		if err != nil {
			return err
		}
		for _, st := range s.prepare {
			if err := db.commit(ctx, st); err != nil {
				return err
			}
		}
		if s.distant {
			network := &lab{}
			defer network.cleanUp()
			url = testenv.NewProxy(network, url, testenv.ProxyOptions{Delay: distance}).URL
		}
		t := &trial{name: name, db: db, start: func() (*syncServer, error) { return start(url) }}
		t.server, err = t.start()
		if err != nil {
			return fmt.Errorf("start %s: %w", name, err)
		}
		defer func() { t.server.stop() }()
		if err := run(t); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	if s.binaries == nil {
		s.binaries = binaries()
	}
	for _, b := range s.binaries {
		config := s.config
		if b.path == *baseline {
			config = cmp.Or(s.baselineConfig, config)
		}
		err := try(b.name, func(url string) (*syncServer, error) {
			if s.advised {
				if err := followDoctor(ctx, b, db, url, config); err != nil {
					return nil, err
				}
			}
			return startTidewire(ctx, b, url, config)
		})
		if err != nil {
			return err
		}
	}
	if s.zeroQuery == nil || *zeroDir == "" || *databaseKind != "postgres" {
		return nil
	}
	return try("zero", func(url string) (*syncServer, error) { return startZero(ctx, url, s.zeroQuery, s.zeroSettings) })
}

// restart ends the server as a deployment does, and starts another.
func (t *trial) restart() error {
	if err := t.server.terminate(); err != nil {
		return err
	}
	next, err := t.start()
	if err != nil {
		return err
	}
	t.server = next
	return nil
}

// sample is what some operations took.
type sample struct {
	databaseWork
	operations int
	elapsed    time.Duration
	serverMs   float64
	rss        int // of the server, at the end
}

// measure returns the cost of work, which returns its number of operations. The label names the
// profiles.
func (t *trial) measure(ctx context.Context, label string, work func() (int, error)) (c sample, err error) {
	err = t.server.profiled(label, func() error {
		dbBefore, err := t.db.work(ctx)
		if err != nil {
			return err
		}
		cpuBefore, _ := treeUsage(t.server.pid)
		start := time.Now()
		c.operations, err = work()
		if err != nil {
			return err
		}
		c.elapsed = time.Since(start)
		// A server may finish a write after its frames: it may refill a window or store a cursor.
		time.Sleep(200 * time.Millisecond)
		cpu, rss := treeUsage(t.server.pid)
		c.serverMs = ms(cpu - cpuBefore)
		c.rss = rss
		db, err := t.db.work(ctx)
		c.databaseWork = databaseWork{db.cpuMs - dbBefore.cpuMs, db.statements - dbBefore.statements, db.rows - dbBefore.rows}
		return err
	})
	return c, err
}

// sampleColumns are the headings of [sample.String].
const sampleColumns = "count | a second | server CPU ms | database CPU ms | statements | rows | RSS MB"

// String returns table cells. CPU, statements and rows are for each operation.
func (c sample) String() string {
	n := float64(c.operations)
	return strings.Join([]string{
		strconv.Itoa(c.operations), figure(n / c.elapsed.Seconds()), figure(c.serverMs / n), figure(c.cpuMs / n),
		figure(c.statements / n), figure(c.rows / n), strconv.Itoa(c.rss / 1e6),
	}, " | ")
}

// figure formats a number with about three digits, and NaN as a dash.
func figure(v float64) string {
	switch {
	case math.IsNaN(v):
		return "–"
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	default:
		return fmt.Sprintf("%.2f", v)
	}
}

// printHeading starts a Markdown table. The columns are separated by " | ".
func printHeading(title, columns string) {
	fmt.Printf("## %s\n\n| %s |\n|%s\n", title, columns, strings.Repeat("---|", strings.Count(columns, "|")+1))
}

// lengthOr returns -seconds, or a scenario's default, of which -quick takes a quarter.
func lengthOr(standard time.Duration) time.Duration {
	if *quick {
		standard /= 4
	}
	return cmp.Or(time.Duration(*seconds)*time.Second, standard)
}

// paced calls write -rate times a second for a while, and returns how often. It catches up after a
// slow call.
func paced(length time.Duration, write func() error) (int, error) {
	return pacedAt(*writeRate, length, write)
}

func pacedAt(rate float64, length time.Duration, write func() error) (int, error) {
	count := max(1, int(length.Seconds()*rate))
	start := time.Now()
	for n := range count {
		if err := write(); err != nil {
			return n, err
		}
		time.Sleep(time.Until(start.Add(length * time.Duration(n+1) / time.Duration(count))))
	}
	return count, nil
}
