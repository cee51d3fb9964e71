package endpoints

import (
	"maps"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
	"github.com/tidewire/tidewire/wire"
)

// This file takes back the ticket of a page whose request has acted after its response. That write
// would signal the page, whose refresh would then repeat it. The adapter's report may come before
// the page subscribes, or afterwards.

const (
	// lateHeader makes a request for a ticket the report of what has followed a page's response. It
	// has that page's ticket.
	lateHeader = "Tidewire-Late"
	// lateLife is how long a report waits for its page, and maxLate how many may wait.
	lateLife, maxLate = 5 * time.Minute, 1000
	// maxLateActions bounds the memory of a report. A page with more gets no notice.
	maxLateActions = 20
)

// ticketID tells the tickets of a cluster apart.
type ticketID struct {
	issuer     uint32
	issuedUnix int64
}

func (t *ticket) id() ticketID { return ticketID{t.issuer, t.issuedUnix} }

// lateReport says that a page has acted.
type lateReport struct {
	at time.Time
	// actions are its writes. They are nil if the page must get no notice.
	actions []analysis.Action
}

// lateReports may be used concurrently.
type lateReports struct {
	mu       sync.Mutex // guards below
	byTicket map[ticketID]lateReport
	hasNew   bool
}

func (l *lateReports) add(id ticketID, report lateReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byTicket == nil {
		l.byTicket = map[ticketID]lateReport{}
	}
	if len(l.byTicket) == maxLate {
		maps.DeleteFunc(l.byTicket, func(_ ticketID, r lateReport) bool { return time.Since(r.at) > lateLife })
	}
	if len(l.byTicket) < maxLate {
		l.byTicket[id] = report
		l.hasNew = true
	}
}

func (l *lateReports) of(id ticketID) (lateReport, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	report, isKnown := l.byTicket[id]
	return report, isKnown
}

// takeNews reports whether a report has come since the last call.
func (l *lateReports) takeNews() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	hasNew := l.hasNew
	l.hasNew = false
	return hasNew
}

// judgeLate answers a report with paused if its page has acted, and otherwise with none.
func (s *Service) judgeLate(in *request) response {
	d := s.draftOf(in)
	why, hasActed := s.whyPaused(in, d)
	if !hasActed {
		return withoutTicket("none")
	}
	s.notePause(in, why)
	report := lateReport{at: in.received}
	if in.acted == "" && canBeWatched(d.actions) && len(d.actions) <= maxLateActions {
		report.actions = d.actions
	}
	if t := s.sealer.open(in.lateTicket); t.issuedUnix != 0 { // Otherwise it is unreadable.
		s.late.add(t.id(), report)
		nudge(s.inbox.wake)
	}
	return withoutTicket(pausedTicket)
}

// pauseIfLate tells a subscription's page to stop refreshing if it has acted, and makes it a
// watcher. A later report may add further writes.
func (m *matcher) pauseIfLate(sub *subscription) {
	report, hasActed := m.late.of(sub.ticket)
	if !hasActed {
		return
	}
	if !sub.isWatcher {
		sub.tell(wire.TypePaused)
	}
	if report.actions == nil || sub.state != waiting {
		m.endWatcher(sub, false)
		return
	}
	read := map[row.Name]*row.Table{}
	for _, at := range sub.postings {
		if table := m.tables.current().table(at.path.table()); table != nil {
			read[at.path.table()] = table.Table
		}
	}
	sub.isWatcher = true
	sub.ownWrites = withActions(sub.ownWrites, report.actions, read)
	sub.expires = sub.since.add(fullLife)
}
