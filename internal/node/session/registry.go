package session

import "sync"

// registry has every session that has not ended, also while its connection closes: the hub no
// longer lists that. It is a list through the sessions, so that an idle one costs two pointers.
type registry struct {
	mu    sync.Mutex // guards below, and next and previous of all sessions
	first *Session
}

func (r *registry) add(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.next = r.first; s.next != nil {
		s.next.previous = s
	}
	r.first = s
}

func (r *registry) remove(s *Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.next != nil {
		s.next.previous = s.previous
	}
	if s.previous != nil {
		s.previous.next = s.next
	} else {
		r.first = s.next
	}
}

// of returns the sessions of an actor.
func (r *registry) of(actor string) (all []*Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for s := r.first; s != nil; s = s.next {
		if s.Actor().ID == actor {
			all = append(all, s)
		}
	}
	return all
}
