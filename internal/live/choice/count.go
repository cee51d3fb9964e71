package choice

import (
	"context"
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/query"
)

// Count finds what some transactions mean for the totals of a [Counter].
//
// It needs the database as it was before and after them, but can read only a later state. So it
// waits until the feed has passed its read, and undoes the later changes in what it has read: see
// [past]. For example:
//
//	commit 1  moves the page "plans" below a shared page     the count begins
//	commit 2  deletes task 7 of that page
//	          the probe for "plans" finds the tasks 8 and 9
//
// The deltas are those of the tasks 7, 8 and 9, as they were before and after commit 1. The next
// count takes task 7 away again.
//
// Its steps are [Counter.Begin], then [Count.Resolve] and [Count.Load] in turns until the former
// succeeds, and [Counter.End].
type Count struct {
	// Statements and Rows count what it has read.
	Statements, Rows int

	counter *Counter // The steps without a lock read only what never changes of it.
	number  uint64
	done    chan struct{} // closed when the answers are ready

	// Not changed once the count has begun.
	log    []logged
	joined map[*Total]*history // the totals that were read while it collected

	// Guarded by the lock of the counter.
	later   []logged // the changes since it began
	answers map[*Total]*Answer
	size    struct{ changes, bytes, causes int }
	void    bool // all totals are being read, so it passes nothing on

	// Owned by whoever runs it, once it has begun.
	probes map[probeID]*probe
	asked  []probeID // the probes that are yet to be read
	found  map[row.Value]row.Row
	// probing means that the last read had probes, which may have missed rows that later changes
	// had taken away. escaped has the keys of those rows.
	probing bool
	escaped map[row.Value]bool
	proofs  proofRows
	read    int // bytes
	fence   feed.Fence
	deltas  []*Delta
}

// logged is a change of a proof's table, or of the counted table if table is nil.
type logged struct {
	Change
	table *proofTable
	// causes are the versions of a proof's row that may decide a counted row for some total.
	causes []row.Row
	// mayCount means that some total may count a version of the row.
	mayCount bool
}

func (l logged) matters() bool { return l.mayCount || len(l.causes) > 0 }

// history is what a total lacks that was read while a count collected. The others lack its log.
type history struct {
	own    []logged // from before the total was added
	from   int      // its first change in the log
	deltas []*Delta
}

func newCount(c *Counter, number uint64) *Count {
	count := &Count{counter: c, number: number, done: make(chan struct{}), answers: map[*Total]*Answer{}}
	count.found = map[row.Value]row.Row{}
	count.escaped = map[row.Value]bool{}
	count.proofs = newProofRows(c.q)
	count.empty()
	return count
}

// empty drops the changes of a count that has not begun.
func (c *Count) empty() {
	c.log = nil
	c.joined = map[*Total]*history{}
	c.probes = map[probeID]*probe{}
	c.asked = nil
	c.size.changes = 0
	c.size.bytes = 0
	c.size.causes = 0
}

// note counts some changes of a count that has not begun, and asks for their probes.
func (c *Count) note(changes []logged) {
	c.measure(changes)
	for _, l := range changes {
		for _, cause := range l.causes {
			c.addProbe(l.table, cause)
		}
	}
	c.size.causes = len(c.probes)
}

// follow keeps some changes that have come since the count began.
func (c *Count) follow(changes []logged) {
	if !c.void {
		c.later = append(c.later, changes...)
		c.measure(changes)
	}
}

func (c *Count) measure(changes []logged) {
	c.size.changes += len(changes)
	for _, l := range changes {
		c.size.bytes += rowstream.Size(l.Old) + rowstream.Size(l.New)
	}
}

// overflows reports whether the count, which may be nil, has passed a bound.
func (c *Count) overflows() bool {
	return c != nil && !c.void && (c.size.changes > maxRows || c.size.bytes > maxBytes || c.size.causes > maxCauses)
}

// changes returns all changes that some total lacks. The count may be nil.
func (c *Count) changes() []logged {
	if c == nil || c.void {
		return nil
	}
	all := slices.Clone(c.log)
	for _, h := range c.joined {
		all = append(all, h.own...)
	}
	return all
}

func (c *Count) addProbe(t *proofTable, cause row.Row) {
	id := t.probeOf(cause)
	if c.probes[id] == nil {
		c.probes[id] = &probe{}
		c.asked = append(c.asked, id)
	}
	c.probes[id].addCause(cause)
}

// Since is the changes from the beginning of a count up to some moment.
type Since struct{ changes []logged }

// Since returns the changes so far, or false if the count is void. It needs the counter's lock.
func (c *Count) Since() (s Since, ok bool) { return Since{c.later}, !c.void }

// Fence returns the fence of the last [Count.Load].
func (c *Count) Fence() feed.Fence { return c.fence }

// Resolve finds the deltas, and reports whether it has all that they need. Otherwise [Count.Load]
// has to read more. The feed had passed the last read when since was taken.
func (c *Count) Resolve(since Since) bool {
	if c.probing {
		c.noteEscapes(since.changes)
	}
	c.probing = false
	c.findDeltas(since.changes)
	return len(c.asked) == 0 && !c.proofs.lacksAny()
}

// noteEscapes makes up for what the probes have missed because of later changes: the counted rows
// that have left, and those below a row of a proof that has left.
func (c *Count) noteEscapes(later []logged) {
	for _, l := range later {
		switch {
		case l.Old == nil:
		case l.table == nil && (l.New == nil || c.counter.q.Filter.Differs(l.Old, l.New)):
			c.escaped[l.Key] = true
		case l.table != nil && len(l.table.proof.Query.Nested) > 0:
			c.addProbe(l.table, l.Old)
		}
	}
}

// findDeltas also notes the proofs that the deltas lack.
func (c *Count) findDeltas(later []logged) {
	after := newPast(&c.proofs, later)
	c.deltas = c.deltasOf(c.log, later, after)
	for _, h := range c.joined {
		h.deltas = c.deltasOf(slices.Concat(h.own, c.log[h.from:]), later, after)
	}
}

// deltasOf returns the deltas of some changes, which end where the later ones begin.
func (c *Count) deltasOf(changes, later []logged, after *past) (deltas []*Delta) {
	latest := map[row.Value]row.Row{} // by key: the version that was read, or that the changes leave
	changesProofs := slices.ContainsFunc(changes, func(l logged) bool { return len(l.causes) > 0 })
	if changesProofs {
		latest = maps.Clone(c.found)
		for key := range c.escaped {
			latest[key] = nil // It has changed later, so after has its version.
		}
	}
	for _, l := range changes {
		if l.mayCount {
			latest[l.Key] = nil
		}
	}
	for _, l := range changes {
		if _, wanted := latest[l.Key]; wanted && l.table == nil {
			latest[l.Key] = l.New
		}
	}
	if len(latest) == 0 {
		return nil
	}
	before := newPast(&c.proofs, slices.Concat(changes, later))
	for key, r := range latest {
		old, now := before.counted(key, r), after.counted(key, r)
		d := &Delta{Old: c.versionIn(before, old), New: c.versionIn(after, now), SameProofs: !changesProofs}
		d.MayRevoke = old != nil && now != nil && (changesProofs || c.counter.changesRule(old, now))
		deltas = append(deltas, d)
	}
	return deltas
}

func (c *Count) versionIn(p *past, r row.Row) Version {
	if r == nil || !mayMatch(c.counter.filter, r) {
		return Version{}
	}
	return p.prove(r)
}

// Load reads what the last [Count.Resolve] has lacked, and the proofs that this leads to.
func (c *Count) Load(ctx context.Context, s feed.Snapshot, since Since) error {
	c.fence = s.Fence()
	if len(c.asked) > 0 {
		c.probing = true
		if err := c.loadProbes(ctx, s); err != nil {
			return err
		}
		c.findDeltas(since.changes)
	}
	for c.proofs.lacksAny() { // Each turn reads one level of the rule.
		if err := c.proofs.load(ctx, s, c.selectEach); err != nil {
			return err
		}
		c.findDeltas(since.changes)
	}
	return nil
}

// probeFactor is how many times more rows a probe may find than a proof may have.
const probeFactor = 10

func (c *Count) loadProbes(ctx context.Context, s feed.Snapshot) error {
	for _, t := range c.counter.tables {
		var probes []*probe
		var causes []row.Row
		for _, id := range c.asked {
			if id.table == t {
				probes = append(probes, c.probes[id])
				causes = append(causes, c.probes[id].causes[0])
			}
		}
		limit := probeFactor * t.proof.Query.Definition.Limit
		found, err := c.selectEach(ctx, s, t.Probe, causes, limit+1)
		if err != nil {
			return err
		}
		for i, p := range probes {
			p.cut = len(found[i]) > limit
			if p.cut {
				continue
			}
			for _, r := range found[i] {
				c.found[c.counter.q.Table.KeyOf(r)] = r
			}
		}
	}
	c.asked = nil
	return nil
}

// selectEach reads at most limit related rows for each of some parents.
func (c *Count) selectEach(ctx context.Context, s feed.Snapshot, n *query.Nested, parents []row.Row, limit int) ([][]row.Row, error) {
	bounds := make([]*query.Bound, len(parents))
	for i, parent := range parents {
		var err error
		bounds[i], err = n.Bind(noInput, parent)
		if err != nil {
			return nil, err
		}
	}
	found := make([][]row.Row, len(parents))
	take := func(i int, r row.Row) error {
		c.Rows++
		c.read += rowstream.Size(r)
		if c.Rows > maxCountRows || c.read > maxBytes {
			return errTooLarge
		}
		found[i] = append(found[i], r)
		return nil
	}
	sink := rowstream.Sink{Take: take, RowLimit: func() int { return maxBytes }}
	statements, err := batch.Select(ctx, s, n.Query.Table, bounds, limit, sink)
	c.Statements += statements
	return found, err
}

// maxCountRows bounds the rows that a count reads: those of its probes, and their proofs.
const maxCountRows = 5 * maxRows
