package live

import (
	"context"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// plain is the strategy of a query over one table whose filter and order memory can decide. It
// applies every job, also while a read runs. The jobs applied meanwhile are captured, and applied
// again to the result of the read.
type plain struct{}

func (plain) end(*Entry) {}

func (plain) usedLocked() {}

func (plain) mark(en *Entry) *Mark { return en.markOwn() }

func (plain) source() *Entry { return nil }

func (plain) fileLocked(t *table, en *Entry) { t.index.Add(en, &en.postings, en.bound.Access()) }

func (plain) matchedLocked() {}

func (plain) decide(
	_ *Entry, _ *entryWindow, _ job, touches []window.Touch, _ gaps,
) ([]window.Touch, outcome) {
	return touches, outcomeApply
}

func (plain) awaitFetchLocked(job) bool { return false }

func (plain) blockedLocked() {}

func (plain) missLocked(*Entry, ...job) {}

func (plain) expireLocked() {}

func (plain) rereadAtLocked(*Entry) int64 { return 0 }

func (plain) refill(en *Entry) { en.rereadAfter(0) }

func (plain) revokeLocked(*Entry) *entryWindow { return nil }

func (plain) showRevoked(*Entry, *entryWindow) {}

func (plain) auditLocked() {}

func (plain) readEndedLocked() {}

func (plain) beginLocked(*reading) intake { return applying }

func (plain) load(ctx context.Context, r *reads, s feed.Snapshot, b *readBatch) error {
	return r.loadRows(ctx, s, b, func(rd *reading) {
		rd.done = true
		r.finish(rd, nil)
	})
}

func (plain) advance(
	en *Entry, w *entryWindow, res *result, bound *query.Bound,
) (*entryWindow, gaps) {
	var all gaps
	for _, j := range res.captured {
		if res.fence.Includes(j.tx) {
			continue
		}
		touches, missing := en.touches(nil, w, j, bound)
		all |= missing
		w.Apply(touches, nil)
	}
	return w, all
}

func (plain) awaitCurrent(context.Context, *Entry) error { return nil }

func (plain) install(en *Entry, res *result) { en.renew(res) }

func (plain) reversible() bool { return true }
