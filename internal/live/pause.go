package live

import (
	"context"
	"slices"
)

// Pause stops entries that have subqueries, includes or aggregates at one point of the log, until
// ctx ends. It ignores other entries. It returns nil when each has published the transactions up to
// that point, and [Options.Settled] has returned for them. Snapshots then agree with each other and
// with those frames, except for an entry that waits for a read.
//
// All holders of the entries wait meanwhile, so ctx must end soon.
func (e *Engine) Pause(ctx context.Context, entries ...*Entry) error {
	var reached []chan struct{}
	e.dependents.mu.Lock()
	for _, en := range entries {
		if en.pausing != nil {
			reached = append(reached, en.pause(ctx))
		}
		if shared := en.sharedEntry(); shared != nil {
			reached = append(reached, shared.pause(ctx))
		}
	}
	e.dependents.mu.Unlock()
	for _, done := range reached {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// pausing is what [Engine.Pause] keeps for an entry, guarded by the entry's mu.
type pausing struct {
	pauses    []*pause // by rising at
	unsettled int      // published frames whose commit is not settled yet
}

type pause struct {
	at      uint64        // the value of taken at which the entry stops
	reached chan struct{} // nil once it is closed
}

func (en *Entry) pause(ctx context.Context) (reached chan struct{}) {
	en.mu.Lock()
	defer en.mu.Unlock()
	reached = make(chan struct{})
	d, p := en.pausing, &pause{en.taken + uint64(len(en.jobs)), reached}
	d.pauses = append(d.pauses, p)
	en.reachPausesLocked()
	context.AfterFunc(ctx, func() {
		en.mu.Lock()
		defer en.mu.Unlock()
		d.pauses = slices.DeleteFunc(d.pauses, func(o *pause) bool { return o == p })
		en.e.workers.scheduleLocked(en)
	})
	return reached
}

func (en *Entry) pausedLocked() bool {
	d := en.pausing
	return d != nil && len(d.pauses) > 0 && d.pauses[0].at <= en.taken
}

func (en *Entry) reachPausesLocked() {
	d := en.pausing
	if d == nil || en.scheduled || d.unsettled > 0 {
		return
	}
	for _, p := range d.pauses {
		if p.reached != nil && (p.at <= en.taken || en.read.blocked() || en.dead.Load()) {
			close(p.reached)
			p.reached = nil
		}
	}
}

func (en *Entry) addUnsettled(n int) {
	if en.pausing != nil {
		en.mu.Lock()
		defer en.mu.Unlock()
		en.pausing.unsettled += n
		en.reachPausesLocked()
	}
}
