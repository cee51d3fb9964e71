package documents

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
)

const (
	// compactAbove is the number of rows at which a document is compacted while it is open.
	compactAbove = 500
	// compactAtOnce bounds the rows of one transaction.
	compactAtOnce = 10_000
	// compactBytes bounds their data, unless four documents of the largest size are more.
	compactBytes = 32 << 20
	// smallRow is the size below which rewriting a row costs no more than keeping it.
	smallRow = 4 << 10
	// largeRow is the size from which a row is rewritten only in order to shrink it. On its way to
	// the database and back through the feed, a row takes many times its size in memory.
	largeRow = 1 << 20
)

// upkeep says when a document is compacted. It is guarded by the document's mu.
type upkeep struct {
	rows, bytes int  // added since the last compaction
	edited      bool // through this node
	running     bool
	again       bool // the last editor left during a compaction
}

func (u *upkeep) count(rows []row.Row) {
	u.rows += len(rows)
	for _, r := range rows {
		u.bytes += len(r[1].Text())
	}
}

func (u *upkeep) recount(rows int) {
	u.rows = rows
	u.bytes = 0
}

// compactIfDueLocked also counts bytes, so that a compaction stays small, and pasting and
// deleting cannot fill the table.
func (d *document) compactIfDueLocked() {
	u := &d.upkeep
	if !u.running && (u.rows > compactAbove || u.bytes > min(largeRow, d.decl.Load().MaxBytes)) {
		d.startCompactionLocked()
	}
}

func (d *document) compactFinallyLocked() {
	u := &d.upkeep
	if !u.edited {
		return
	}
	if d.state != nil {
		d.repackLocked() // The exact size tells whether the large rows are worth rewriting.
	}
	if u.running {
		u.again = true
	} else {
		d.startCompactionLocked()
	}
}

func (d *document) startCompactionLocked() {
	d.upkeep = upkeep{running: true, edited: d.upkeep.edited}
	size := d.size
	d.service.spawn(func() {
		d.compactOrWarn(size)
		d.mu.Lock()
		defer d.mu.Unlock()
		d.upkeep.running = false
		if d.upkeep.again {
			d.startCompactionLocked()
		}
	})
}

func (d *document) compactOrWarn(size int) {
	if err := d.compact(size); err != nil && d.service.ctx.Err() == nil {
		d.service.stats.failedCompactions.Add(1)
		d.service.log.Warn("a document could not be compacted", fmt.Sprintf("%q: %v", d.name, err))
	}
}

// compact replaces rows by their union. size bounds the size of the whole document.
func (d *document) compact(size int) error {
	s := d.service
	ctx, leave, err := s.enterLoad(d.decl.Load())
	if err != nil {
		return err
	}
	defer leave()
	decl := d.decl.Load()
	l, err := s.layoutOf(ctx, decl)
	if err != nil {
		return err
	}
	sizes, err := s.read(ctx, l.selectSizes(d.key))
	if err != nil {
		return err
	}
	// After a reload that maps a column, these rows can be those of several documents.
	if !slices.ContainsFunc(s.declarations(), decl.storesAlike) {
		return nil
	}
	for _, rows := range transactionsOf(worthMerging(sizes, size), max(compactBytes, 4*decl.MaxBytes)) {
		if len(rows) == 1 {
			continue
		}
		if err := d.rewrite(ctx, l, rows, nil); err != nil {
			return err
		}
		s.stats.compactions.Add(1)
	}
	return nil
}

// worthMerging returns the rows to merge, of some pairs of id and size. A row stays if it is large,
// or more than twice as large as all smaller ones together. The rows thus form levels, and a byte
// is rewritten only a logarithmic number of times. All rows are merged if the first and the other
// large ones exceed the whole document by a fifth, because that much of them has been deleted.
func worthMerging(sizes []row.Row, documentSize int) []row.Row {
	slices.SortStableFunc(sizes, func(a, b row.Row) int { return cmp.Compare(b[1].Int(), a[1].Int()) })
	var total, large int64
	for i, r := range sizes {
		total += r[1].Int()
		if i == 0 || r[1].Int() >= largeRow {
			large += r[1].Int()
		}
	}
	shrinks := large > int64(documentSize+documentSize/5)
	for !shrinks && len(sizes) > 0 {
		largest := sizes[0][1].Int()
		total -= largest
		if largest < smallRow || largest < largeRow && largest <= 2*total {
			break
		}
		sizes = sizes[1:]
	}
	return sizes
}

// transactionsOf divides pairs of id and size into those that are merged together. A row that is
// larger than maxBytes stays alone, and so is not read.
func transactionsOf(sizes []row.Row, maxBytes int) (all [][]row.Row) {
	var bytes int64
	for _, r := range sizes {
		bytes += r[1].Int()
		if len(all) == 0 || len(all[len(all)-1]) == compactAtOnce || bytes > int64(maxBytes) {
			all = append(all, nil)
			bytes = r[1].Int()
		}
		all[len(all)-1] = append(all[len(all)-1], r)
	}
	return all
}
