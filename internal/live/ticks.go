package live

import (
	"context"
	"slices"
	"time"
)

// runTicks rereads the results that need an interval, until ctx ends: those of queries that declare
// [query.Definition.Every], and those whose access can end without a change or a known boundary.
// The results of one query are due together, so that they share statements.
func (e *Engine) runTicks(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for seconds := int64(1); ; seconds++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if due := e.dueAt(seconds); len(due) > 0 {
			e.reads.hold(1)
			for _, en := range due {
				en.mu.Lock()
				e.reads.requestLocked(en, 0)
				en.mu.Unlock()
			}
			e.reads.hold(-1)
		}
	}
}

func (e *Engine) dueAt(seconds int64) (due []*Entry) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for tp := range e.declared.allLocked {
		if tp.use.always.dueAt(seconds) || tp.use.ifPartial.dueAt(seconds) {
			return slices.DeleteFunc(e.everyEntryLocked(), func(en *Entry) bool { return !en.dueAt(seconds) })
		}
	}
	return nil
}

func (en *Entry) dueAt(seconds int64) bool {
	use := en.ident.t.use
	return use.always.dueAt(seconds) || use.ifPartial.dueAt(seconds) && en.expiry.partial.Load()
}
