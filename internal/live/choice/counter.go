package choice

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/oldrows"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/query"
)

// Counter has the totals of one query whose rule has proofs, such as "my visible tasks by status".
//
// A total holds neither the rows that it counts nor their proofs. So the counter collects the
// transactions that may change a total, and reads what decides their rows once for all totals, in a
// [Count]. Each total then gets an [Answer]: the rows that may have entered or left it, with their
// proofs before and after these transactions. It decides them by its actor's own rows.
//
// One count runs at a time, and the next collects meanwhile. A count has at most 20,000 changes of
// 16 MiB, and 1,000 changed rows to probe for. Beyond that, the totals are read again.
type Counter struct {
	directory
	out       TotalReceiver
	oldRows   *oldrows.Store
	releases  []func()
	byColumns *route.Index[Total]
	narrowed  bool  // see [query.Choice.Narrowed]
	ruled     []int // the columns of the counted table that the rule reads

	running, next *Count // either may be nil
	counts        uint64 // the number of the last one that has begun
}

// TotalReceiver gets what a counter has found.
type TotalReceiver interface {
	// Expect gives a total its next answer, which may not be ready yet.
	Expect(t *Total, a *Answer)
	// Outdate says that a total has to be read.
	Outdate(t *Total, why Outdating)
}

// Outdating says why a total has to be read. It may have lost access to some rows in each case.
type Outdating uint8

// The reasons.
const (
	// Undecided means that the counter cannot tell in time which rows have changed for it.
	Undecided Outdating = iota
	// Altered means that a table is not as described.
	Altered
	// Unprovable means that the feed lacks the old rows that proofs need, and will go on doing so.
	Unprovable
)

// Total is one result.
type Total struct {
	// Owner is the caller's.
	Owner any

	list     *List
	columns  *query.Bound // what the own columns of a counted row meet
	postings route.Postings[Total]
	first    uint64 // the number of the first count that is for it
}

// Answer is what one count has found for one total.
type Answer struct {
	// Deltas may be read once Ready is closed.
	Deltas []*Delta
	Ready  <-chan struct{}
}

// Delta is a row of the counted table before and after the transactions of a count. Totals share
// it.
type Delta struct {
	Old, New Version
	// MayRevoke means that the row still exists, and that something which its rule reads has
	// changed.
	MayRevoke bool
	// SameProofs means that no row of a proof has changed, so only its own columns can revoke.
	SameProofs bool
}

// Version is a row with its proofs. Row is nil if it does not exist, or no total can count it.
type Version struct {
	Row    row.Row
	Proofs *query.Evidence
	// Partial means that a proof has more rows than are read.
	Partial bool
}

// NewCounter returns a counter without totals. The caller closes it.
func NewCounter(p *query.Proved, oldRows *oldrows.Store, out TotalReceiver) *Counter {
	c := &Counter{directory: newDirectory(p), out: out, oldRows: oldRows, narrowed: p.Choice.Narrowed}
	c.byColumns = route.New[Total](c.q.Table)
	c.ruled = c.q.RuleColumns()
	for _, q := range c.queries() {
		c.releases = append(c.releases, oldRows.Need(q.Table, q.Reads))
	}
	return c
}

// queries returns the query of each proof, and then that of the counted rows.
func (d *directory) queries() (all []*query.Query) {
	for _, t := range d.tables {
		all = append(all, t.proof.Query)
	}
	return append(all, d.q)
}

// Close releases what the counter needs, and ends a count that has not begun.
func (c *Counter) Close() {
	for _, release := range c.releases {
		release()
	}
	c.Forget()
	if c.next != nil {
		close(c.next.done)
		c.next = nil
	}
}

// NewTotal returns a total for [Counter.Add], from the actor's own rows. It needs no lock.
func NewTotal(owner any, p *query.Proved, own *depend.Tracker) (t *Total, err error) {
	t = &Total{Owner: owner}
	t.list, err = NewList(t, p, own)
	if err != nil {
		return nil, err
	}
	t.columns, err = own.Sets().Route()
	return t, err
}

func totalOf(l *List) *Total { return l.Owner.(*Total) }

// Add begins to follow a total. missed are the transactions so far that its read lacks. It reports
// whether these add to [Counter.Endangered].
func (c *Counter) Add(t *Total, missed []*feed.Tx) (endangers bool) {
	c.directory.Add(t.list)
	c.byColumns.Add(t, &t.postings, t.columns.Access())
	t.first = c.counts + 1
	var own []logged
	for _, tx := range missed {
		changes, lost := c.changesOf(tx)
		if lost != nothingLost {
			c.out.Outdate(t, outdatingOf(lost))
			return false
		}
		own = append(own, changes...)
	}
	if c.next == nil && !slices.ContainsFunc(own, logged.matters) {
		return false
	}
	next := c.collecting()
	next.joined[t] = &history{own: own, from: len(next.log)}
	next.note(own)
	c.checkBounds()
	return slices.ContainsFunc(own, c.endangers)
}

// Remove undoes Add, and reports whether the total was the last.
func (c *Counter) Remove(t *Total) (last bool) {
	c.byColumns.Remove(&t.postings)
	return c.directory.Remove(t.list)
}

// Commit takes a transaction with the old rows that memory has. It reports whether that adds to
// [Counter.Endangered].
func (c *Counter) Commit(tx *feed.Tx) (endangers bool) {
	changes, lost := c.changesOf(tx)
	if lost == oldRowsLost && slices.ContainsFunc(c.queries(), c.loadsOldRows) {
		lost = rowsLost
	}
	if lost != nothingLost {
		c.outdateAll(outdatingOf(lost))
		return false
	}
	defer c.checkBounds()
	if c.running != nil {
		c.running.follow(changes)
	}
	if c.next == nil && !slices.ContainsFunc(changes, logged.matters) {
		return false
	}
	next := c.collecting()
	next.log = append(next.log, changes...)
	next.note(changes)
	for _, change := range changes {
		if change.table == nil && c.narrowed { // Their clients then show the row and its total together.
			c.forEachMatching(change.Old, c.Await)
			c.forEachMatching(change.New, c.Await)
		}
	}
	return slices.ContainsFunc(changes, c.endangers)
}

func (c *Counter) loadsOldRows(q *query.Query) bool { return c.oldRows.Loads(q.Table) }

func outdatingOf(lost loss) Outdating {
	switch lost {
	case tableAltered:
		return Altered
	case oldRowsLost:
		return Unprovable
	}
	return Undecided
}

// changesOf returns the changes of a transaction in the columns that the query reads.
func (c *Counter) changesOf(tx *feed.Tx) (all []logged, _ loss) {
	for i, q := range c.queries() {
		changes, lost := changesOf(tx, q.Table)
		if lost != nothingLost {
			return nil, lost
		}
		var table *proofTable
		if i < len(c.tables) {
			table = c.tables[i]
		}
		// A key that the transaction has deleted first may be referred to by older rows.
		deletes := slices.ContainsFunc(changes, func(change Change) bool { return change.New == nil })
		for _, change := range changes {
			if depend.Unchanged(q, change.Old, change.New, change.Op) {
				continue
			}
			if change.Old != nil {
				change.New = depend.Filled(q, change.New, change.Old)
			}
			if !change.Old.Complete(q.Reads) || !change.New.Complete(q.Reads) {
				return nil, oldRowsLost
			}
			l := keep(table, q, change)
			if table == nil {
				l.mayCount = c.anyMayCount(l.Old) || c.anyMayCount(l.New)
			} else if change.Op != feed.Insert || !table.Referenced || deletes {
				l.causes = slices.DeleteFunc([]row.Row{l.Old, l.New}, func(r row.Row) bool { return !c.anyDependsOn(table, r) })
			}
			all = append(all, l)
		}
	}
	return all, nothingLost
}

// keep copies a change, because the rows of the feed are parts of larger messages.
func keep(table *proofTable, q *query.Query, c Change) logged {
	l := logged{table: table, Change: Change{Op: c.Op, Old: held.Row(c.Old, q.Reads), New: held.Row(c.New, q.Reads)}}
	if l.New != nil {
		l.Key = q.Table.KeyOf(l.New)
	} else {
		l.Key = q.Table.KeyOf(l.Old)
	}
	return l
}

// forEachMatching calls f for the totals that may count a row, by its own columns. The row may be
// nil.
func (c *Counter) forEachMatching(r row.Row, f func(*Total)) {
	if r == nil || !mayMatch(c.filter, r) {
		return
	}
	c.byColumns.Candidates(nil, r, func(t *Total, _ route.Verdict) {
		if mayMatch(t.columns, r) {
			f(t)
		}
	})
}

func (c *Counter) anyMayCount(r row.Row) (found bool) {
	if !c.narrowed {
		return r != nil && mayMatch(c.filter, r)
	}
	c.forEachMatching(r, func(*Total) { found = true })
	return found
}

// anyDependsOn reports whether a row of a proof's table, which may be nil, may matter to a total.
func (c *Counter) anyDependsOn(t *proofTable, r row.Row) bool {
	return r != nil && (!t.Selective || len(c.appendMatching(nil, t.filing, r)) > 0)
}

// Busy reports whether some total may lack a commit that the counter has received.
func (c *Counter) Busy() bool { return c.running != nil || c.next != nil }

// Await gives a total the answers for all that the counter has received so far.
func (c *Counter) Await(t *Total) {
	for _, count := range [...]*Count{c.running, c.next} {
		if count != nil {
			c.answerOf(count, t)
		}
	}
}

// answerOf returns the answer of a count for a total, which it passes on when it is new. It is nil
// if the total was read after the count had begun.
func (c *Counter) answerOf(count *Count, t *Total) *Answer {
	if count.answers[t] == nil && t.first <= count.number {
		count.answers[t] = &Answer{Ready: count.done}
		c.out.Expect(t, count.answers[t])
	}
	return count.answers[t]
}

// revocable returns the versions of a changed row by which totals may have lost access, if they
// name their totals without a read.
func (c *Counter) revocable(l logged) []row.Row {
	switch {
	case l.table == nil && c.narrowed && l.mayCount && c.changesRule(l.Old, l.New):
		return []row.Row{l.Old}
	case l.table == nil || !l.table.Narrowed:
		return nil
	case l.table.Negated && l.New != nil, !l.table.Negated && l.Old != nil:
		return l.causes
	}
	return nil
}

// changesRule reports whether two versions of a counted row exist and differ in what the rule
// reads.
func (c *Counter) changesRule(old, now row.Row) bool {
	return old != nil && now != nil && slices.ContainsFunc(c.ruled, func(i int) bool { return old[i] != now[i] })
}

func (c *Counter) endangers(l logged) bool { return len(c.revocable(l)) > 0 }

// Endangered returns the totals that may have lost access by what is yet to be counted. It leaves
// out the changes that could concern any tenant, such as those of a table that no own row narrows.
func (c *Counter) Endangered() []*Total {
	all := map[*Total]bool{}
	for _, l := range slices.Concat(c.running.changes(), c.next.changes()) {
		for _, r := range c.revocable(l) {
			c.forEachConcerned(l.table, r, func(t *Total) { all[t] = true })
		}
	}
	return slices.Collect(maps.Keys(all))
}

// forEachConcerned calls f for the totals to which a row may matter. A nil table is the counted
// one.
func (c *Counter) forEachConcerned(table *proofTable, r row.Row, f func(*Total)) {
	if table == nil {
		c.forEachMatching(r, f)
		return
	}
	for _, l := range c.appendMatching(nil, table.filing, r) {
		f(totalOf(l))
	}
}

func (c *Counter) collecting() *Count {
	if c.next == nil {
		c.next = newCount(c, c.counts+1)
	}
	return c.next
}

func (c *Counter) checkBounds() {
	if c.running.overflows() || c.next.overflows() {
		c.outdateAll(Undecided)
	}
}

// Forget drops what the counts would pass on. The caller has all totals read again.
func (c *Counter) Forget() {
	if c.running != nil {
		c.running.void = true
	}
	if c.next != nil {
		c.next.empty()
	}
}

func (c *Counter) outdateAll(why Outdating) {
	c.Forget()
	for l := range c.lists {
		c.out.Outdate(totalOf(l), why)
	}
}

// Begin returns the next count, or nil if there is none. The previous one has ended.
func (c *Counter) Begin() *Count {
	c.running = c.next
	c.next = nil
	if c.running != nil {
		c.counts++
	}
	return c.running
}

// End passes on what the running count has found. If it has failed, all totals are read instead.
// The answers are ready when End returns.
func (c *Counter) End(failed bool) {
	count := c.running
	defer close(count.done)
	if failed && !count.void {
		c.outdateAll(Undecided)
	}
	c.running = nil
	if count.void {
		return
	}
	outdated := c.concernedByCuts(count)
	for _, d := range count.deltas {
		c.passOn(count, d)
	}
	for t, h := range count.joined {
		if _, open := c.lists[t.list]; open && len(h.deltas) > 0 {
			c.answerOf(count, t).Deltas = h.deltas
		}
	}
	for t := range outdated {
		c.out.Outdate(t, Undecided)
		if a := count.answers[t]; a != nil {
			a.Deltas = nil // Its worker may have the answer already, which lacks some rows.
		}
	}
}

// concernedByCuts returns the totals for which a probe has found more rows than it reads.
func (c *Counter) concernedByCuts(count *Count) map[*Total]bool {
	all := map[*Total]bool{}
	for id, p := range count.probes {
		if !p.cut {
			continue
		}
		for _, cause := range p.causes {
			c.forEachConcerned(id.table, cause, func(t *Total) { all[t] = true })
		}
	}
	return all
}

// passOn adds a delta to the answers of the totals that may count one of its versions.
func (c *Counter) passOn(count *Count, d *Delta) {
	for _, v := range [...]Version{d.Old, d.New} {
		for _, l := range c.listsOf(v) {
			t := totalOf(l)
			if count.joined[t] != nil || !mayMatch(t.columns, v.Row) {
				continue
			}
			a := c.answerOf(count, t)
			if a != nil && (len(a.Deltas) == 0 || a.Deltas[len(a.Deltas)-1] != d) {
				a.Deltas = append(a.Deltas, d)
			}
		}
	}
}

func (c *Counter) listsOf(v Version) []*List {
	switch {
	case v.Row == nil:
		return nil
	case v.Partial:
		return c.appendAll(nil)
	}
	return c.appendNamed(c.appendMatching(nil, c.direct, v.Row), v.Proofs)
}
