package live

import (
	"sync"

	"github.com/tidewire/tidewire/internal/live/window"
)

// workers is the queue from which the workers take entries with transactions to apply, and groups
// that are settled.
type workers struct {
	mu      sync.Mutex // taken after an entry's mu
	cond    sync.Cond
	queue   fifo[*Entry]
	settled []*group
	idle    int // workers that wait
	closed  bool
}

// scheduleLocked gives an entry to the workers, unless they have it already. The caller holds the
// entry's mu.
func (w *workers) scheduleLocked(en *Entry) {
	if !en.scheduled {
		en.scheduled = true
		w.push(en)
	}
}

func (w *workers) push(entries ...*Entry) {
	w.mu.Lock()
	for _, en := range entries {
		w.queue.push(en)
	}
	w.wakeLocked()
	w.mu.Unlock()
}

func (w *workers) settle(g *group) {
	w.mu.Lock()
	w.settled = append(w.settled, g)
	w.wakeLocked()
	w.mu.Unlock()
}

// wakeLocked wakes one worker if there is work. That worker wakes the next one.
func (w *workers) wakeLocked() {
	if w.idle > 0 && w.queue.len()+len(w.settled) > 0 {
		w.cond.Signal()
	}
}

func (w *workers) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.cond.Broadcast()
}

// run is one worker.
func (w *workers) run() {
	scratch := make([]window.Touch, 0, 4)
	for {
		w.mu.Lock()
		for w.queue.len() == 0 && len(w.settled) == 0 && !w.closed {
			w.idle++
			w.cond.Wait()
			w.idle--
		}
		if w.closed {
			w.mu.Unlock()
			return
		}
		if len(w.settled) > 0 {
			settled := w.settled
			w.settled = nil
			w.wakeLocked()
			w.mu.Unlock()
			for _, g := range settled {
				g.tell()
			}
			continue
		}
		en := w.queue.pop()
		w.wakeLocked()
		w.mu.Unlock()
		if en.work(scratch) {
			w.push(en)
		}
	}
}

// admit waits until fewer than [Options.Pending] transactions wait for workers.
func (e *Engine) admit() {
	if e.pending.Load() < int64(e.opts.Pending) {
		return
	}
	e.stats.held.Add(1)
	e.room.L.Lock()
	for e.pending.Load() >= int64(e.opts.Pending) && !e.stopping {
		e.room.Wait()
	}
	e.room.L.Unlock()
}

// unpend notes that n transactions no longer wait for a worker.
func (e *Engine) unpend(n int) {
	if n == 0 {
		return
	}
	if now := e.pending.Add(-int64(n)); now < int64(e.opts.Pending) && now+int64(n) >= int64(e.opts.Pending) {
		e.room.L.Lock()
		e.room.Broadcast()
		e.room.L.Unlock()
	}
}
