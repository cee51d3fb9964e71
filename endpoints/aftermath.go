package endpoints

import (
	"slices"
	"sync"
	"time"
)

const (
	// aftermathLife bounds how long a write counts as late, since a worker may keep the context of
	// the request that has started it.
	aftermathLife = 30 * time.Second
	// gatherTime is how long a report waits for further writes. It should beat their signal.
	gatherTime = 2 * time.Millisecond
)

// aftermath gets the statements that follow a response's ticket. Its route remembers the writes
// among them. If the response is a page with a ticket, Tidewire also gets those that it has not
// judged. It may be used concurrently.
type aftermath struct {
	client *client
	from   origin
	began  time.Time

	mu       sync.Mutex  // guards below
	ticket   string      // empty until reportFor
	judged   []string    // the texts for which Tidewire has issued that ticket
	writes   []lateWrite // one of each form
	reported int         // how many of them have been taken for a report
}

func (a *aftermath) add(s statement) {
	if time.Since(a.began) > aftermathLife || !write.MatchString(s.sql) {
		return
	}
	s = s.bounded()
	w := lateWrite{statement: s, form: formOf(s.sql)}
	a.client.routes.remember(a.from.route, w)
	a.mu.Lock()
	defer a.mu.Unlock()
	isKnown := slices.ContainsFunc(a.writes, func(other lateWrite) bool { return other.form == w.form })
	if isKnown || len(a.writes) == maxLateWrites {
		return
	}
	isFirstOfReport := len(a.writes) == a.reported
	a.writes = append(a.writes, w)
	if isFirstOfReport && a.ticket != "" {
		time.AfterFunc(gatherTime, a.report)
	}
}

// reportFor begins the reports for a page's ticket, which Tidewire has issued for some statements.
func (a *aftermath) reportFor(ticket string, judged []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ticket = ticket
	a.judged = judged
	if len(a.writes) > 0 {
		time.AfterFunc(0, a.report)
	}
}

// report sends all that Tidewire has not judged, if any of it is new. Each report replaces the
// last one.
func (a *aftermath) report() {
	from := a.from
	a.mu.Lock()
	from.lateFor = a.ticket
	judged, writes, reported := a.judged, a.writes, a.reported
	a.reported = len(a.writes)
	a.mu.Unlock()

	judgedForms := formsOf(judged)
	isLacking := func(w lateWrite) bool { return !slices.Contains(judgedForms, w.form) }
	if !slices.ContainsFunc(writes[reported:], isLacking) {
		return
	}
	lacking := newRecording()
	for _, w := range writes {
		if isLacking(w) {
			lacking.add(w.statement)
		}
	}
	a.client.ask(lacking.closeFor(nil), from)
}
