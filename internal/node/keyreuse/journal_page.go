package keyreuse

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// pageEvents bounds the events of a page.
const pageEvents = 1000

// page is one row of the journal. It has either events or an overflow.
type page struct {
	Events   []pagedEvent   `json:"events,omitempty"`
	Overflow *pagedOverflow `json:"overflow,omitempty"`
}

// pagedEvent is the stored form of a [rowEvent].
type pagedEvent struct {
	Key          string    `json:"key,omitempty"`
	Op           feed.Op   `json:"op"`
	Columns      digests   `json:"columns,omitempty"`
	Created      creation  `json:"created,omitzero"`
	Position     []byte    `json:"position"`
	DeletedBy    time.Time `json:"deletedBy"`
	UnrecordedBy time.Time `json:"unrecordedBy,omitzero"`
	WithRelated  bool      `json:"withRelated,omitempty"`
	Grants       []string  `json:"grants,omitempty"`
	Replayed     bool      `json:"replayed,omitempty"`

	Replaced *pagedReplacement `json:"replaced,omitempty"`
}

// pagedReplacement marks a save.
type pagedReplacement struct {
	ReceivedAt time.Time `json:"receivedAt"`
}

// pagedOverflow is the stored form of an [overflow].
type pagedOverflow struct {
	Seed     string      `json:"seed,omitempty"`
	Deleted  bloomFilter `json:"deleted,omitempty"`
	Spared   bloomFilter `json:"spared,omitempty"`
	Count    int         `json:"count,omitempty"`
	Deletion pagedEvent  `json:"deletion"`
}

func parsePage(text string) (p page, _ error) {
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return p, err
	}
	if f := p.Overflow; f != nil && !(f.Deleted.isValid() && f.Spared.isValid()) {
		return p, errors.New("its filter has the wrong size")
	}
	return p, nil
}

func (e rowEvent) paged(key string) pagedEvent {
	p := pagedEvent{
		Key: key, Op: e.op, Columns: e.columns, Created: e.created, Position: []byte(e.position), DeletedBy: e.deletedBy,
		UnrecordedBy: e.unrecordedBy, WithRelated: e.withRelated, Grants: e.grants, Replayed: e.replayed,
	}
	if e.isSave {
		p.Replaced = &pagedReplacement{e.receivedAt}
	}
	return p
}

func (p pagedEvent) event() rowEvent {
	e := rowEvent{
		op: p.Op, columns: p.Columns, created: p.Created, position: feed.Position(p.Position), deletedBy: p.DeletedBy,
		unrecordedBy: p.UnrecordedBy, withRelated: p.WithRelated, grants: p.Grants, replayed: p.Replayed,
		isJournaled: true, isRecovered: true,
	}
	if r := p.Replaced; r != nil {
		e.receivedAt = r.ReceivedAt
		e.isSave = true
	}
	return e
}

func (p pagedEvent) matches(e rowEvent) bool {
	return e.op == p.Op && e.position == feed.Position(p.Position)
}

func (p *pagedOverflow) matches(f *overflow) bool {
	return f.seed == p.Seed && f.count == p.Count && p.Deletion.matches(f.deletion)
}

func (p page) positions() (all []feed.Position) {
	if p.Overflow != nil {
		all = append(all, feed.Position(p.Overflow.Deletion.Position))
	}
	for _, e := range p.Events {
		all = append(all, feed.Position(e.Position))
	}
	slices.Sort(all)
	return slices.Clone(slices.Compact(all))
}

// duePages returns what the journal lacks of a rule. While the node runs, that leaves out a queue
// that is moving, and a filter that still grows, since both can be large.
func (l *Ledger) duePages(scope string, p phase) (pages []page) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isDue := func(e rowEvent) bool {
		return !e.isJournaled && (p == stopping || time.Since(cmp.Or(e.deletedBy, e.receivedAt)) >= journalDelay)
	}
	if p == stopping || l.failing[scope] || time.Since(l.progressAt) >= journalDelay {
		for chunk := range slices.Chunk(l.waitingEventsLocked(scope, isDue), pageEvents) {
			pages = append(pages, page{Events: chunk})
		}
	}
	for _, f := range l.overflows[scope] {
		if isDue(f.deletion) && (p == stopping || !f.isGrowing()) {
			stored := pagedOverflow{f.seed, slices.Clone(f.deleted), slices.Clone(f.spared), f.count, f.deletion.paged("")}
			pages = append(pages, page{Overflow: &stored})
		}
	}
	return pages
}

// waitingEventsLocked returns the due deletions and replacements of a rule, and the inserts that
// have followed them.
func (l *Ledger) waitingEventsLocked(scope string, isDue func(rowEvent) bool) (events []pagedEvent) {
	for id, b := range l.backlogs {
		first := slices.IndexFunc(b.events, func(e rowEvent) bool { return isDeletion(e) || e.isSave })
		if id.scope != scope || first < 0 {
			continue
		}
		for _, e := range b.events[first:] {
			if e.isJournaled || !insertsOrDeletes(e) {
				continue
			}
			if !isDue(e) {
				break
			}
			events = append(events, e.paged(id.key))
		}
	}
	return events
}

func (l *Ledger) markWritten(scope, id string, p page) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.journalLocked(scope).pages[id] = p.positions()
	for _, written := range p.Events {
		if e := l.queuedLocked(scope, written); e != nil {
			e.isJournaled = true
		}
	}
	for _, f := range l.overflows[scope] {
		if p.Overflow != nil && p.Overflow.matches(f) {
			f.deletion.isJournaled = true
		}
	}
}

// queuedLocked returns nil unless an event of a page is in its backlog.
func (l *Ledger) queuedLocked(scope string, p pagedEvent) *rowEvent {
	b := l.backlogs[rowID{scope, p.Key}]
	if b == nil {
		return nil
	}
	if i := slices.IndexFunc(b.events, p.matches); i >= 0 {
		return &b.events[i]
	}
	return nil
}

// queuePage skips what the node has already, since each node writes the deletions that it has seen.
func (l *Ledger) queuePage(scope, id string, p page) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := l.journalLocked(scope)
	if _, known := j.pages[id]; known {
		return
	}
	j.pages[id] = p.positions()
	for _, e := range p.Events {
		if l.queuedLocked(scope, e) == nil {
			l.queueLocked(rowID{scope, e.Key}, e.event())
		}
	}
	if f := p.Overflow; f != nil {
		l.addOverflowLocked(scope, &overflow{
			seed: f.Seed, deleted: f.Deleted, spared: f.Spared, count: f.Count, deletion: f.Deletion.event(),
		})
		l.unverifyRecordsLocked()
	}
}
