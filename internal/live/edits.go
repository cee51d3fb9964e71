package live

import (
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/base/rowedit"
	"github.com/tidewire/tidewire/internal/db/row"
)

// This file makes the frames that refer to rows which a subscriber has: see [Options.Edits].

// rowEdit is the change that leads to an image from an earlier state of its row.
type rowEdit struct {
	from   uint64 // the checksum of the earlier state
	change []byte // nil if the whole row is sent
}

// editFrom returns the change from an earlier state of a row with includes, or nil if it would not
// save half of the row. The image keeps the last answer for the other entries that show it.
func (i *image) editFrom(old *image) []byte {
	if old == nil || i.projection != nil {
		return nil
	}
	if known := i.edit.Load(); known != nil && known.from == old.checksum() {
		return known.change
	}
	// After a read, the two states have no groups in common by which they could be compared.
	return i.noteEdit(old, rowedit.Diff(old.object(), i.object()))
}

// lacksEditFrom reports whether [image.editFrom] would have to compare texts. old may be nil.
func (i *image) lacksEditFrom(old *image) bool {
	if old == nil || i.projection != nil || old.checksum() == i.checksum() {
		return false
	}
	known := i.edit.Load()
	return known == nil || known.from != old.checksum()
}

// noteEdit keeps and returns the answer of [image.editFrom].
func (i *image) noteEdit(old *image, change []byte) []byte {
	if 2*len(change) > len(i.object()) {
		change = nil
	}
	i.edit.Store(&rowEdit{from: old.checksum(), change: change})
	return change
}

// plainPatch is what [Frame.Plain] needs to encode a patch without its edits. It is immutable, and
// the viewers of a shared entry share it.
type plainPatch struct {
	table *row.Table
	ops   []op
	sum   uint64
	size  int // about that of the encoding
	bytes int // about what it keeps in memory, with the earlier states of its rows
}

// encodePatchLocked returns the patch that leads to the entry's version. The caller holds logMu.
func (en *Entry) encodePatchLocked(ops []op) Frame {
	table, sum := en.win.q.Table, en.win.sum
	f := Frame{Version: en.version}
	for i := range ops {
		if o := &ops[i]; o.img != nil && en.e.opts.Edits {
			o.change = o.img.editFrom(o.old)
			f.edited = f.edited || o.change != nil
		}
	}
	f.Payload = appendPatch(make([]byte, 0, patchSize(en.id, table, ops)), en.id, en.version, table, ops, sum)
	if !f.edited {
		return f
	}
	puts := make([]op, len(ops))
	for i, o := range ops {
		puts[i] = op{key: o.key, img: o.img, at: o.at}
	}
	f.qid = en.id
	f.plain = &plainPatch{table: table, ops: puts, sum: sum, size: patchSize(en.id, table, puts), bytes: plainPatchBytes}
	for _, o := range puts {
		f.plain.bytes += opBytes + cellSize*len(o.key)
		if o.img != nil {
			f.plain.bytes += o.img.size
		}
	}
	return f
}

// appendEdit appends an op that has a change, without its closing brace.
func appendEdit(dst []byte, t *row.Table, o op) []byte {
	dst = append(dst, `{"edit":`...)
	dst = t.AppendKey(dst, o.img.row)
	dst = append(dst, `,"at":`...)
	dst = strconv.AppendInt(dst, int64(o.at), 10)
	dst = append(dst, ',')
	return append(dst, o.change[1:len(o.change)-1]...)
}

// HasEdits reports whether Payload has ops that change a part of a row: see [Options.Edits].
func (f Frame) HasEdits() bool { return f.edited }

// Plain returns the frame with whole rows in place of its edits, which it encodes on each call. It
// returns false for a frame of [Entry.Since] whose whole rows the entry no longer retains.
func (f Frame) Plain() (Frame, bool) {
	if !f.edited {
		return f, true
	}
	p := f.plain
	if p == nil {
		return Frame{}, false
	}
	payload := appendPatch(make([]byte, 0, p.size+len(f.qid)), f.qid, f.Version, p.table, p.ops, p.sum)
	return Frame{Version: f.Version, Payload: payload, Commit: f.Commit}, true
}

// SnapshotFor is [Entry.Snapshot] for a subscriber that has some rows already, from any query. have
// lists the low 32 bits of their checksums. If the result has any of these rows, the snapshot has
// items, which refer to them by their index, in place of rows. It confirms only rows that it would
// otherwise contain.
//
// sums is the same kind of list for the snapshot's own rows. It is nil if the entry changed during
// the call.
func (en *Entry) SnapshotFor(have []uint32) (f Frame, sums []uint32) {
	en.logMu.Lock()
	version, epoch, win := en.version, en.epoch, en.win
	if win == nil {
		en.logMu.Unlock()
		return en.Snapshot(), nil
	}
	rows, sum := slices.Clone(win.slots[:win.shown()]), win.sum
	en.logMu.Unlock()
	sums = make([]uint32, len(rows))
	for i, s := range rows {
		sums[i] = uint32(s.img.checksum())
	}
	items := itemsOf(rows, have)
	if items == nil {
		f = en.Snapshot()
		if f.Version != version {
			return f, nil
		}
		return f, sums
	}
	payload := appendSnapshotHead(make([]byte, 0, len(items)+256), en.id, version, epoch, win.q.Table)
	payload = append(payload, `,"items":`...)
	payload = append(payload, items[:len(items)-1]...)
	return Frame{Version: version, Payload: appendTail(payload, sum), Snapshot: true}, sums
}

// itemsOf returns rows as items that refer to have, or nil if have lists none of them.
func itemsOf(rows []slot, have []uint32) []byte {
	indexes := make(map[uint32]int, len(have))
	for i, sum := range have {
		indexes[sum] = i
	}
	listed := func(s slot) bool {
		_, found := indexes[uint32(s.img.checksum())]
		return found
	}
	if !slices.ContainsFunc(rows, listed) {
		return nil
	}
	var items rowedit.Items
	for _, s := range rows {
		sum := uint32(s.img.checksum())
		if index, found := indexes[sum]; found {
			items.Keep(index)
			delete(indexes, sum)
		} else {
			items.Put(s.img.object())
		}
	}
	return items.End()
}
