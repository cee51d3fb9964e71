package live

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/depend"
	"github.com/tidewire/tidewire/live/internal/nest"
	"github.com/tidewire/tidewire/live/row"
)

// maxParents bounds the rows whose includes share statements.
const maxParents = 4096

// loadNested reads the includes of a batch whose rows have been read.
func (r *reads) loadNested(ctx context.Context, s feed.Snapshot, b *readBatch) error {
	if b.plan().q.Nested == nil {
		return nil
	}
	for rest := slices.DeleteFunc(b.readings(), func(rd *reading) bool { return rd.err != nil }); len(rest) > 0; {
		var requests []*nest.Request
		for rows := 0; len(requests) < len(rest) && rows < maxParents; {
			rd := rest[len(requests)]
			request := &nest.Request{Bound: rd.bound, Tracker: rd.tracker}
			for _, img := range rd.res.images {
				request.Rows = append(request.Rows, img.row)
			}
			requests, rows = append(requests, request), rows+len(request.Rows)
		}
		statements, err := nest.Load(ctx, s, requests, nest.Limits{Rows: r.e.opts.MaxRows, Bytes: r.e.opts.MaxEntryBytes})
		if r.e.stats.selects.Add(uint64(statements)); err != nil {
			return failTogether(rest[:len(requests)], err)
		}
		for i, request := range requests {
			rest[i].nest(request)
		}
		rest = rest[len(requests):]
	}
	return nil
}

// nest writes the includes into the rows of a reading, and completes it.
func (rd *reading) nest(request *nest.Request) {
	exceeded, most, bytes := request.Exceeded, rd.en.e.opts.MaxEntryBytes, 0
	for i := 0; i < len(rd.res.images) && exceeded == ""; i++ {
		rd.res.images[i], _ = nestedImage(request.Tree, rd.res.images[i])
		if bytes += rd.res.images[i].size; bytes > most {
			exceeded = fmt.Sprintf("more than %d bytes", most)
		}
	}
	if rd.res.tree, rd.done = request.Tree, exceeded == ""; !rd.done {
		rd.err = fmt.Errorf("%w: %s: %s", ErrRows, rd.plan.t.def.Name, exceeded)
	}
}

// nestedImage returns a row with its includes. It has no projection, and is shared only where the
// JSON is equal. exact is that of [nest.Tree.Render].
func nestedImage(tree *nest.Tree, plain *image) (img *image, exact bool) {
	img = imageOf(plain.row, plain.key, nil)
	img.once.Do(func() {
		img.json, exact = tree.Render(img.row)
		img.sum = row.Checksum(row.CanonicalRow(img.json))
	})
	img.size += len(img.json)
	return img, exact
}

// touchNested starts the entry's job for a transaction with the changes of its includes.
func (en *Entry) touchNested(changes []depend.Change) {
	for _, c := range changes {
		h := hit{kind: hitNested, level: uint8(c.Index + 1), inserted: c.Inserted, img: &image{key: c.Key, row: c.Row}}
		if en.touched {
			en.more = append(en.more, h)
		} else {
			en.touched, en.hit = true, h
		}
	}
}

// nest applies a job to the includes, and returns the touches with the rows that change through
// them. ok is false, and the includes are unchanged, if the result has to be read.
func (en *Entry) nest(w *window, j job, touches []touch) (_ []touch, ok bool) {
	defer w.tree.Rollback() // a revocation ahead of the read would show a part of the transaction
	most := en.e.opts.MaxEntryBytes
	for _, h := range append([]hit{j.hit}, j.more...) {
		if h.kind == hitNested && !w.tree.Apply(int(h.level)-1, h.img.key, h.img.row, h.inserted) {
			return nil, false
		}
	}
	touches = w.withChanged(touches)
	for i, t := range touches {
		if t.img != nil && w.knows(t.img.row) {
			touches[i].img, ok = nestedImage(w.tree, t.img)
			if most -= touches[i].img.size; !ok || most < 0 {
				return nil, false
			}
			touches[i].img = en.holders.add(en, touches[i].img) // shares it with other results
			en.holders.remove(en, t.key)
		}
	}
	w.tree.Settle()
	return touches, true
}

// withChanged appends the untouched rows whose includes have changed.
func (w *window) withChanged(touches []touch) []touch {
	own := touches
	for _, s := range w.slots {
		if w.tree.Changed(s.img.row) && !slices.ContainsFunc(own, func(t touch) bool { return t.key == s.img.key }) {
			touches = append(touches, touch{s.img.key, s.img})
		}
	}
	return touches
}
