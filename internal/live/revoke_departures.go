package live

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/live/window"
)

// departures follows the rows that have left a result, for as long as a client may hold the frame
// that removes them. The feed no longer routes their changes to that result, so nothing else would
// end the client's wait when they are revoked.
//
// It is empty whenever all groups are settled. On a node that is never so quiet, it keeps what the
// last two periods of [timing.MaxLate] have added.
type departures struct {
	mu      sync.Mutex // guards below; taken after all other locks
	open    int        // the groups that are not settled
	last    uint64     // the highest number of a group
	settled uint64     // no client holds a commit up to this one
	// recent has the last transactions, because the feed may be ahead of the worker that removes a
	// row. It lacks some of those that followed the commits up to forgotten.
	recent      []recentTx
	forgotten   uint64
	recentBytes int

	present, previous period
	presentSince      time.Time
}

// period is what [departures] has collected in one [timing.MaxLate].
type period struct {
	departed departuresByRules
	updated  map[tableRow]bool // by transactions that concerned several results
}

type tableRow struct {
	table row.Name
	key   row.Value
}

// updatedRows yields nothing for a transaction that is too large to be examined.
func updatedRows(tx *feed.Tx) iter.Seq[tableRow] {
	return func(yield func(tableRow) bool) {
		if len(tx.Changes) > maxExamined {
			return
		}
		for _, ch := range tx.Changes {
			if ch.Op == feed.Update && !yield(tableRow{ch.Table.Identity(), ch.Table.KeyOf(ch.New)}) {
				return
			}
		}
	}
}

// recentTx has the number of the transaction's group, or else that of the last group before it.
type recentTx struct {
	tx     *feed.Tx
	commit uint64
	bytes  int
}

// These bound how far the feed may be ahead before a removal counts as a revocation.
const (
	maxRecent      = 256
	maxRecentBytes = 16 << 20
)

// departure is what one frame has taken from a result.
type departure struct {
	en     *Entry
	commit uint64 // the frame is held for as long as this commit is
	// rows are the versions that clients show. For totals they are the rows of the source.
	rows map[row.Value]row.Row
}

// departed has the departures of the entries of one plan.
type departed struct {
	all   []*departure
	byKey map[row.Value][]*departure
}

type departuresByRules map[*ruleInputs]*departed

// endangered is a departure that a transaction may have revoked.
type endangered struct {
	*departure
	risk risk
}

func (d *departures) groupOpened(commit uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open++
	d.last = max(d.last, commit)
}

func (d *departures) groupSettled() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open--
	if d.open == 0 {
		d.settled = d.last
		d.recent = nil
		d.recentBytes = 0
		d.present = period{}
		d.previous = period{}
	}
}

// updatesAgain reports whether a client may hold an earlier update of a row of a transaction.
func (d *departures) updatesAgain(tx *feed.Tx) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open == 0 {
		return false
	}
	for r := range updatedRows(tx) {
		if d.present.updated[r] || d.previous.updated[r] {
			return true
		}
	}
	return false
}

// commit ends the waits for the departures that a transaction may revoke. The feed's goroutine
// calls it after it has made the transaction's group, and before any worker has its jobs.
func (d *departures) commit(tx *feed.Tx, concernsSeveral bool) {
	for _, e := range d.note(tx, concernsSeveral) {
		e.endWaits()
	}
}

// note remembers a transaction, and returns the departures that it endangers.
func (d *departures) note(tx *feed.Tx, concernsSeveral bool) []endangered {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open == 0 {
		return nil
	}
	d.rememberLocked(tx)
	if time.Since(d.presentSince) > timing.MaxLate.Duration() {
		d.previous = d.present
		d.present = period{}
		d.presentSince = time.Now()
	}
	if concernsSeveral {
		d.present.noteUpdates(tx)
	}
	return append(d.previous.departed.endangeredBy(tx), d.present.departed.endangeredBy(tx)...)
}

func (p *period) noteUpdates(tx *feed.Tx) {
	for r := range updatedRows(tx) {
		if p.updated == nil {
			p.updated = map[tableRow]bool{}
		}
		p.updated[r] = true
	}
}

func (d *departures) rememberLocked(tx *feed.Tx) {
	added := recentTx{commit: d.last}
	if len(tx.Changes) <= maxExamined { // A larger one would not be examined.
		added.tx = tx
		for _, ch := range tx.Changes {
			added.bytes += changeBytes(ch.Old, ch.New)
		}
	}
	d.recent = append(d.recent, added)
	d.recentBytes += added.bytes
	for len(d.recent) > maxRecent || d.recentBytes > maxRecentBytes {
		d.forgotten = d.recent[0].commit
		d.recentBytes -= d.recent[0].bytes
		d.recent[0] = recentTx{}
		d.recent = d.recent[1:]
	}
}

// endangeredBy also removes the plans of which no wait is left.
func (all departuresByRules) endangeredBy(tx *feed.Tx) (found []endangered) {
	for rules, of := range all {
		if toAny := rules.riskToDeparted(tx, nil); toAny.exists() {
			for _, left := range of.all {
				found = append(found, endangered{left, toAny})
			}
			delete(all, rules)
			continue
		}
		changed := map[*departure]bool{}
		for key := range newVersions(rules.subject(), tx) {
			for _, left := range of.byKey[key] {
				changed[left] = true
			}
		}
		for left := range changed {
			found = append(found, endangered{left, rules.riskToDeparted(tx, left.rows)})
		}
	}
	return found
}

// newVersions yields the rows of a table that a transaction writes, with their keys.
func newVersions(t *row.Table, tx *feed.Tx) iter.Seq2[row.Value, row.Row] {
	return func(yield func(row.Value, row.Row) bool) {
		for _, ch := range tx.Changes {
			if ch.New == nil || ch.Table.Identity() != t.Identity() {
				continue
			}
			order, fits := layout.Of(t, ch.Table)
			if !fits {
				continue
			}
			if now := order.Apply(ch.New); !yield(t.KeyOf(now), now) {
				return
			}
		}
	}
}

// add follows a departure, and returns the risk of the transactions that have overtaken it.
func (d *departures) add(rules *ruleInputs, left *departure) risk {
	d.mu.Lock()
	defer d.mu.Unlock()
	if left.commit <= d.settled {
		return risk{}
	}
	own := slices.IndexFunc(d.recent, func(r recentTx) bool { return r.commit == left.commit })
	if own < 0 || left.commit <= d.forgotten {
		return risk{scope: anyRow}
	}
	missed := left.catchUp(rules, d.recent[own:])
	d.present.follow(rules, left)
	return missed
}

func (p *period) follow(rules *ruleInputs, left *departure) {
	if p.departed == nil {
		p.departed = departuresByRules{}
	}
	if p.departed[rules] == nil {
		p.departed[rules] = &departed{byKey: map[row.Value][]*departure{}}
	}
	of := p.departed[rules]
	of.all = append(of.all, left)
	for key := range left.rows {
		of.byKey[key] = append(of.byKey[key], left)
	}
}

// catchUp returns the risk of some transactions, except for the first, which is its own commit.
// Totals do not know their rows, so they follow all that these transactions have written.
func (left *departure) catchUp(rules *ruleInputs, since []recentTx) (missed risk) {
	isTotal := rules.q.Definition.Derived()
	for i, r := range since {
		switch {
		case r.tx == nil && (i > 0 || isTotal), isTotal && len(left.rows) > maxExamined:
			return risk{scope: anyRow}
		case i > 0:
			missed.add(rules.riskToDeparted(r.tx, left.rows))
		}
		if isTotal {
			maps.Insert(left.rows, newVersions(rules.subject(), r.tx))
		}
	}
	return missed
}

func (e endangered) endWaits() {
	if e.risk.exists() {
		e.en.mu.Lock()
		defer e.en.mu.Unlock()
		e.en.late.alarmLocked(e.en, e.risk, e.commit)
	}
}

// noteDepartures is called by the entry's worker after it has published the frame of some steps.
func noteDepartures(en *Entry, steps []window.Op) {
	if en.late.lastCommit == 0 || commitHooks(en.e) == nil || !assessesRisks(en) {
		return
	}
	if age := time.Duration(clockMillis(en.e)-en.late.lastMillis) * time.Millisecond; age > timing.MaxLate.Duration() {
		return
	}
	en.mu.Lock()
	rules := en.plan.rules
	inUse := en.inUseLocked()
	en.mu.Unlock()
	q := en.win.Query
	// A changed total or include may have lost a row too.
	composite := q.Definition.Derived() || len(q.Nested) > 0
	takes := func(o window.Op) bool { return o.Key != nil || composite && o.Old != nil }
	if !inUse || !rules.apply() || !slices.ContainsFunc(steps, takes) {
		return
	}
	left := &departure{en: en, commit: en.late.lastCommit, rows: map[row.Value]row.Row{}}
	if !q.Definition.Derived() {
		if q.Table != rules.q.Table { // The table was altered, and the new epoch ends all waits.
			return
		}
		for _, o := range steps {
			if o.Key != nil {
				left.rows[q.Table.KeyOf(o.Key)] = o.Key
			}
		}
	}
	missed := en.e.departures.add(rules, left)
	endangered{left, missed}.endWaits()
}
