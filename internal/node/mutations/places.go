package mutations

import (
	"context"
	"sync"

	"github.com/tidewire/tidewire/wire"
)

// perClient is how many mutations of one client run at once on a node. perClientWaits is how many
// more may wait for that.
const (
	perClient      = 4
	perClientWaits = 60
)

// places lets a few mutations of each client run at once.
type places struct {
	mu sync.Mutex // guards below
	of map[string]*line
}

type line struct {
	all int           // that run or wait
	run chan struct{} // one for each that runs
}

// enter waits for a place. The caller calls leave at the end.
func (p *places) enter(ctx context.Context, client string) (leave func(), err error) {
	p.mu.Lock()
	l := p.of[client]
	if l == nil {
		if p.of == nil {
			p.of = map[string]*line{}
		}
		l = &line{run: make(chan struct{}, perClient)}
		p.of[client] = l
	}
	full := l.all >= perClient+perClientWaits
	if !full {
		l.all++
	}
	p.mu.Unlock()
	if full {
		return nil, &wire.Error{Code: wire.CodeFrameRateLimit, Message: "too many writes of this client are in progress", Retry: wire.Spread(wire.RetryLater)}
	}
	out := func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if l.all--; l.all == 0 {
			delete(p.of, client)
		}
	}
	select {
	case l.run <- struct{}{}:
		return func() { <-l.run; out() }, nil
	case <-ctx.Done():
		out()
		return nil, &wire.Error{Code: wire.CodeTimeout, Message: "earlier writes of this client took too long: this one was not started", Retry: wire.Spread(wire.RetryLater), Err: ctx.Err()}
	}
}
