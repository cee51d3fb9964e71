package endpoints

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
	"github.com/tidewire/tidewire/wire"
)

// This file tells a page that has written that it is out of date. Such a page is never fetched
// again, so nothing could show that a signal was needless, and its notice would be false. A
// *watcher* is therefore a subscription that gets only what is certain: a change by key, of another
// kind than the page's own writes. A page that counts its views hears of a new title, and not of
// the next visitor. Its signal costs the backend nothing, and so takes no turn.

// canBeWatched reports whether the changes that some writes make can be told from others.
func canBeWatched(actions []analysis.Action) bool {
	return !slices.ContainsFunc(actions, func(a analysis.Action) bool { return !a.Inserts && !a.Deletes && a.Columns == nil })
}

// describedDraft returns a request's draft, after a short wait if its tables are new to the node. A
// live page would ask again for their keys, but a paused page gets only this one ticket.
func (s *Service) describedDraft(ctx context.Context, in *request, d *draft) *draft {
	const pollTime = 5 * time.Millisecond
	if d.life > pendingLife { // No table is pending, or an earlier request has waited in vain.
		return d
	}
	ctx, cancel := context.WithDeadline(ctx, in.received.Add(timing.Descriptions.Duration()))
	defer cancel()
	for d.isPending && backoff.Sleep(ctx, pollTime) {
		if s.tables.current() != d.schema {
			d = s.draftOf(in)
		}
	}
	return d
}

// sealWatch returns the ticket for a watcher, or an empty text if that could never be signalled.
func (d *draft) sealWatch(s *sealer, head ticket, backendKey string) string {
	if !canBeWatched(d.actions) {
		return ""
	}
	d.tables.noteUpdates(d.names, d.writes)
	clear(d.unkeyed) // A table that is also read whole keeps its keys.
	head.isWatch = true
	for {
		t := d.ticket(head)
		t.watches = slices.DeleteFunc(t.watches, func(w watch) bool { return d.unkeyed[w.id] })
		if len(t.watches) == 0 {
			return ""
		}
		t.ownWrites = withActions(nil, d.actions, d.read)
		t.expires = t.issued.add(fullLife)
		if sealed, fits := s.seal(t, backendKey); fits {
			return sealed
		}
		d.shrink()
	}
}

// withActions returns some own writes, and all that some actions do to some tables.
func withActions(known map[row.Name]ownWrite, actions []analysis.Action, read map[row.Name]*row.Table) map[row.Name]ownWrite {
	all := map[row.Name]ownWrite{}
	maps.Copy(all, known)
	for _, action := range actions {
		write := &analysis.Write{Name: action.Name, Inserts: action.Inserts, Columns: action.Columns}
		for name, table := range read {
			if isWrittenBy(write, name) {
				written := all[name].with(write, table)
				written.deletes = written.deletes || action.Deletes
				all[name] = written
			}
		}
	}
	return all
}

// isNews reports whether a change on a path is certainly not of the kind that a page makes itself.
// Times of activity are no news either, since any request may advance them.
func (o ownWrite) isNews(c *change, p *path) bool {
	switch {
	case isBookkeeping(p.table()):
		return false
	case c.Op == feed.Insert:
		return !o.inserts
	case c.Op == feed.Delete:
		return !o.deletes
	case c.Op != feed.Update:
		return false
	case c.Old == nil:
		return o.columns == nil
	}
	for i, column := range c.Table.Columns {
		isKnown := c.Old[i].Kind() != row.Absent || o.columns == nil
		isStamp := column.Computed || stampName.MatchString(column.Name) || activityName.MatchString(column.Name)
		isOwn := isStamp || slices.Contains(o.columns, column.Name)
		if c.mayAlter(i) && isKnown && !isOwn && p.id.columns.Has(column.Name) {
			return true
		}
	}
	return false
}

// offerWatcher ends a watcher if one of some changes with its key is news.
func (m *matcher) offerWatcher(sub *subscription, p *path, changes []*change) {
	written := sub.ownWrites[p.table()]
	if slices.ContainsFunc(changes, func(c *change) bool { return written.isNews(c, p) }) {
		m.endWatcher(sub, true)
	}
}

// endWatcher sends the last word of a watcher. Only with isNews does its page show the notice.
func (m *matcher) endWatcher(sub *subscription, isNews bool) {
	m.move(sub, ended)
	sub.finish(wire.Reply{Type: wire.TypeChanged, SID: sub.sid, ChangedAt: m.clock.format(m.latest), IsNews: isNews})
}
