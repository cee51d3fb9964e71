package live

import (
	"context"
	"hash/crc32"
	"time"
)

// sweep reads each result from the database once a day. That bounds the effect of what no feed
// reports, such as a write that has bypassed the triggers.
//
// The first half of each day has no reads, so that a node which has just read all its results does
// not repeat them. In the second half, each minute has its share.
type sweep struct{ e *Engine }

const (
	sweepPeriod = 24 * 60 // minutes
	sweepShares = sweepPeriod / 2
)

func (s sweep) run(ctx context.Context) {
	tick := time.NewTicker(time.Minute)
	defer tick.Stop()
	for minute := uint32(0); ; minute = (minute + 1) % sweepPeriod {
		select {
		case <-tick.C:
			s.round(minute)
		case <-ctx.Done():
			return
		}
	}
}

// round has the results of a minute read. They borrow nothing until a later round finds that done.
func (s sweep) round(minute uint32) {
	e := s.e
	e.mu.Lock()
	all := e.everyEntryLocked()
	e.mu.Unlock()
	for _, en := range all {
		en.mu.Lock()
		switch {
		case en.dead.Load():
		case sweepMinute(en) == minute:
			en.sweptAt = e.now()
			en.late.missUnknownLocked(en)
			en.rereadLocked()
		case en.read.began >= en.sweptAt && en.read.phase == readNone:
			en.sweptAt = 0
		}
		en.mu.Unlock()
	}
}

func sweepMinute(en *Entry) uint32 {
	key := en.ident.t.def.Name + en.bound.Input.Text + string(en.actor)
	return sweepShares + crc32.ChecksumIEEE([]byte(key))%sweepShares
}
