package endpoints

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// A ticket expires after the shortest of these times that applies.
const (
	fullLife = time.Hour
	// clockLife is for a request that reads the clock, or whose ticket ignores some changes.
	clockLife = 5 * time.Minute
	// timedLife is for a request that depends on something which no key follows.
	timedLife = 30 * time.Second
	// otherReleaseLife is for a ticket of another format. Its refetch may bring another such ticket
	// for as long as a deployment lasts, so the page polls at this interval.
	otherReleaseLife = 4 * time.Second
	// pendingLife is the least for a request with a table that is not described yet. It grows with
	// the wait, up to timedLife.
	pendingLife = 250 * time.Millisecond
)

// maxRequestSteps bounds the analysis of all statements of a request.
const maxRequestSteps = 1_000_000

// draft gathers what the statements of one request depend on.
type draft struct {
	tables *tables
	schema *schema
	steps  int

	// isPending means that a table is not described yet, so that others may lack their keys.
	isPending bool
	life      time.Duration
	watches   map[pathID]*draftWatch // by their ids with long hashes
	// whole says why tables are followed without a key, and unkeyed has the paths for that.
	whole   map[row.Name]finding.Finding
	unkeyed map[pathID]bool
	timed   []finding.Finding
	read    map[row.Name]*row.Table
	names   []row.Name // as the statements have them
	writes  []*analysis.Write
	actions []analysis.Action
}

type draftWatch struct {
	watch
	table row.Name // the first of its path
}

// narrowed returns the watch as a ticket has it. The draft keeps long hashes, since lists may
// merge.
func (w *draftWatch) narrowed() watch {
	hashes := make([]uint32, len(w.hashes))
	for i, hash := range w.hashes {
		hashes[i] = w.id.narrow(hash)
	}
	slices.Sort(hashes)
	return watch{id: w.id, hashes: slices.Compact(hashes)}
}

func newDraft(t *tables) *draft {
	return &draft{
		tables: t, schema: t.current(), life: fullLife, watches: map[pathID]*draftWatch{},
		whole: map[row.Name]finding.Finding{}, unkeyed: map[pathID]bool{},
		read: map[row.Name]*row.Table{},
	}
}

func (d *draft) add(sql string, params []any) {
	if d.steps > maxRequestSteps {
		d.addTimed(tooMuchWorkFinding)
		return
	}
	plan := d.addUnder("", sql, params)
	if other := d.otherSchema(plan); other != "" {
		d.addUnder(other, sql, params)
	}
}

// addUnder adds a statement for the case that a schema, which may be empty, is searched first.
func (d *draft) addUnder(first, sql string, params []any) *analysis.Plan {
	plan := d.planOf(first, sql, nil)
	if notNull := plan.NotNull(params); notNull != nil {
		plan = d.planOf(first, sql, notNull)
	}
	for _, name := range plan.Names {
		d.addName(d.schema.resolve(name, first))
	}
	d.addCalls(plan)
	for _, gap := range plan.Gaps {
		d.addTimed(gapFinding(gap, plan.Names))
	}
	if plan.ReadsClock {
		d.life = min(d.life, clockLife)
	}
	if plan.Write != nil {
		d.writes = append(d.writes, plan.Write)
	}
	d.actions = append(d.actions, plan.Actions...)
	watches, steps := plan.Bind(params)
	d.steps += steps
	for _, w := range watches {
		d.addWatch(w, plan)
	}
	return plan
}

func (d *draft) planOf(first, sql string, notNull []int) *analysis.Plan {
	plan, steps := d.schema.planOf(first, sql, notNull)
	d.steps += steps
	return plan
}

func (d *draft) addName(name row.Name) {
	if !slices.Contains(d.names, name) && len(d.names) < maxNames {
		d.names = append(d.names, name)
	}
	if table := d.schema.table(name); table != nil {
		d.read[table.Name] = table.Table
	}
	waited := d.tables.want(name)
	switch known := d.schema.byName[name]; {
	case known == nil:
		d.isPending = true
		d.life = min(d.life, max(waited, pendingLife), timedLife)
	case known.timed != nil:
		d.addTimed(*known.timed)
	}
}

func (d *draft) addTimed(why finding.Finding) {
	d.life = min(d.life, timedLife)
	if !slices.Contains(d.timed, why) {
		d.timed = append(d.timed, why)
	}
}

// addWatch adds a path, and the rest of it from each later step.
func (d *draft) addWatch(w analysis.Watch, plan *analysis.Plan) {
	if table := w.Path[0].Table; w.Path.IsWhole() {
		id := wholeID(table, plan.ColumnsOf(table))
		id.skipsInserts = w.SkipsInserts
		d.unkeyed[id] = true
		d.whole[table] = d.whyWhole(w)
		return
	}
	for i, step := range w.Path {
		id := pathID{encoded: w.Path[i:].Encode(), columns: plan.ColumnsOf(step.Table)}
		d.addHashes(id, step.Table, w.Hashes)
	}
}

func (d *draft) addHashes(id pathID, table row.Name, hashes []uint32) {
	known := d.watches[id]
	if known == nil {
		known = &draftWatch{watch{id: id}, table}
		d.watches[id] = known
	}
	known.hashes = append(known.hashes, hashes...)
}

func wholeID(table row.Name, columns analysis.Columns) pathID {
	return pathID{encoded: analysis.WholeTable(table).Encode(), columns: columns}
}

func (d *draft) whyWhole(w analysis.Watch) finding.Finding {
	table := w.Path[0].Table
	switch {
	case w.HasWrongCount:
		return wrongCountFinding(table)
	case w.Unindexed != nil && d.schema.table(w.Unindexed.Table) != nil:
		return unindexedFinding(table, d.schema.byName[w.Unindexed.Table], w.Unindexed.In)
	case w.IsTooFar:
		return longPathFinding(table)
	case w.HasLongList:
		return longListFinding(table)
	}
	return wholeFinding(table)
}

// seal returns the ticket, which it shrinks until it fits. head has the times of the request.
func (d *draft) seal(s *sealer, head ticket, backendKey string) string {
	d.tables.noteUpdates(d.names, d.writes)
	for {
		if sealed, fits := s.seal(d.ticket(head), backendKey); fits {
			return sealed
		}
		d.shrink()
	}
}

// ticket completes one that has its issuer and the times of its request.
func (d *draft) ticket(t ticket) *ticket {
	for id := range d.unkeyed {
		t.watches = append(t.watches, watch{id: id, hashes: []uint32{0}})
	}
	maps.DeleteFunc(d.watches, func(id pathID, w *draftWatch) bool {
		return d.unkeyed[wholeID(w.table, id.columns)] || d.unkeyed[wholeID(w.table, analysis.AllColumns)]
	})
	for _, w := range d.watches {
		slices.Sort(w.hashes)
		w.hashes = slices.Compact(w.hashes)
		t.watches = append(t.watches, w.narrowed())
	}
	slices.SortFunc(t.watches, func(a, b watch) int { return compareIDs(a.id, b.id) })

	t.ownWrites = ownWritesOf(d.writes, d.read)
	if len(t.ownWrites) > 0 {
		d.life = min(d.life, clockLife)
	}
	t.expires = t.issued.add(d.life)
	return &t
}

// shrink makes the next ticket smaller, by the step that costs the fewest signals. Lists get short
// hashes, then watches lose their columns, and then the table with the longest list is followed
// whole. If even the names of the tables are too long, only the timer remains.
func (d *draft) shrink() {
	longestFirst := slices.SortedFunc(maps.Values(d.watches), func(a, b *draftWatch) int {
		return cmp.Or(cmp.Compare(len(b.hashes), len(a.hashes)), compareIDs(a.id, b.id))
	})
	if shorten(longestFirst) {
		return
	}
	// No ticket has room for such a list, so the other watches may as well keep their columns.
	isHopeless := len(longestFirst) > 0 && len(longestFirst[0].hashes) > maxTicketLength/3
	if !isHopeless && d.dropColumns() {
		return
	}
	if len(longestFirst) == 0 {
		clear(d.whole)
		clear(d.unkeyed)
		clear(d.read)
		d.addTimed(tooManyTablesFinding)
		return
	}
	table := longestFirst[0].table
	d.unkeyed[wholeID(table, analysis.AllColumns)] = true
	d.whole[table] = longListFinding(table)
}

// shorten gives short hashes to the lists that are at least half as long as the first one without
// them. It reports whether there was any.
func shorten(longestFirst []*draftWatch) bool {
	longest := 0
	for _, w := range longestFirst {
		if !w.id.isShort && len(w.hashes) > 1 && 2*len(w.hashes) >= longest {
			longest = max(longest, len(w.hashes))
			w.id.isShort = true
		}
	}
	return longest > 0
}

// dropColumns lets all columns matter on every path, and reports whether that changes any.
func (d *draft) dropColumns() (hasChanged bool) {
	for id, w := range d.watches {
		if id.columns != analysis.AllColumns {
			delete(d.watches, id)
			d.addHashes(pathID{encoded: id.encoded}, w.table, w.hashes)
			hasChanged = true
		}
	}
	for id := range d.unkeyed {
		if id.columns != analysis.AllColumns {
			delete(d.unkeyed, id)
			id.columns = analysis.AllColumns
			d.unkeyed[id] = true
			hasChanged = true
		}
	}
	return hasChanged
}

func compareIDs(a, b pathID) int {
	return cmp.Or(cmp.Compare(a.encoded, b.encoded), cmp.Compare(a.columns, b.columns))
}

func compareNames(a, b row.Name) int {
	return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Table, b.Table))
}
