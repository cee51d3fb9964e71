package admin

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/node/asking"
	"github.com/tidewire/tidewire/internal/node/cluster"
)

// A request to reload reaches another node twice: forwarded over HTTP, which reports the outcome,
// and through the control log, which also reaches a node that is away. Both carry one id, so the
// node reloads once.
const (
	reloadHeader = "Tidewire-Reload"
	// keptReloads is how many ids a node remembers. Forgetting one costs only another reload.
	keptReloads = 64
	// orderTimeout bounds the wait for the control log.
	orderTimeout = 3 * time.Second
	// reloadTimeout bounds the wait for the other nodes, which check their files against the
	// database. It is below the minute after which servers and proxies usually end a request.
	reloadTimeout = 45 * time.Second
)

// reloads are the latest reloads that other nodes have requested.
type reloads struct {
	mu     sync.Mutex // guards recent
	recent []*reloadRun
}

type reloadRun struct {
	id   string
	done chan struct{} // closed by its runner, after it has set the fields below

	err       error
	abandoned bool // its runner stopped waiting, so it may not have taken place
}

// once calls reload unless that was done for the id, and returns the outcome.
func (rs *reloads) once(ctx context.Context, id string, reload func(context.Context) error) error {
	for {
		run, first := rs.find(id)
		if first {
			run.err = reload(ctx)
			run.abandoned = run.err != nil && ctx.Err() != nil
			if run.abandoned {
				rs.forget(run)
			}
			close(run.done)
			return run.err
		}
		select {
		case <-run.done:
		case <-ctx.Done():
			return ctx.Err()
		}
		if !run.abandoned {
			return run.err
		}
	}
}

// find returns the run of an id, and whether it is new.
func (rs *reloads) find(id string) (run *reloadRun, first bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if i := slices.IndexFunc(rs.recent, func(r *reloadRun) bool { return r.id == id }); i >= 0 {
		return rs.recent[i], false
	}
	if len(rs.recent) == keptReloads {
		rs.recent = slices.Delete(rs.recent, 0, 1)
	}
	run = &reloadRun{id: id, done: make(chan struct{})}
	rs.recent = append(rs.recent, run)
	return run, true
}

func (rs *reloads) forget(run *reloadRun) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.recent = slices.DeleteFunc(rs.recent, func(r *reloadRun) bool { return r == run })
}

// ReloadOrdered applies an order to reload from the control log.
func (a *API) ReloadOrdered(ctx context.Context, id string) {
	if a.Reload == nil {
		return
	}
	if err := a.reloads.once(ctx, id, a.Reload); err != nil && ctx.Err() == nil {
		a.Logger.Warn("a reload that another node requested has failed", "error", err)
	}
}

// reloadLocal reloads this node for a request.
func (a *API) reloadLocal(r *http.Request) error {
	if id := r.Header.Get(reloadHeader); id != "" && a.forwarded(r) {
		return a.reloads.once(r.Context(), id, a.Reload)
	}
	return a.Reload(r.Context())
}

// orderReload writes a reload to the control log. It returns the request to forward to the other
// nodes, and whether those that are away will reload too.
func (a *API) orderReload(r *http.Request) (forward *http.Request, ordered bool) {
	if a.Cluster == nil {
		return r, true
	}
	id := rand.Text()
	// This node has reloaded, so the others must too, even if the caller has left.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), orderTimeout)
	defer cancel()
	err := a.Cluster.Give(ctx, cluster.Order{Reload: id})
	if err != nil {
		a.Logger.Warn("nodes that are away will not reload; repeat the request when the cluster engine is back", "error", err)
	}
	forward = r.Clone(asking.WithTimeout(r.Context(), reloadTimeout))
	forward.Header.Set(reloadHeader, id)
	return forward, err == nil
}
