package fallback

import "github.com/tidewire/tidewire/wire"

// receiver is the place of one receive request in a link's backlog. The link's lock guards it.
type receiver struct {
	link    *link
	offset  uint64 // of the next byte
	expired bool
}

// receive acknowledges frames, and ends the previous receiver. A request that a later one has
// overtaken changes nothing, and its receiver gets nothing.
func (l *link) receive(after uint64, stream bool) (*receiver, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &receiver{link: l}
	if after < l.backlog.acknowledged {
		return r, nil
	}
	if after <= l.backlog.frames() {
		l.backlog.acknowledge(after)
	} else if l.state == linkOpen { // In later states, the frames may have been discarded.
		return nil, wire.Errorf(wire.CodeBodyInvalid, "after is %d, but only %d frames were sent", after, l.backlog.frames())
	} else {
		l.backlog.discard()
	}
	r.offset = l.backlog.offset
	l.receiver = r
	l.polls.Store(!stream)
	l.changed.Broadcast()
	return r, nil
}

// expire ends the wait for further frames.
func (r *receiver) expire() { r.link.change(func() { r.expired = true }) }

// next waits for frames or the close event, and passes them to write. It reports whether more may
// follow. It calls write at most once, and not with the link's lock.
func (r *receiver) next(write func(events []byte)) (more bool) {
	events, more := r.take()
	if len(events) == 0 {
		return false
	}
	write(events)
	l := r.link
	l.mu.Lock()
	defer l.mu.Unlock()
	l.backlog.lent--
	return more
}

// take waits for events, and counts them as lent if there are any.
func (r *receiver) take() (events []byte, more bool) {
	l := r.link
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.receiver == r {
		if frames := l.backlog.since(r.offset); len(frames) > 0 {
			r.offset += uint64(len(frames))
			l.backlog.lent++
			return frames, !r.expired
		}
		if l.state >= linkFlushed && len(l.closeEvent) > 0 {
			l.backlog.lent++
			return l.closeEvent, false
		}
		if l.state >= linkFlushed || r.expired {
			break
		}
		l.changed.Wait()
	}
	return nil, false
}
