package endpoints

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// This file closes the gap between an endpoint's read and the subscription of its ticket.

// admit files new subscriptions, and makes those due that have missed a change.
func (m *matcher) admit(ctx context.Context, arrived []*subscription) {
	now := m.now()
	// behind has the paths whose hits begin too late, with the stamp from which they are needed.
	behind := map[*path]instant{}
	for _, sub := range arrived {
		m.pacer.noteArrival(sub)
		// An old ticket is filed too, so that a change of its rows lets it pass the other old ones.
		m.file(sub, now)
		m.pauseIfLate(sub)
		if sub.state == waiting && (sub.expires <= now || sub.since <= m.ring.floor) {
			m.doubt(sub, now)
		}
		if sub.state != waiting {
			continue
		}
		for i := range sub.postings {
			p := sub.postings[i].path
			if sub.since < p.tracedFrom {
				p.tracedFrom = sub.since
				behind[p] = sub.since
			}
		}
	}
	m.retrace(ctx, behind)
	for _, sub := range arrived {
		m.offerMissed(sub)
	}
}

// file enters a subscription into the index.
func (m *matcher) file(sub *subscription, now instant) {
	count := 0
	for _, w := range sub.watches {
		count += len(w.hashes)
	}
	sub.postings = make([]posting, 0, count) // The lists point into it, so it must not grow.
	for _, w := range sub.watches {
		p := m.index.pathOf(w.id, now)
		m.follow(sub, p, now)
		for _, hash := range w.hashes {
			sub.postings = append(sub.postings, posting{sub: sub, path: p, hash: hash})
			sub.postings[len(sub.postings)-1].link()
		}
	}
	sub.watches = nil
	m.move(sub, waiting)
}

// follow makes sure that the changes of a path's first table arrive, with the old cells that the
// subscription needs. If another node has issued the ticket, this one may not follow the table yet.
// The table is invalidated when it joins the feed, and the timer covers the case that it cannot.
func (m *matcher) follow(sub *subscription, p *path, now instant) {
	m.tables.want(p.table())
	table := m.tables.current().table(p.table())
	if table == nil {
		if !sub.isWatcher {
			sub.expires = min(sub.expires, now.add(timedLife))
		}
		return
	}
	isKey := func(name string) bool { return slices.Contains(p.steps[0].Out, name) }
	isNamed := func(name string) bool { return !isKey(name) && p.id.columns.Has(name) }
	if sub.ownWrites[p.table()].columns != nil { // Telling its own updates from others takes all.
		m.old.add(table.Table, anyColumn)
		return
	}
	m.old.add(table.Table, isKey)
	// A watcher has to tell times of activity from news.
	if p.id.columns != analysis.AllColumns || sub.isWatcher {
		m.named.add(table.Table, isNamed)
	}
}

// retrace replaces the hits of some paths with those of all changes from a stamp on.
func (m *matcher) retrace(ctx context.Context, behind map[*path]instant) {
	if len(behind) == 0 {
		return
	}
	changes := map[*path][]*change{}
	for p, since := range behind {
		changes[p] = m.ring.since(since, p.table())
	}
	// The changes of the ring are visible already, so this needs no snapshot, and cannot fail.
	trails, _ := m.trace(ctx, changes, func(ctx context.Context, t *tracer) error {
		t.run(ctx, sqldialect.Latest{DB: m.Database})
		return nil
	})
	for p, trail := range trails {
		clear(p.hits)
		p.untraced = nil
		m.record(p, trail)
	}
}

// offerMissed offers a new subscription the changes of the ring since its request began.
func (m *matcher) offerMissed(sub *subscription) {
	for _, at := range sub.postings {
		m.offer(sub, at.path, from(at.path.hits[at.hash], sub.since), dueByKey)
		m.offerUntraced(sub, at.path, from(at.path.untraced, sub.since))
	}
}
