package queries

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

// maxReaches is how many questions of one client may wait for their answer.
const maxReaches = 64

// reach answers when the client's live queries have everything that was committed before the call.
// One answer is under way for a client at a time. It serves all questions that came before it
// began; the others wait for the next one.
func (qs *Queries) reach(cl source.Client, id string) error {
	l := qs.listsOf(cl)
	if l == nil {
		cl.Say(wire.Reached{ID: id})
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.reaches) == maxReaches {
		return &wire.Error{Code: wire.CodeFrameRateLimit, Message: "too many read-your-writes barriers are waiting", Retry: wire.RetryLater}
	}
	if l.reaches = append(l.reaches, id); len(l.reaches) == 1 {
		qs.work.Go(func() { qs.answer(cl, l) })
	}
	return nil
}

// answer answers the questions of a client until none is left.
func (qs *Queries) answer(cl source.Client, l *lists) {
	for more := true; more; {
		l.mu.Lock()
		ids, subs := slices.Clone(l.reaches), slices.Clone(l.subs)
		l.mu.Unlock()
		ctx, cancel := context.WithTimeout(qs.ctx, qs.ReachTimeout)
		err := qs.await(ctx, l, subs, func(lists map[string]wire.ListVersion) {
			for _, id := range ids {
				cl.Say(wire.Reached{ID: id, Lists: lists})
			}
		})
		cancel()
		if err != nil {
			for _, id := range ids {
				cl.Say(wire.Refused(wire.Command{Type: wire.TypeReach, ID: id}, qs.toldOf(err)))
			}
		}
		qs.mu.Lock()
		l.mu.Lock()
		l.reaches = slices.Delete(l.reaches, 0, len(ids))
		more = len(l.reaches) > 0
		qs.dropLocked(cl, l)
		l.mu.Unlock()
		qs.mu.Unlock()
	}
}

// await waits until all lists of a client have everything that was committed before the call. subs
// are the subscriptions that it had then: those that have no list yet are waited for. tell is
// called with the lock of the lists held: it names all lists of which the client was told before.
func (qs *Queries) await(ctx context.Context, l *lists, subs []*subscription, tell func(map[string]wire.ListVersion)) error {
	if err := qs.engine.CatchUp(ctx); err != nil {
		return err
	}
	reached := map[*live.Entry]*wire.ListVersion{} // nil for an entry that has ended
	for {
		l.mu.Lock()
		marks, coming := map[*live.Entry]*live.Mark{}, false
		lists := map[string]wire.ListVersion{}
		for _, s := range l.subs {
			at, ok := reached[s.entry]
			switch {
			case s.entry == nil:
				coming = coming || slices.Contains(subs, s)
			case !s.told:
				coming = true
			case !ok:
				marks[s.entry] = s.entry.Mark()
			case at != nil:
				lists[s.entry.ID()] = *at
			}
		}
		if len(marks) == 0 && !coming {
			tell(lists)
			l.mu.Unlock()
			return nil
		}
		changed := l.changesLocked()
		l.mu.Unlock()
		for e, m := range marks {
			version, epoch, err := m.Wait(ctx)
			switch {
			case err == nil:
				reached[e] = &wire.ListVersion{Offset: version, Epoch: epoch}
			case ctx.Err() != nil:
				return ctx.Err()
			default:
				reached[e] = nil
			}
		}
		if len(marks) == 0 {
			select {
			case <-changed:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}

// changesLocked returns a channel that is closed at the next change of the subscriptions.
func (l *lists) changesLocked() <-chan struct{} {
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.changed
}

func (l *lists) changeLocked() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}
