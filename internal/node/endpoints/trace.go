package endpoints

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// This file finds the hashes that changed rows have on paths. All rows walk their paths together,
// one step at a time, so that one lookup serves all that enter a table by the same column.

// maxWalkers bounds the rows that are on their way in one step.
const maxWalkers = 100_000

// trail has the outcome for some changes on one path.
type trail struct {
	hits     map[uint32][]*change
	untraced []*change
}

// walker is a row that a change has led to.
type walker struct {
	path   *path
	change *change
	table  *row.Table // describes row
	row    row.Row
}

// tracer follows changes along paths.
type tracer struct {
	schema *schema
	stalls *stalls
	counts *counts
	// lacksOldRow is called when the feed has left out a needed cell of a change.
	lacksOldRow func(*change)
	changes     map[*path][]*change

	// Set by run.
	db      sqldialect.Selector
	failed  *lookup // the first that the database has failed; no other runs after it
	walkers []walker
	trails  map[*path]*trail
}

// start puts the old and the new row of each change on a path.
func (t *tracer) start(p *path, changes []*change) {
	t.trails[p] = &trail{hits: map[uint32][]*change{}}
	for _, c := range changes {
		if p.ignores(c) {
			continue
		}
		if p.steps.IsWhole() || c.Old == nil && c.New == nil || len(t.walkers) >= maxWalkers {
			t.lose(walker{path: p, change: c})
			continue
		}
		if c.Old != nil {
			t.walkers = append(t.walkers, walker{p, c, c.Table, c.Old})
		}
		if c.New != nil && (c.Old == nil || hasMoved(c, p.steps[0].Out)) {
			t.walkers = append(t.walkers, walker{p, c, c.Table, merged(c)})
		}
		if c.Op != feed.Insert && c.Old == nil {
			t.lose(walker{path: p, change: c})
		}
	}
}

// hasMoved reports whether an update has changed one of some columns.
func hasMoved(c *change, columns []string) bool {
	return slices.ContainsFunc(columns, func(name string) bool {
		i := c.Table.Column(name)
		return i >= 0 && c.mayAlter(i)
	})
}

// merged returns the new row of a change, with the old cells for those that the feed has left out.
func merged(c *change) row.Row {
	if c.Old == nil {
		return c.New
	}
	cells := slices.Clone(c.New)
	for i, cell := range cells {
		if cell.Kind() == row.Absent {
			cells[i] = c.Old[i]
		}
	}
	return cells
}

// lose notes that a walker's change may have any hash.
func (t *tracer) lose(w walker) {
	trail := t.trails[w.path]
	trail.untraced = appendOnce(trail.untraced, w.change)
}

func appendOnce(changes []*change, c *change) []*change {
	if len(changes) > 0 && changes[len(changes)-1] == c {
		return changes
	}
	return append(changes, c)
}

// run walks all paths to their ends.
func (t *tracer) run(ctx context.Context, db sqldialect.Selector) {
	t.db, t.failed, t.trails = db, nil, map[*path]*trail{}
	for p, changes := range t.changes {
		t.start(p, changes)
	}
	for step := 0; len(t.walkers) > 0; step++ {
		t.walkers = t.advance(ctx, step)
	}
	for _, trail := range t.trails {
		slices.SortStableFunc(trail.untraced, func(a, b *change) int {
			return cmp.Compare(a.batch.stamp, b.batch.stamp)
		})
	}
}

// advance hashes the rows that are at the end of their paths, and returns the rows of the next step
// for the others.
func (t *tracer) advance(ctx context.Context, step int) (next []walker) {
	type joining struct {
		walker
		lookup *lookup
		value  string
	}
	var waiting []joining
	lookups := map[lookupID]*lookup{}
	for _, w := range t.walkers {
		steps := w.path.steps
		cells, folded := t.read(w, steps[step].Out)
		switch {
		case cells == nil:
		case step == len(steps)-1:
			t.hit(w, folded)
		default:
			id := lookupID{steps[step+1].Table, steps[step+1].In}
			if lookups[id] == nil {
				lookups[id] = newLookup(id)
			}
			lookups[id].add(cells[0], steps[step+1].Out)
			waiting = append(waiting, joining{w, lookups[id], folded[0]})
		}
	}
	for _, l := range lookups {
		t.look(ctx, l)
	}
	for _, w := range waiting {
		rows := w.lookup.rows[w.value]
		if w.lookup.rows == nil || len(next)+len(rows) > maxWalkers {
			t.lose(w.walker)
			continue
		}
		for _, r := range rows {
			next = append(next, walker{w.path, w.change, w.lookup.result, r})
		}
	}
	return next
}

// look runs a lookup, unless its table is stalled. It gets a quarter of the time that is left, so
// that locked tables leave time for the others.
func (t *tracer) look(ctx context.Context, l *lookup) {
	if t.failed != nil || t.stalls.has(l.table) {
		return
	}
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/4)
	defer cancel()
	t.counts.lookups.Add(1)
	err := l.run(ctx, t.db, t.schema.table(l.table))
	if err == nil {
		return
	}
	t.counts.lookupFailures.Add(1)
	if !errors.Is(err, errNoLookup) {
		t.failed = l
	}
}

// read returns some cells of a walker's row, with their folded values. It returns nil if the walk
// ends here: because a cell is NULL, which equals nothing, or because the change is lost.
func (t *tracer) read(w walker, columns []string) (cells []row.Value, folded []string) {
	for _, name := range columns {
		i := w.table.Column(name)
		if i < 0 {
			t.lose(w)
			return nil, nil
		}
		cell := w.row[i]
		if cell.IsNull() {
			return nil, nil
		}
		if cell.Kind() == row.Absent {
			t.lacksOldRow(w.change)
		}
		text, ok := analysis.Fold(w.table.Columns[i].Type, cell)
		if !ok {
			t.lose(w)
			return nil, nil
		}
		cells = append(cells, cell)
		folded = append(folded, text)
	}
	return cells, folded
}

func (t *tracer) hit(w walker, folded []string) {
	hash := uint32(0)
	for _, text := range folded {
		hash = analysis.Hash(hash, text)
	}
	hash = w.path.id.narrow(hash)
	if _, hasHit := w.change.causeOn(w.path); !hasHit {
		w.change.causes = append(w.change.causes, cause{w.path, hash})
	}
	trail := t.trails[w.path]
	trail.hits[hash] = appendOnce(trail.hits[hash], w.change)
}
