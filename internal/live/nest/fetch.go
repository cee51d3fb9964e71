package nest

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// ErrLimit means that a fetch has passed a limit, which a read of the whole result then names.
var ErrLimit = errors.New("nest: the includes exceed a limit")

// Fetch reads stale cells, each once for all results that wait for it. The zero value is ready.
type Fetch struct {
	cells []*cell
	done  chan struct{}
}

// Claim adds the stale cells that keep groups from being ready now. It returns a channel for each
// other fetch that is reading some of them, which is closed when that fetch has ended.
func (f *Fetch) Claim(unready []*Group) (others []<-chan struct{}) {
	if f.done == nil {
		f.done = make(chan struct{})
	}
	var visit func(c *cell)
	visit = func(c *cell) {
		g := c.group
		switch {
		case g.ready || c.fetch == f || c.level.retired || !c.stored():
		case c.fetch != nil:
			if !slices.Contains(others, c.fetch.done) {
				others = append(others, c.fetch.done)
			}
		case g.stale:
			c.fetch = f
			f.cells = append(f.cells, c)
		default:
			for _, m := range g.shown(c.nested()) {
				for _, lower := range m.below {
					if lower != nil {
						visit(lower.cell)
					}
				}
			}
		}
	}
	for _, g := range unready {
		visit(g.cell)
	}
	return others
}

// Empty reports whether the fetch has nothing to read.
func (f *Fetch) Empty() bool { return len(f.cells) == 0 }

// Load reads the claimed cells and those below them into a draft. It needs no lock.
func (f *Fetch) Load(ctx context.Context, s feed.Snapshot, d *Draft) error {
	d.fence = s.Fence()
	byInclude := map[*include][]parentsOf{}
	requests := map[*level]*Request{}
	for _, c := range f.cells {
		l := c.level
		if requests[l] == nil {
			// The level's input also has what the includes below it read.
			requests[l] = &Request{bound: &query.Bound{Input: query.Input{Text: l.input}}, inputs: l.inputs}
		}
		byInclude[l.include] = append(byInclude[l.include], parentsOf{requests[l], []row.Row{c.parent}})
	}
	topDown := slices.SortedFunc(maps.Keys(byInclude), func(a, b *include) int { return a.Index - b.Index })
	for _, inc := range topDown {
		if err := d.load(ctx, s, inc.nested, inc.depth, byInclude[inc]); err != nil {
			return err
		}
	}
	d.store.endStep()
	for _, r := range requests {
		if r.Exceeded != "" {
			return ErrLimit
		}
	}
	return nil
}

// End ends the fetch, after its draft was adopted or it has failed.
func (f *Fetch) End() {
	for _, c := range f.cells {
		c.fetch = nil
	}
	if f.done != nil {
		close(f.done)
	}
}

// Unready returns the groups of an update that are not ready.
func (u *Update) Unready() []*Group {
	return slices.DeleteFunc(slices.Clone(u.groups), func(g *Group) bool { return g.ready })
}
