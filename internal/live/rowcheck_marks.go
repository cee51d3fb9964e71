package live

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

// A row guard needs to know that a check reflects everything that was committed before some moment.
// Two things prove that: a probe of the feed that began later, or a read of the check that began
// later. During an outage the engine uses reads, and reads only the checks that somebody asks
// about.

// answerLasts is how long one answer of the database counts as proof that it is reachable.
const answerLasts = time.Second

func (c *rowChecks) WithoutFeed() bool { return c.outage.active.Load() }

// Advance leaves byReads set when the outage ends, until a probe of its own has come back. The
// probe that ended the outage may be older than a call that relied on reads.
func (c *rowChecks) Advance(ctx context.Context) error {
	if !c.WithoutFeed() {
		err := c.catchUpOrOutage(ctx)
		if err == nil {
			c.byReads.Store(false)
		}
		if !errors.Is(err, errUnconfirmed) {
			return err
		}
	}
	if err := c.ping(ctx); err != nil {
		return err
	}
	c.byReads.Store(true)
	return nil
}

// ping fails if the database cannot be read, so that requests need not wait for their own reads to
// find that out.
func (c *rowChecks) ping(ctx context.Context) error {
	if time.Since(c.answered) < answerLasts {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.opts.ReadTimeout/10)
	defer cancel()
	if err := c.opts.Database.Read(lanes.With(ctx, lanes.Work{Access: true}), func(feed.Snapshot) error { return nil }); err != nil {
		return errors.Join(ErrRead, err)
	}
	c.answered = time.Now()
	return nil
}

func (c *rowChecks) Gather(mark func()) {
	if c.byReads.Load() {
		c.reads.hold(1)
		defer c.reads.hold(-1)
	}
	mark()
}

func (c *rowCheck) Mark() rowcheck.Mark {
	en := (*Entry)(c)
	shared := en.sharedEntry()
	switch {
	case c.e.rowChecks.byReads.Load(), en.expired():
	case shared.expired():
		shared.refresh()
		return (*checkMark)(en.Mark())
	case shared != nil && !shared.isSettled(), !en.isSettled():
		return (*checkMark)(en.Mark())
	case en.isUndecided():
	case !en.showsRows():
		return (*checkMark)(en.Mark()) // Its chooser may have yet to pass on a row that was granted.
	default:
		return nil
	}
	// The shared entry is left out: it may wait for the feed, and the read does not depend on it.
	en.refresh()
	return (*checkMark)(en.markOwn())
}

// isSettled reports whether a mark would pass at once. A barrier asks each subscriber's check up to
// a hundred times a second, and this saves it the marks.
func (en *Entry) isSettled() bool {
	en.mu.Lock()
	defer en.mu.Unlock()
	working := en.scheduled || len(en.jobs) > 0
	return !en.read.detached && !working && en.owed <= en.shown && !en.dead.Load()
}

func (en *Entry) isUndecided() bool {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	return en.undecided
}

func (en *Entry) showsRows() bool {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	return en.win != nil && en.win.Shown() > 0
}

// setUndecidedLocked reports whether the state of a row check has changed, which its holders must
// be told even if its window is the same. It ignores other entries. The caller holds logMu.
func (en *Entry) setUndecidedLocked(undecided bool) (changed bool) {
	if en.undecided == undecided || !en.ident.t.verdictOnly {
		return false
	}
	en.undecided = undecided
	return true
}

// checkMark implements [rowcheck.Mark].
type checkMark Mark

func (m *checkMark) Wait(ctx context.Context) error {
	if isClosed(m.done) {
		return m.err
	}
	_, _, err := (*Mark)(m).Wait(ctx)
	return err
}
