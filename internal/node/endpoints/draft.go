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
	// pendingLife is the least for a request with a table that is not described yet. It grows with
	// the wait, up to timedLife.
	pendingLife = 250 * time.Millisecond
)

// draft gathers what the statements of one request depend on.
type draft struct {
	tables *tables
	schema *schema

	// isPending means that a table is not described yet, so that others may lack their keys.
	isPending bool
	life      time.Duration
	watches   map[string]*draftWatch // by the encoding of their paths
	whole     map[row.Name]finding.Finding
	timed     []finding.Finding
	read      map[row.Name]*row.Table
	writes    []*analysis.Write
}

type draftWatch struct {
	watch
	table row.Name // the first of its path
}

func newDraft(t *tables) *draft {
	return &draft{
		tables: t, schema: t.current(), life: fullLife, watches: map[string]*draftWatch{},
		whole: map[row.Name]finding.Finding{}, read: map[row.Name]*row.Table{},
	}
}

func (d *draft) add(sql string, params []any) {
	plan := d.schema.planOf(sql)
	for _, name := range plan.Names {
		d.addName(name)
	}
	for _, gap := range plan.Gaps {
		d.addTimed(gapFinding(gap))
	}
	if plan.ReadsClock {
		d.life = min(d.life, clockLife)
	}
	if plan.Write != nil {
		d.writes = append(d.writes, plan.Write)
	}
	for _, w := range plan.Bind(params) {
		d.addWatch(w)
	}
}

func (d *draft) addName(name row.Name) {
	if table := d.schema.table(name); table != nil {
		d.read[table.Name] = table.Table
	}
	waited := d.tables.want(name)
	switch known := d.schema.byName[name]; {
	case known == nil:
		d.isPending = true
		d.life = min(d.life, max(waited, pendingLife), timedLife)
	case known.hasTwins && name.Schema == "":
		d.addTimed(twinsFinding(name.Table))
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
func (d *draft) addWatch(w analysis.Watch) {
	switch table := w.Path[0].Table; {
	case w.Unindexed != nil && d.schema.table(w.Unindexed.Table) != nil:
		d.whole[table] = unindexedFinding(table, d.schema.byName[w.Unindexed.Table], w.Unindexed.In)
		return
	case w.Path.IsWhole():
		d.whole[table] = wholeFinding(table)
		return
	}
	for i, step := range w.Path {
		encoded := w.Path[i:].Encode()
		known := d.watches[encoded]
		if known == nil {
			known = &draftWatch{watch{id: pathID{encoded: encoded}}, step.Table}
			d.watches[encoded] = known
		}
		known.hashes = append(known.hashes, w.Hashes...)
	}
}

// seal returns the ticket, which it shrinks until it fits. head has the times of the request.
func (d *draft) seal(s *sealer, head ticket, backendKey string) string {
	for {
		if sealed, fits := s.seal(d.ticket(head), backendKey); fits {
			return sealed
		}
		d.shrink()
	}
}

// ticket completes one that has its issuer and the times of its request.
func (d *draft) ticket(t ticket) *ticket {
	for name := range d.whole {
		id := pathID{encoded: analysis.WholeTable(name).Encode()}
		t.watches = append(t.watches, watch{id: id, hashes: []uint32{0}})
	}
	maps.DeleteFunc(d.watches, func(_ string, w *draftWatch) bool {
		_, isWhole := d.whole[w.table]
		return isWhole
	})
	for _, w := range d.watches {
		slices.Sort(w.hashes)
		w.hashes = slices.Compact(w.hashes)
		t.watches = append(t.watches, w.watch)
	}
	slices.SortFunc(t.watches, func(a, b watch) int { return cmp.Compare(a.id.encoded, b.id.encoded) })

	t.ownWrites = ownWritesOf(d.writes, d.read)
	if len(t.ownWrites) > 0 {
		d.life = min(d.life, clockLife)
	}
	t.expires = t.issued.add(d.life)
	return &t
}

// shrink makes the next ticket smaller. The longest list first gets short hashes, and then its
// table is followed whole. If even the names of the tables are too long, only the timer remains.
func (d *draft) shrink() {
	if len(d.watches) == 0 {
		clear(d.whole)
		clear(d.read)
		d.addTimed(tooManyTablesFinding)
		return
	}
	size := func(w *draftWatch) int {
		if w.id.isShort {
			return len(w.hashes)
		}
		return 2 * len(w.hashes)
	}
	longest := slices.MaxFunc(slices.Collect(maps.Values(d.watches)), func(a, b *draftWatch) int {
		return cmp.Or(cmp.Compare(size(a), size(b)), cmp.Compare(a.id.encoded, b.id.encoded))
	})
	if longest.id.isShort {
		d.whole[longest.table] = longListFinding(longest.table)
		return
	}
	longest.id.isShort = true
	for i, hash := range longest.hashes {
		longest.hashes[i] = longest.id.narrow(hash)
	}
}

func compareNames(a, b row.Name) int {
	return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Table, b.Table))
}
