package documents

import (
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// maxUnmerged is the size at which a load merges the rows that have arrived. Most documents are
// smaller, and are merged after their snapshot has ended.
const maxUnmerged = 8 << 20

// loader merges the rows of a document while they arrive, so that a table with far more data than
// the node has memory for is never read whole.
type loader struct {
	doc *document
	// opens means that the node has no copy yet, and so must keep room for edits.
	opens bool

	unmerged      []row.Row
	unmergedBytes int
	charged       int // toward the loads and the working memory of the service

	fence      feed.Fence
	merged     *yupdate.Update
	rows       int
	largest    int         // the size of the largest row
	anchor     row.Value   // its id
	ids        []row.Value // of the first rows
	unreadable []Unreadable
}

// readRows reads and merges the rows of the document. The caller must release the result.
func (d *document) readRows() (_ *loader, err error) {
	s := d.service
	ctx, leave, err := s.enterLoad(d.decl.Load())
	if err != nil {
		return nil, err
	}
	defer leave()
	l, err := s.layoutOf(ctx, d.decl.Load())
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	ld := &loader{doc: d, opens: d.state == nil}
	d.mu.Unlock()
	defer func() {
		if err != nil {
			ld.release()
		}
	}()
	s.tables.forgetAllRows(d)
	sink := rowstream.Sink{Take: ld.take, RowLimit: func() int { return s.cfg.MemoryBytes }}
	ctx, op := s.cfg.Activity.Begin(ctx, activity.Subject{Kind: activity.DocumentLoad, Name: d.decl.Load().pattern}, activity.Database)
	defer func() { op.End(err) }()
	err = s.cfg.Database.Read(lanes.With(ctx, lanes.Work{Repeat: lanes.InPlace, Access: true}), func(snapshot feed.Snapshot) error {
		ld.release() // An earlier attempt may have read some rows.
		*ld = loader{doc: d, opens: ld.opens, fence: snapshot.Fence()}
		return rowstream.Select(ctx, snapshot, l.selectRows(d.key), sink)
	})
	if errors.Is(err, rowstream.ErrRowTooLarge) || errors.Is(err, errMemory) {
		return nil, errMemory
	}
	if err != nil {
		return nil, err
	}
	ld.merge()
	ld.charge(ld.merged.Footprint())
	if ld.opens {
		if err := ld.checkReadable(l.Updates.Name); err != nil {
			return nil, err
		}
	}
	s.tables.watchRows(d, ld.anchor, ld.ids)
	return ld, nil
}

func (ld *loader) take(_ int, r row.Row) error {
	size := len(r[1].Text())
	if ld.rows == 0 || size > ld.largest {
		ld.largest = size
		ld.anchor = r[0]
	}
	ld.rows++
	if len(ld.ids) < watchedRows {
		ld.ids = append(ld.ids, r[0])
	}
	ld.unmerged = append(ld.unmerged, r)
	ld.unmergedBytes += size + rowOverhead
	s := ld.doc.service
	if ld.unmergedBytes < min(maxUnmerged, s.cfg.MemoryBytes) {
		return nil
	}
	ld.merge()
	footprint := ld.merged.Footprint()
	allLoads := ld.charge(footprint)
	if footprint > s.cfg.MemoryBytes || ld.opens && !s.mayOpen(allLoads) {
		return errMemory
	}
	return nil
}

// merge begins with the largest row, into which the others are cheapest to merge.
func (ld *loader) merge() {
	slices.SortStableFunc(ld.unmerged, func(a, b row.Row) int { return len(b[1].Text()) - len(a[1].Text()) })
	part, unreadable := ld.doc.merge(ld.unmerged)
	for _, u := range unreadable {
		if len(ld.unreadable) == 0 || u.ID == ld.anchor {
			ld.unreadable = append(ld.unreadable, Unreadable{ID: u.ID, Cause: u.Cause})
		}
	}
	if ld.merged == nil {
		ld.merged = part
	} else {
		ld.merged.Add(part)
	}
	ld.unmerged = nil
	ld.unmergedBytes = 0
}

// charge notes what this load holds, and returns what all loads in progress hold.
func (ld *loader) charge(bytes int) int {
	all := ld.doc.service.loading.Add(int64(bytes - ld.charged))
	ld.doc.service.working.Add(int64(bytes - ld.charged))
	ld.charged = bytes
	return int(all)
}

func (ld *loader) release() { ld.charge(0) }
