package checks

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

const (
	// passLimit bounds one pass over the database.
	passLimit = 30 * time.Second
	// A pass that the database has interrupted is repeated after retryDelay.
	// maxPasses also counts the first.
	retryDelay = time.Minute
	maxPasses  = 5
)

// Monitor checks each configuration that a server applies, and shows the findings in its console.
// It is not safe for concurrent use: the goroutine that reloads the server calls it.
//
// The database is checked in the background once the node is ready, one statement at a time and
// on the node's own connections. It is not checked again until the next configuration.
type Monitor struct {
	cancel  context.CancelFunc // of the present pass; nil before the first
	running sync.WaitGroup
	checked atomic.Bool
}

// HasChecked reports whether a pass over the database has ended. Any goroutine may call it.
func (m *Monitor) HasChecked() bool { return m.checked.Load() }

// Check replaces the findings of a server by those of the configuration that it now has, and passes
// each to announce. When it returns, those of the file are there. The others follow on another
// goroutine.
func (m *Monitor) Check(ctx context.Context, s *server.Server, cfg config.Config, announce func(finding.Finding)) {
	m.Stop()
	ctx, m.cancel = context.WithCancel(ctx)
	d := &display{show: s.ShowFindings, announce: announce}
	ofFile := OfFile(ctx, s, cfg)
	d.replace(ofFile)
	if s.Database() == nil {
		return
	}
	m.running.Go(func() {
		if server.AwaitReady(ctx, s.Ready) != nil {
			return
		}
		d.follow(ctx, func() []finding.Finding {
			defer m.checked.Store(true)
			return slices.Concat(ofFile, ofRunning(ctx, s, cfg))
		})
	})
}

// Stop ends the checks that are in progress, and waits for them.
func (m *Monitor) Stop() {
	if m.cancel != nil {
		m.cancel()
	}
	m.running.Wait()
}

// ofRunning runs the checks of the database that a running server can afford.
func ofRunning(ctx context.Context, s *server.Server, cfg config.Config) []finding.Finding {
	ctx, cancel := server.WithTimeLimit(ctx, passLimit)
	defer cancel()
	var found collector
	x := &examination{report: &found, server: s, cfg: cfg, db: s.Database(), node: s.Node}
	x.late = func() error { return server.ReachedLimit(ctx) }
	x.attempt("database", func() { x.inspectRunning(ctx) })
	x.reportTimeLimit("run tidewire doctor, or reload when the database is less busy")
	return found
}

func (x *examination) inspectRunning(ctx context.Context) {
	served, err := server.Served(ctx, x.node, x.cfg)
	if err != nil {
		x.failDatabase(err)
	}
	x.declared = served
	x.runOnNode(ctx, func(c check) bool { return c.needsAny(database) && !c.needsAny(probe) && !c.watched })
}
