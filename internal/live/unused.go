package live

import "context"

// An entry that nobody uses still applies the changes that memory can decide, but it is not read
// again. When its turn comes, the read is deferred, and the entry is stale from then on. The next
// user wakes it, and gets it only after a read that began later, because its rows may have been
// revoked meanwhile.

// inUseLocked reports whether anybody would see what the entry reads.
func (en *Entry) inUseLocked() bool {
	return !en.read.released || en.outlet.watched()
}

func (en *Entry) setReleasedLocked(released bool) {
	en.read.released = released
	en.strategy().usedLocked()
}

// awaitedLocked reports whether the entry lacks the read without which Acquire does not return it.
// That read is never deferred: a caller that has timed out finds its result when it tries again.
func (en *Entry) awaitedLocked() bool { return en.ready != nil || en.shown < en.read.wokenState }

// deferLocked gives up the entry's queued read if nobody needs it, and reports whether it did.
func (en *Entry) deferLocked() bool {
	if en.inUseLocked() || en.awaitedLocked() || en.markWaitsLocked() {
		return false
	}
	en.read.deferRead()
	return true
}

// wakeLocked prepares an entry that nobody has used for its next user. If the entry lacks a read,
// that read is queued as a first read, and [Entry.awaitWoken] waits for it.
func (en *Entry) wakeLocked() {
	s := &en.read
	lacksRead := s.phase == readDeferred || s.queued()
	if !lacksRead || en.awaitedLocked() { // an awaited entry keeps its place in the queue
		return
	}
	s.deferRead() // gives up a place among the rereads
	en.oweLocked()
	s.wokenState = en.owed
	en.e.reads.requestLocked(en, en.debounceEndLocked())
}

// awaitWoken returns when the entry shows the read that [Entry.wakeLocked] has asked for, if any.
func (en *Entry) awaitWoken(ctx context.Context) error {
	en.mu.Lock()
	awaited := en.awaitedLocked()
	en.mu.Unlock()
	if !awaited {
		return nil
	}
	_, _, err := en.Mark().Wait(ctx)
	return err
}
