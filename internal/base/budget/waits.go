package budget

import "sync/atomic"

// Waits bounds the commands that wait for what may hang: a guard, a store, whoever checks tokens.
// Each of these is a [Line]. A line may take as many places as it leaves free, so one that hangs
// leaves places to the others. A nil Waits has no bound.
type Waits struct{ free atomic.Int64 }

// Line counts the commands that wait for one thing.
type Line struct{ n atomic.Int64 }

// NewWaits returns free places.
func NewWaits(places int) *Waits {
	w := &Waits{}
	w.free.Store(int64(places))
	return w
}

// Enter takes a place for a command that waits in a line. If there is none, ok is false, unless the
// command must be served. The caller calls leave when the wait is over.
func (w *Waits) Enter(l *Line, must bool) (leave func(), ok bool) {
	if w == nil {
		return func() {}, true
	}
	leave = func() {
		l.n.Add(-1)
		w.free.Add(1)
	}
	if l.n.Add(1) > w.free.Add(-1)+1 && !must {
		leave()
		return nil, false
	}
	return leave, true
}
