package live

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/live/layout"
	"github.com/tidewire/tidewire/internal/live/route"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// table is a table that queries read.
type table struct {
	name row.Name
	// broken means that the entries wait for the table to be described again, and for new reads
	// after that. These reads include everything that is committed until then.
	broken atomic.Bool
	// waiting is the number of changes that wait for mu.
	waiting atomic.Int32
	// refreshing serializes [Engine.refresh], and guards refreshed: when the last one began.
	refreshing chan struct{}
	refreshed  time.Time
	holders    holders

	mu      sync.Mutex // guards below, and the fields of entries that say so; taken before an entry's mu
	def     *row.Table
	index   *route.Index[Entry]
	entries []*Entry
	plans   map[*template]*plan
	recent  recent
	leaf    *row.Table   // the last partition that had a change
	order   layout.Order // where leaf has the table's columns
}

// plan is a compiled query. The fields after reads are the matcher's notes about the current
// change, guarded by the table's mu.
type plan struct {
	t          *template
	table      *table
	q          *query.Query
	described  *row.Table // the description of the table that it was compiled for
	catalog    *resolved
	kind       planKind
	sharing    *sharing      // nil unless the strategy is gated
	delegation *delegation   // nil unless the strategy is delegated
	proved     *query.Proved // nil if its results are always read as declared
	// restricted means that an access rule applies to its rows, or to those of an include.
	restricted bool
	rules      *ruleInputs // for a shared entry, those of its viewers
	// evaluateAt is when evaluations may be tried again after a failure, on the engine's clock.
	evaluateAt atomic.Int64
	reads      row.Mask                    // see [template.reads]
	served     atomic.Pointer[servedShape] // nil until a client asks for it

	seq         uint64
	skip        bool // the change changes nothing that the query reads
	oldComplete bool // the predicate can be decided for the old row
	newComplete bool // all columns in reads are known of the new row
	newDecides  bool // the predicate can be decided for the new row
	unmoved     bool // see [hit]
	shape       *shape
}

// shape is the image of the current change, shared by all plans that show and read the same
// columns.
type shape struct {
	columns    []int
	projection *row.Projection
	seq        uint64
	img        *window.Image
}

func newPlan(tp *template, t *table, q *query.Query) *plan {
	p := &plan{t: tp, table: t, q: q, kind: kindOf(q), reads: tp.reads(q), rules: ruleInputsOf(tp, q)}
	p.restricted = q.Restricted || slices.ContainsFunc(q.AllNested(), func(n *query.Nested) bool {
		return n.Query.Restricted || n.Inherited || n.Checked != nil
	})
	p.shape = &shape{columns: q.Columns, projection: q.Projection}
	return p
}

// shareShapeLocked gives a new plan the shape of another that has the same columns, if there is
// one.
func (t *table) shareShapeLocked(p *plan) {
	for _, o := range t.plans {
		if o.q.Table == p.q.Table && slices.Equal(o.shape.columns, p.q.Columns) && slices.Equal(o.reads, p.reads) {
			p.shape = o.shape
			return
		}
	}
}

// imageOfRead returns the image of a row that a statement has returned, without the columns that
// the plan does not read. A derived row stays whole, because revocations compare its groups.
func (p *plan) imageOfRead(r row.Row) *window.Image {
	if !p.q.Definition.Derived() {
		r = held.ReadRow(r, p.reads)
	}
	return p.table.holders.image(r, p.q.Table.KeyOf(r), p.shape.projection)
}

// tableOf returns the table of a change, or nil if no query reads it. The feed's goroutine calls
// it.
func (e *Engine) tableOf(def *row.Table) *table {
	if def == e.lastDef {
		return e.lastTable
	}
	e.mu.Lock()
	t := e.tables[def.Identity()]
	e.mu.Unlock()
	if t != nil {
		e.lastDef, e.lastTable = def, t
	}
	return t
}

// orderOf is [layout.Of] for the table, and remembers the last answer.
func (t *table) orderOf(other *row.Table) (layout.Order, bool) {
	if other != t.leaf {
		order, fits := layout.Of(t.def, other)
		if !fits {
			return nil, false
		}
		t.leaf, t.order = other, order
	}
	return t.order, true
}

// rowsOf returns the rows of a change in the table's columns. fits is false if it was altered.
func (t *table) rowsOf(ch *feed.Change) (old, now row.Row, fits bool) {
	if ch.Table == t.def {
		return ch.Old, ch.New, true
	}
	order, fits := t.orderOf(ch.Table)
	return order.Apply(ch.Old), order.Apply(ch.New), fits
}

func (t *table) insertLocked(en *Entry) {
	en.place = int32(len(t.entries))
	t.entries = append(t.entries, en)
	en.strategy().fileLocked(t, en)
}

// remove takes an entry out. Its cost depends on the entry's own postings alone.
func (t *table) remove(en *Entry) {
	t.mu.Lock()
	defer t.yield()
	if en.place < 0 {
		return
	}
	t.index.Remove(&en.postings)
	last := len(t.entries) - 1
	moved := t.entries[last]
	t.entries[en.place], moved.place = moved, en.place
	t.entries[last] = nil
	t.entries = t.entries[:last]
	en.place = -1
}

// yield releases mu and lets a waiting change go first. Without the call of the scheduler, a
// goroutine that removes many entries would keep the processor, and take the lock again before the
// change could.
func (t *table) yield() {
	t.mu.Unlock()
	if t.waiting.Load() > 0 {
		runtime.Gosched()
	}
}

// breakLocked makes the entries of a table wait for new reads, and has the table described again.
// The caller holds the table's mu.
func (e *Engine) breakLocked(t *table, reason string) {
	t.recent.forget(t.recent.tx)
	if t.broken.Swap(true) {
		e.checkTable(t)
		return
	}
	e.log.Debug("rereading a table", "table", t.name, "reason", reason)
	for _, en := range t.entries {
		en.mu.Lock()
		en.invalidateLocked()
		en.mu.Unlock()
	}
	e.checkTable(t)
}
