package query

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

// A comparison of a column with the clock keeps its value for a row until the clock reaches or
// passes the column's value. That time is a boundary. Watches ignore such comparisons, so they hold
// the rows whose time has ended or has not come, too. The first boundary among them is therefore
// the first time at which a result can change without a write. For example, under
//
//	id IN (SELECT ticket_id FROM links WHERE id = $actor.link AND expires_at > $now)
//
// the watch holds the actor's link, and the only boundary is its expires_at.
//
// The query's own table has no watch. Its rows that can leave are in the result, and those that can
// enter get a watch of their own: see [Query.watchPendingRows].

// clockTest is a comparison of a stored column with the clock, in an access rule, that memory can
// decide.
type clockTest struct {
	clock
	op      op // the column is on its left side
	source  *source
	column  int // of the source
	collate row.Collation
	// admits means that the passing of time can make the rule true for a row.
	admits bool
	// unreadable is set once memory has met a value that is no time. Such a row is in no result.
	unreadable *atomic.Bool
	// fixed is the instant of an input, which takes the place of the clock: see [opInstant].
	fixed *time.Time
	// given is that input, if a value that is no time is compared with it as stored.
	given row.Value
}

// ruleClocks are the comparisons with the clock in the access rules of a query.
type ruleClocks struct {
	tests []*clockTest
	// partial means that some boundaries cannot be found from the rows in memory.
	partial bool
}

// inAccessRule reports whether the present text belongs to a rule about who may see a row.
func (c *compiler) inAccessRule() bool {
	return c.entityRules > 0 || c.part == "entity" || c.part == "visible"
}

// noteClock registers a leaf that compares a term with the clock, if it is part of an access rule.
func (c *compiler) noteClock(n *node) {
	if !c.inAccessRule() {
		return
	}
	own, root := c.q.clockPlan(), cmp.Or(c.root, c.q).clockPlan()
	root.Entities = append(root.Entities, c.enclosingEntities())
	root.InIncludes = root.InIncludes || c.nested != nil
	k, column := c.q.terms[n.col2].sql[0].(clock), c.q.terms[n.col]
	if !n.exact || column.source == nil || n.op == opDistinct || n.op == opNotDistinct || !k.comparesInMemory(column.Type) {
		c.q.clocks.partial = true
		return
	}
	n.clock = &clockTest{clock: k, op: n.op, source: column.source, column: n.col - column.source.base, collate: n.collate}
	n.clock.unreadable = &atomic.Bool{}
	n.clock.admits = c.negations > 0 || n.op != opGt && n.op != opGe
	c.q.clocks.tests = append(c.q.clocks.tests, n.clock)
	own.InOwnRows = own.InOwnRows || column.source.index == 0
}

// clockPlan returns what the engine is told about the clock, which it creates on first use.
func (q *Query) clockPlan() *Clock {
	if q.Clock == nil {
		q.Clock = &Clock{rules: &q.clocks}
	}
	return q.Clock
}

// enclosingEntities names the entities whose rules lead to the present text.
func (c *compiler) enclosingEntities() (names []string) {
	if c.part == "entity" || c.part == "visible" {
		names = append(names, c.q.Definition.Entity)
	}
	for _, label := range c.expanding {
		if name, isEntity := strings.CutPrefix(label, "entity "); isEntity {
			name, _, _ = strings.Cut(name, " (") // see [partLabel]
			names = append(names, name)
		}
	}
	return names
}

// comparesInMemory reports whether memory orders the clock and the values of a column as the
// database does, and whether the clock only rises in that order.
func (k clock) comparesInMemory(column row.Type) bool {
	switch {
	case k.shift.Months != 0: // January 29 to 31 all lead to the last day of February.
		return false
	case k.reader != nil:
		padded := !isDynamic(column) && column.Collation == row.RTrim
		return !padded && column.Kind != row.JSON
	case isDynamic(column):
		v, _ := k.read()
		converted := column.Affinity == row.AffinityText && v.Kind() != row.Text
		return !converted && column.Kind != row.JSON
	}
	return k.typ.Kind == column.Kind // Otherwise the time zone of the session matters.
}

// compare orders a value that is not NULL and the clock at a time.
func (t *clockTest) compare(v row.Value, at time.Time) int {
	now, _ := t.valueAt(at) // The compiler has tried it.
	return row.Compare(v, now, t.collate)
}

// holds evaluates the comparison at a time.
func (t *clockTest) holds(v row.Value, at time.Time) Truth {
	if v.IsNull() {
		return Unknown
	}
	if t.fixed != nil {
		at = *t.fixed
	}
	var order int
	if t.reader == nil {
		order = t.compare(v, at)
	} else if millis, readable := t.reader.Instant(v); readable {
		order = t.compareInstant(millis, at)
	} else if !t.given.IsNull() {
		order = row.Compare(v, t.given, t.collate)
	} else {
		if t.fixed == nil {
			t.unreadable.Store(true)
		}
		return truth(t.denies)
	}
	return truth(t.op.holdsAt(order))
}

// horizon bounds the search for a boundary.
const horizon = 100 * 365 * 24 * time.Hour

// next returns the first boundary after a time among rows of the test's source.
//
// The lowest value that the clock has yet to reach or pass has that boundary. A binary search over
// microseconds finds it, so that no format of the clock needs a parser.
func (t *clockTest) next(rows iter.Seq[row.Row], after time.Time) Boundary {
	if t.reader != nil {
		return t.nextInstant(rows, after)
	}
	now, _ := t.valueAt(after)
	changesOnReaching := t.op == opGt || t.op == opLe
	var first row.Value
	var order int // of first and now
	for r := range rows {
		v := r[t.column]
		if v.Kind() == row.Absent {
			return Boundary{Partial: true}
		}
		if v.IsNull() {
			continue
		}
		o := row.Compare(v, now, t.collate)
		pending := o > 0 || o == 0 && !changesOnReaching
		if pending && (first.IsNull() || row.Compare(v, first, t.collate) < 0) {
			first = v
			order = o
		}
	}
	if first.IsNull() {
		return Boundary{}
	}
	changesOnReaching = changesOnReaching || order > 0 && (t.op == opEq || t.op == opNe)
	const step = 1 << 30 // Two searches of this many steps cover the horizon with a 32-bit int.
	changed := func(micros int64) bool {
		o := t.compare(first, time.UnixMicro(after.UnixMicro()+micros))
		return o < 0 || o == 0 && changesOnReaching
	}
	if !changed(horizon.Microseconds()) {
		return Boundary{}
	}
	coarse := int64(sort.Search(int(horizon.Microseconds()/step), func(i int) bool { return changed(int64(i+1) * step) })) * step
	fine := sort.Search(step, func(i int) bool { return changed(coarse + int64(i)) })
	return Boundary{At: time.UnixMicro(after.UnixMicro() + coarse + int64(fine))}
}

// OfInnerRows returns the first boundary after a time among the rows of sets, which may be nil.
func (c *Clock) OfInnerRows(sets *Sets, after time.Time) Boundary {
	first := Boundary{Partial: c.rules.partial}
	for _, t := range c.rules.tests {
		switch {
		case t.source.index == 0 && !t.admits:
		case sets == nil || sets.sets[t.source.index] == nil:
			first.Partial = true
		default:
			first = first.Or(t.next(maps.Values(sets.sets[t.source.index].rows), after))
		}
	}
	return first
}

// OfOwnRows returns the first boundary after a time among rows of the query's own table.
func (c *Clock) OfOwnRows(rows iter.Seq[row.Row], after time.Time) (first Boundary) {
	for _, t := range c.rules.tests {
		if t.source.index == 0 {
			first = first.Or(t.next(rows, after))
		}
	}
	return first
}

// watchPendingRows adds a watch for the rows of the query's own table that time may yet admit, such
// as the posts whose publish_at has not come. A query that declares an interval relies on that
// instead, and so do an include and a query that runs under a role.
func (c *compiler) watchPendingRows() {
	q, own := c.q, c.q.sources[0]
	admitting := slices.DeleteFunc(slices.Clone(q.clocks.tests), func(t *clockTest) bool { return t.source != own || !t.admits })
	watched := slices.ContainsFunc(q.watches, func(w *Watch) bool { return w.source == own })
	if len(admitting) == 0 || watched || c.nested != nil || q.Definition.Every > 0 || c.catalog.Role != "" {
		return
	}
	w, _ := q.watch(own, implied(q.where, nil))
	inner, pending := w.Query, &node{op: opOr}
	inner.Timeless = false // Its rows depend on the time of the read.
	for _, t := range admitting {
		notPassed := *t
		notPassed.op = opGe
		n := c.leaf(opGe)
		n.col, n.col2 = t.column, len(inner.terms)
		n.collate = t.collate
		n.clock = &notPassed
		pending.kids = append(pending.kids, n)
		inner.terms = append(inner.terms, term{Column: &own.table.Columns[t.column], sql: []any{t.clock}})
		inner.Filter = inner.Filter.With(t.column)
	}
	inner.where = conjunction([]*node{inner.where, pending})
	inner.dnf = disjunctiveForm(inner.where)
	q.watches = append(q.watches, w)
}

// clockNarrows reports whether the passing of time may have changed a comparison since the read.
func (v *Revocation) clockNarrows(t *clockTest) bool {
	if v.before.at.IsZero() {
		return false
	}
	if t.source.index == 0 { // Each row of the result is tested by itself.
		return true
	}
	known := v.before.sets[t.source.index]
	return known != nil && t.next(maps.Values(known.rows), v.before.at).Passed(time.Now())
}
