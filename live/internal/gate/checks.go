package gate

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/depend"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// Checks are an actor's rules for the included rows of a shared result, at one point of the log.
// They implement nest.Rules. The zero value checks nothing.
type Checks struct {
	// Both have the inner rows of each include's rule, by index, and nil for one without a check.
	exact []*query.Sets
	later []*query.Sets // may lack rows, so they can only revoke
}

// Any reports whether there is a check.
func (c Checks) Any() bool { return c.exact != nil || c.later != nil }

// Checks reports whether an include has a check.
func (c Checks) Checks(n *query.Nested) bool {
	return c.exact != nil && c.exact[n.Index] != nil || c.later != nil && c.later[n.Index] != nil
}

// Allows decides a row of an include that has a check.
func (c Checks) Allows(n *query.Nested, r row.Row) query.Truth {
	if c.later != nil && c.later[n.Index].Match(r) == query.False {
		return query.False
	}
	if c.exact == nil {
		return query.True
	}
	return c.exact[n.Index].Match(r)
}

// RevokedBy returns the checks without what those of an outdated gate deny. They grant nothing
// new, because the rows at hand may have been deleted before such a grant.
func (c Checks) RevokedBy(outdated Checks) Checks {
	return Checks{exact: c.exact, later: outdated.exact}
}

// Checks returns the present checks of an open gate. They are exact until it is outdated.
func (g *Gate) Checks() Checks {
	if g.checks == nil {
		return Checks{}
	}
	sets := make([]*query.Sets, len(g.checks))
	for i, t := range g.checks {
		if t != nil {
			sets[i] = t.Sets()
		}
	}
	return Checks{exact: sets}
}

// CheckTrackers returns the trackers of the checks, which the caller routes like the gate's own.
func (g *Gate) CheckTrackers() []*depend.Tracker {
	return slices.DeleteFunc(slices.Clone(g.checks), func(t *depend.Tracker) bool { return t == nil })
}

// bindChecks gives a gate that is open the trackers of its checks. A closed gate needs none.
func (g *Gate) bindChecks() error {
	if g.split.Checks == nil || g.checks != nil || g.own() != Open {
		return nil
	}
	g.checks = make([]*depend.Tracker, len(g.split.Checks))
	for i, check := range g.split.Checks {
		if check == nil {
			continue
		}
		bound, err := check.Bind(g.input)
		if err != nil {
			return err
		}
		g.checks[i] = depend.New(g.Tracker.Owner, bound, nil)
		g.checks[i].Loan = g.Tracker.Loan
	}
	return nil
}

// loadChecks reads the inner rows of the checks of those gates that are open.
func loadChecks(ctx context.Context, s feed.Snapshot, gates []*Gate) (statements int, err error) {
	for _, g := range gates {
		if err := g.bindChecks(); err != nil {
			return 0, err
		}
	}
	for i := range gates[0].split.Checks {
		var trackers []*depend.Tracker
		for _, g := range gates {
			if g.checks != nil && g.checks[i] != nil {
				trackers = append(trackers, g.checks[i])
			}
		}
		if len(trackers) == 0 {
			continue
		}
		n, err := depend.Load(ctx, s, trackers)
		statements += n
		if err != nil {
			return statements, err
		}
	}
	return statements, nil
}
