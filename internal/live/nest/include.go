package nest

import (
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/live/held"
	"github.com/tidewire/tidewire/internal/query"
)

type nested = query.Nested

// include has the cells of one compiled include, and the indexes that route changes to them.
type include struct {
	*nested
	depth   int
	drafted bool              // its store is that of a draft
	ledger  *held.Ledger      // that of its store
	levels  map[string]*level // by input; those that are not retired
	size    int               // levels, also retired ones

	// links are the equalities by which byLink files cells. With a junction they are its own.
	links   []query.Link
	keyer   row.Table // its key is the links' columns in the related table, or in the junction
	linkRow row.Row   // is reused by linkOfParent
	// linksSuffice means that a row belongs to the cells that are filed under it, if the scope
	// accepts it.
	linksSuffice bool

	byLink    cellIndex
	byMember  cellIndex           // by the keys of their rows
	crowds    map[row.Value]crowd // likewise; nil unless it is a total with links
	byRecord  cellIndex           // by the keys of their junction rows
	byTarget  cellIndex           // by the values that their junction rows refer to
	uncounted map[*cell]bool      // those with a total in place of their rows
	unlinked  map[*cell]bool      // those with too many junction rows to keep

	// lastLeaf is the member that was made last, if it has no includes. The cells that one change
	// reaches share it.
	lastLeaf *member

	// releaseOldRows is set once a cell is uncounted, and so needs the old rows of changes.
	releaseOldRows func()
}

// level has the cells of an include for one input.
type level struct {
	include *include
	input   string // what the include reads of it
	inputs  inputs // for the includes below
	cells   table[*cell]
	scope   *scope // serves any parent; nil if there is none
	// targets are the rows of a through by the value that junction rows refer to. A new junction
	// row finds its target here if any cell of the level has it.
	targets map[row.Value]target
	retired bool
	paired  *query.Bound // of [query.Upkeep.Paired]; made on first use
}

type target struct {
	row   row.Row
	cells int
}

// scope has the inner rows of an include's subqueries, for the cells that were read with them.
type scope struct {
	level   *level
	tracker *depend.Tracker
	sets    *query.Sets // decides changes
	loaded  *query.Sets // the same rows, for revocations
	holders int
}

// inputs has, for each include of a query, what it reads of one input.
type inputs map[*nested]string

func inputsOf(input string, includes []*nested) (inputs, error) {
	all := inputs{}
	for rest := slices.Clone(includes); len(rest) > 0; rest = rest[1:] {
		n := rest[0]
		text, err := query.OnlyParams(input, n.Params)
		if err != nil {
			return nil, err
		}
		all[n] = text
		rest = append(rest, n.Query.Nested...)
	}
	return all, nil
}

const (
	// spare rows behind a limit replace those that leave.
	spare = 4
	// maxCounted bounds the rows of which a count or a sum keeps the keys. With them, a delete that
	// has only a key finds its group.
	maxCounted = 200
	// maxRecords bounds the junction rows that a cell keeps.
	maxRecords = 2000
)

// folded reports whether an include shows a total of its rows.
func folded(n *nested) bool { return n.Kind == "count" || n.Kind == "sum" }

// capacity returns the most rows that a group keeps.
func (s *Store) capacity(n *nested) int {
	switch limit := n.Query.Definition.Limit; {
	case folded(n):
		return maxCounted
	case proofOf(n) != nil:
		return limit
	case limit > 0:
		return limit + spare
	}
	return s.limits.Rows
}

// parentKey identifies a parent's cell within a level. ok is false if a link is NULL, so that the
// parent has no related rows and no cell.
func parentKey(n *nested, parent row.Row) (key row.Value, ok bool) {
	for _, link := range n.Links {
		if parent[link.Parent].IsNull() {
			return key, false
		}
	}
	if len(n.Parent) == 1 {
		return row.Canonical(parent[n.Parent[0]], row.C), true
	}
	keyer := row.Table{Key: n.Parent, Columns: n.ParentColumns}
	return keyer.KeyOf(parent), true
}

func (s *Store) includeOf(n *nested, depth int) *include {
	if inc := s.includes[n]; inc != nil {
		return inc
	}
	inc := &include{
		nested: n, depth: depth, drafted: s.draft != nil, ledger: s.ledger, levels: map[string]*level{},
		uncounted: map[*cell]bool{}, unlinked: map[*cell]bool{},
	}
	referring := n
	if inc.Junction != nil {
		referring = inc.Junction.Rows
	}
	inc.links = referring.Comparable
	inc.keyer.Columns = referring.Query.Table.Columns
	for _, link := range inc.links {
		inc.keyer.Key = append(inc.keyer.Key, link.Child)
	}
	inc.linksSuffice = len(inc.links) > 0 && len(inc.links) == len(referring.Links) && !inc.ReadsParent
	if folded(n) && len(inc.links) > 0 && inc.Junction == nil {
		inc.crowds = map[row.Value]crowd{}
	}
	s.includes[n] = inc
	for _, name := range inc.tableNames() {
		s.tables.add(name, inc)
	}
	for len(s.edited) <= depth {
		s.edited = append(s.edited, nil)
	}
	return inc
}

func (inc *include) tableNames() []row.Name {
	names := []row.Name{inc.Query.Table.Identity()}
	if j := inc.Junction; j != nil {
		names = append(names, j.Rows.Query.Table.Identity())
	}
	return slices.Compact(names)
}

// linkOfParent returns the key under which byLink files a parent's cell.
func (inc *include) linkOfParent(parent row.Row) row.Value {
	if inc.linkRow == nil {
		inc.linkRow = make(row.Row, len(inc.keyer.Columns))
	}
	child := inc.linkRow
	for _, link := range inc.links {
		child[link.Child] = parent[link.Parent]
	}
	return inc.keyer.KeyOf(child)
}

// linkOf returns the key in byLink for a row of the related table, or of the junction. known is
// false if the row lacks a value.
func (inc *include) linkOf(r row.Row) (key row.Value, known bool) {
	for _, link := range inc.links {
		if r[link.Child].Kind() == row.Absent {
			return key, false
		}
	}
	return inc.keyer.KeyOf(r), true
}

// targetOf returns the value by which junction rows refer to a related row.
func (inc *include) targetOf(r row.Row) row.Value {
	column := inc.Junction.Target
	return row.Canonical(r[column], inc.Query.Table.Columns[column].Type.Collation)
}

// levelOf returns the level in use for an include and an input.
func (s *Store) levelOf(n *nested, depth int, in inputs) *level {
	inc := s.includeOf(n, depth)
	l := inc.levels[in[n]]
	if l == nil {
		l = inc.newLevel(in)
		inc.levels[l.input] = l
	}
	return l
}

func (inc *include) newLevel(in inputs) *level {
	inc.size++
	return &level{include: inc, input: in[inc.nested], inputs: in}
}

// root returns what [query.Nested.Bind] needs of the query's bound.
func (l *level) root() *query.Bound { return &query.Bound{Input: query.Input{Text: l.input}} }

// pairs returns the level's condition on a related row and its parent, or nil if it has none.
func (l *level) pairs() *query.Bound {
	if paired := l.include.Paired; l.paired == nil && paired != nil {
		// If this fails, so does the bound for one parent.
		l.paired, _ = paired.Query.BindShared(query.Input{Text: l.input})
	}
	return l.paired
}

// dropLevel forgets a level whose last cell is gone.
func (s *Store) dropLevel(l *level) {
	inc := l.include
	s.replaceScope(&l.scope, nil)
	if !l.retired {
		delete(inc.levels, l.input)
	}
	inc.size--
	if inc.size > 0 {
		return
	}
	delete(s.includes, inc.nested)
	if inc.releaseOldRows != nil {
		inc.releaseOldRows()
	}
	for _, name := range inc.tableNames() {
		s.tables.remove(name, inc)
	}
}

// newScope returns a scope whose tracker has its rows, from a read that began at a time.
func newScope(l *level, tracker *depend.Tracker, readAt time.Time) *scope {
	sc := &scope{level: l, tracker: tracker, sets: tracker.Sets(), loaded: tracker.Sets()}
	sc.loaded.ReadAt = readAt
	tracker.Owner = sc
	return sc
}

// hasInnerRows reports whether the scope depends on any table.
func (sc *scope) hasInnerRows() bool { return len(sc.sets.Query().Watches()) > 0 }

// equals reports whether a scope of a draft decides as the store's scope of the same level does.
func (sc *scope) equals(other *scope) bool {
	return sc == sc.level.scope && !sc.level.retired && sc.sets.Query().Clock == nil && sc.tracker.SameRows(other.tracker)
}

// anyParentScope returns a scope that serves a new parent, or nil if that takes a read.
func (s *Store) anyParentScope(l *level) *scope {
	unjoined := l.include.Unjoined
	if l.scope != nil || unjoined == nil {
		return l.scope
	}
	b, err := unjoined.BindAll(l.root(), nil)
	if err == nil && len(b.Query.Watches()) == 0 {
		s.replaceScope(&l.scope, newScope(l, depend.New(nil, b, nil), time.Now()))
	}
	return l.scope
}

// replaceScope sets a field that holds a scope. A scope follows the feed while it has holders.
func (s *Store) replaceScope(field **scope, next *scope) {
	previous := *field
	*field = next
	if next != nil {
		next.holders++
		if next.holders == 1 && !s.unindexed {
			s.router.Add(next.tracker)
		}
	}
	if previous != nil {
		previous.holders--
		if previous.holders == 0 {
			s.unroute(previous)
		}
	}
}

// unroute takes a scope off the feed.
func (s *Store) unroute(sc *scope) {
	if !s.unindexed {
		s.router.Remove(sc.tracker)
	}
}
