package nest

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/query"
)

// Request asks for the includes of one result.
type Request struct {
	// Tree is set by [Draft.Load].
	Tree *Tree
	// Exceeded names the limit that this result has passed, if any. Its tree is unusable then.
	Exceeded string
	// Lease is set by [Store.Lend] or [Store.Adopt]. The caller closes it.
	Lease *Lease

	bound  *query.Bound
	rows   []row.Row
	inputs inputs
	lent   map[groupID]*Group
	bytes  int
}

// NewRequest returns a request for the includes of a result's rows.
func NewRequest(b *query.Bound, rows []row.Row) (*Request, error) {
	in, err := inputsOf(b.Input.Text, b.Query.Nested)
	return &Request{bound: b, rows: rows, inputs: in}, err
}

// Lend gives a request the groups that the store has, so that they are not read. It reports whether
// there are any. They are not in the state of the read's snapshot, so the result is a state of the
// database only once the first update of its lease has been applied.
func (s *Store) Lend(r *Request) bool {
	r.lent = map[groupID]*Group{}
	r.Lease = s.newLease(r)
	for _, n := range r.bound.Query.Nested {
		inc := s.includes[n]
		// The statement has decided the result's own rows, so their proofs must be of its snapshot.
		if inc == nil || inc.levels[r.inputs[n]] == nil || provesOwnRule(n) {
			continue
		}
		cells := &inc.levels[r.inputs[n]].cells
		for _, parent := range r.rows {
			key, linked := parentKey(n, parent)
			if c := cells.get(groupID{n, key}); linked && c != nil && c.group.ready {
				r.Lease.add(c)
				r.lent[c.id()] = c.group
			}
		}
	}
	return len(r.lent) > 0
}

// cellOf returns the draft's cell for a parent of a request, or nil if there is nothing to read.
func (d *Draft) cellOf(r *Request, n *nested, depth int, parent row.Row) *cell {
	if key, _ := parentKey(n, parent); r.lent[groupID{n, key}] != nil {
		return nil
	}
	return d.store.cellOf(n, depth, r.inputs, parent, false)
}

// Load reads the includes of results of one query. Where the database allows it, one statement
// reads an include for all parents of all results. A group that several results have is read once.
func (d *Draft) Load(ctx context.Context, s feed.Snapshot, requests []*Request) error {
	d.requests = requests
	if d.Private != nil { // Its cells stay where they are: see [Tree.PrivateBytes].
		d.store.ledger = &held.Ledger{}
		d.index()
	}
	d.fence = s.Fence()
	q := requests[0].bound.Query
	var parents []parentsOf
	for _, r := range requests {
		parents = append(parents, parentsOf{r, r.rows})
	}
	for _, n := range q.Nested {
		if err := d.load(ctx, s, n, 0, parents); err != nil {
			return err
		}
	}
	d.store.endStep()
	for _, r := range requests {
		r.Tree = d.treeOf(r)
	}
	return nil
}

func (d *Draft) treeOf(r *Request) *Tree {
	t := &Tree{query: r.bound.Query, limits: d.store.limits}
	for _, g := range r.lent {
		t.groups.put(g)
	}
	for i := 0; i < len(r.rows) && r.Exceeded == ""; i++ {
		for _, n := range t.query.Nested {
			if c := d.cellOf(r, n, 0, r.rows[i]); c != nil {
				t.groups.put(c.group)
			}
		}
	}
	t.kept = t.groups.size
	t.boundary = t.BoundaryAfter(d.began)
	if d.Private != nil {
		t.private = []*Store{d.store}
	}
	return t
}

// parentsOf are rows whose includes a request needs.
type parentsOf struct {
	request *Request
	rows    []row.Row
}

// wanted is a cell that is being read.
type wanted struct {
	*cell
	requests []*Request
}

// asParent returns what the cell is read for. Its requests agree in all that the include reads.
func (w *wanted) asParent() batch.Parent {
	return batch.Parent{Root: w.requests[0].bound, Row: w.parent}
}

// step is one part of reading the cells of an include.
type step func(context.Context, feed.Snapshot, []*wanted) error

func (d *Draft) enterPrivate(_ context.Context, _ feed.Snapshot, cells []*wanted) error {
	for _, w := range cells {
		w.group.stale = false
	}
	return d.Private(cells[0].nested().Query)
}

// load reads one include, and those below it.
func (d *Draft) load(ctx context.Context, s feed.Snapshot, n *nested, depth int, parents []parentsOf) error {
	cells := d.want(n, depth, parents)
	if len(cells) == 0 {
		return nil
	}
	steps := []step{d.readScopes, d.readRows, d.readTotals, d.readRecords}
	if d.Private != nil {
		steps = []step{d.enterPrivate, d.readRows, d.readTotals}
	}
	for _, step := range steps {
		if err := step(ctx, s, cells); err != nil {
			return err
		}
	}
	if len(n.Query.Nested) == 0 {
		return nil
	}
	var children []parentsOf
	for _, w := range cells {
		rows := make([]row.Row, len(w.group.rows))
		for i, m := range w.group.rows {
			rows[i] = m.row
		}
		for _, r := range w.requests {
			children = append(children, parentsOf{r, rows})
		}
	}
	for _, lower := range n.Query.Nested {
		if err := d.load(ctx, s, lower, depth+1, children); err != nil {
			return err
		}
	}
	return nil
}

// maxReserved bounds the room that is made for cells in advance, because parents may repeat.
const maxReserved = 1024

// want returns a cell for each distinct parent.
func (d *Draft) want(n *nested, depth int, parents []parentsOf) (cells []*wanted) {
	type need struct {
		cell    *cell
		request *Request
	}
	most := 0
	for _, p := range parents {
		most += len(p.rows)
	}
	byCell := make(map[*cell]*wanted, min(most, maxReserved))
	further := map[need]bool{} // the needs of all requests but each cell's first
	for _, p := range parents {
		for i := 0; i < len(p.rows) && p.request.Exceeded == ""; i++ {
			c := d.cellOf(p.request, n, depth, p.rows[i])
			w := byCell[c]
			switch {
			case c == nil:
			case w == nil && c.scope != nil: // An earlier step of a fetch has read it.
			case w == nil:
				w = &wanted{cell: c, requests: []*Request{p.request}}
				byCell[c] = w
				cells = append(cells, w)
			case w.requests[0] != p.request && !further[need{c, p.request}]:
				further[need{c, p.request}] = true
				w.requests = append(w.requests, p.request)
			}
		}
	}
	return cells
}

// readScopes gives the cells of each level a scope.
func (d *Draft) readScopes(ctx context.Context, s feed.Snapshot, cells []*wanted) error {
	inc := cells[0].level.include
	var firsts []*wanted // one for each level
	parents := map[*level][]row.Row{}
	for _, w := range cells {
		if parents[w.level] == nil {
			firsts = append(firsts, w)
		}
		parents[w.level] = append(parents[w.level], w.parent)
	}
	trackers := make([]*depend.Tracker, len(firsts))
	for i, w := range firsts {
		n, rows := inc.nested, parents[w.level]
		if inc.Unjoined != nil {
			n, rows = inc.Unjoined, nil
		}
		b, err := n.BindAll(w.requests[0].bound, rows)
		if err != nil {
			return err
		}
		trackers[i] = depend.New(nil, b, nil)
		trackers[i].Loan = d.Loan
	}
	if err := d.count(depend.Load(ctx, s, trackers)); err != nil {
		return err
	}
	scopes := map[*level]*scope{}
	for i, w := range firsts {
		scopes[w.level] = newScope(w.level, trackers[i], d.began)
		d.scopes = append(d.scopes, scopes[w.level])
		if inc.Unjoined != nil {
			d.store.replaceScope(&w.level.scope, scopes[w.level])
		}
	}
	for _, w := range cells {
		d.store.setScope(w.cell, scopes[w.level])
		w.group.stale = false
	}
	return nil
}

func (d *Draft) count(statements int, err error) error {
	d.Statements += statements
	return err
}

func (d *Draft) readRows(ctx context.Context, s feed.Snapshot, cells []*wanted) error {
	n := cells[0].nested()
	parents := make([]batch.Parent, len(cells))
	for i, w := range cells {
		parents[i] = w.asParent()
	}
	most := d.store.capacity(n)
	var waste rowstream.Waste
	last := cells[0] // the cell of the previous row
	take := func(i int, r row.Row) error {
		d.Rows++
		last = cells[i]
		if last.rejected() {
			last.group.stale = true
			return waste.Discard(r)
		}
		d.addRow(last, r, most)
		return nil
	}
	rowLimit := func() int {
		// A row may have any size if it is only counted, or only shows that a group has more.
		if folded(n) || last.group.complete && len(last.group.rows) == most {
			return 0
		}
		return d.store.limits.Bytes
	}
	related := batch.Related{Include: n, Limit: most + 1}
	return d.count(batch.SelectRelated(ctx, s, related, parents, rowstream.Sink{Take: take, RowLimit: rowLimit}))
}

// rejected reports whether all results that have the cell have exceeded a limit.
func (w *wanted) rejected() bool {
	return !slices.ContainsFunc(w.requests, func(r *Request) bool { return r.Exceeded == "" })
}

func (d *Draft) addRow(w *wanted, r row.Row, most int) {
	n, g, limits := w.nested(), w.group, d.store.limits
	largest := slices.MaxFunc(w.requests, func(a, b *Request) int { return a.bytes - b.bytes })
	switch {
	case !g.complete || g.stale:
	case folded(n) && (len(g.rows) == most || largest.bytes > limits.Bytes/4):
		d.store.deleteMembers(w.cell)
		d.store.setComplete(w.cell, false)
	case len(g.rows) < most:
		d.store.insertMember(w.cell, len(g.rows), d.store.newMember(w.cell, r, false))
		w.charge(r, limits)
	case n.Query.Definition.Limit > 0:
		d.store.setComplete(w.cell, false)
	default:
		for _, request := range w.requests {
			request.exceed("include %s: more than %d rows for one parent; give it a limit", n.Name, most)
		}
		g.stale = true
	}
}

// charge counts a row against the results that have it. The cell is given up once all of them have
// exceeded a limit.
func (w *wanted) charge(r row.Row, limits Limits) {
	if proofOf(w.nested()) != nil {
		return
	}
	size := rowstream.Size(r)
	for _, request := range w.requests {
		request.bytes += size
		if request.bytes > limits.Bytes {
			request.exceed("include %s: more than %d bytes", w.nested().Name, limits.Bytes)
		}
	}
	w.group.stale = w.rejected()
}

func (r *Request) exceed(format string, args ...any) {
	if r.Exceeded == "" {
		r.Exceeded = fmt.Sprintf(format, args...)
	}
}

// readTotals has the database compute the totals that memory cannot.
func (d *Draft) readTotals(ctx context.Context, s feed.Snapshot, cells []*wanted) error {
	n := cells[0].nested()
	if !folded(n) {
		return nil
	}
	var asked []*Group
	var parents []batch.Parent
	for _, w := range cells {
		total, exact := totalOf(n, w.group.rows)
		if exact && w.group.complete {
			w.group.total = total
			continue
		}
		asked = append(asked, w.group)
		parents = append(parents, w.asParent())
	}
	related := batch.Related{Include: n, Total: true, Limit: 1}
	return d.count(batch.SelectRelated(ctx, s, related, parents, rowstream.Sink{Take: func(i int, r row.Row) error {
		d.Rows++
		asked[i].total = r[0]
		return nil
	}}))
}

// readRecords reads the junction rows of a through.
func (d *Draft) readRecords(ctx context.Context, s feed.Snapshot, cells []*wanted) error {
	inc := cells[0].level.include
	if inc.Junction == nil {
		return nil
	}
	root := &query.Bound{Input: query.Input{Text: "{}"}}
	parents := make([]batch.Parent, len(cells))
	for i, w := range cells {
		parents[i] = batch.Parent{Root: root, Row: w.parent}
	}
	related := batch.Related{Include: inc.Junction.Rows, Limit: maxRecords + 1}
	records := make([][]record, len(cells))
	err := d.count(batch.SelectRelated(ctx, s, related, parents, rowstream.Sink{Take: func(i int, r row.Row) error {
		d.Rows++
		records[i] = append(records[i], inc.recordOf(r))
		return nil
	}}))
	for i, w := range cells {
		w.setRecords(records[i], len(records[i]) <= maxRecords)
	}
	return err
}
