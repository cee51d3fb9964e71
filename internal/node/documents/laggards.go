package documents

import "sync"

// laggards are the documents whose batches are committed apart from the groups. An insert waits
// while the application locks the row that it refers to, and must not hold up all other documents.
// Each laggard has one goroutine, which ends when its queue is empty.
type laggards struct {
	mu     sync.Mutex // guards queues
	queues map[*document][]*batch
}

// join queues a batch if its document is a laggard, and reports whether it is.
func (l *laggards) join(b *batch) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue, lags := l.queues[b.member.doc]
	if lags {
		l.queues[b.member.doc] = append(queue, b)
	}
	return lags
}

// add queues a batch, and reports whether its document has just become a laggard.
func (l *laggards) add(b *batch) (isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queues == nil {
		l.queues = map[*document][]*batch{}
	}
	queue, lags := l.queues[b.member.doc]
	l.queues[b.member.doc] = append(queue, b)
	return !lags
}

func (l *laggards) take(d *document) []*batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue := l.queues[d]
	if len(queue) == 0 {
		delete(l.queues, d)
	} else {
		l.queues[d] = nil
	}
	return queue
}

// commitApart takes the batches of a group that was too slow. If it did commit, their rows are
// stored twice, which does no harm.
func (s *Service) commitApart(batches []*batch) {
	for _, b := range batches {
		if s.laggards.add(b) {
			s.spawn(func() { s.runLaggard(b.member.doc) })
		}
	}
}

func (s *Service) runLaggard(d *document) {
	for {
		queue := s.laggards.take(d)
		if len(queue) == 0 {
			return
		}
		s.insertAll(queue, s.cfg.Timeout, func(late []*batch) { s.settleAll(late, errTooSlow) })
	}
}
