package window

import (
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/base/rowedit"
	"github.com/tidewire/tidewire/internal/db/row"
)

// This file makes the frames that refer to rows which a subscriber has.

// rowEdit is the change that leads to an image from an earlier state of its row.
type rowEdit struct {
	from   uint64 // the checksum of the earlier state
	change []byte // nil if the whole row is sent
}

// editFrom returns the change from an earlier state of a row with includes, or nil if it would not
// save half of the row. The image keeps the last answer for the other entries that show it.
func (i *Image) editFrom(old *Image) []byte {
	if old == nil || i.Projection != nil {
		return nil
	}
	if known := i.edit.Load(); known != nil && known.from == old.Checksum() {
		return known.change
	}
	// After a read, the two states have no groups in common by which they could be compared.
	return i.NoteEdit(old, rowedit.Diff(old.Object(), i.Object()))
}

// LacksEditFrom reports whether [Image.editFrom] would have to compare texts. old may be nil.
func (i *Image) LacksEditFrom(old *Image) bool {
	if old == nil || i.Projection != nil || old.Checksum() == i.Checksum() {
		return false
	}
	known := i.edit.Load()
	return known == nil || known.from != old.Checksum()
}

// NoteEdit keeps and returns the answer of [Image.editFrom].
func (i *Image) NoteEdit(old *Image, change []byte) []byte {
	if 2*len(change) > len(i.Object()) {
		change = nil
	}
	i.edit.Store(&rowEdit{from: old.Checksum(), change: change})
	return change
}

// UseEdits makes the puts of a patch send only the changed parts of their rows, where that saves
// enough. It reports whether any does.
func UseEdits(ops []Op) (edited bool) {
	for i := range ops {
		if o := &ops[i]; o.Image != nil {
			o.change = o.Image.editFrom(o.Old)
			edited = edited || o.change != nil
		}
	}
	return edited
}

// PlainPatch is what it takes to encode a patch without its edits. It is immutable, and the viewers
// of a shared entry share it.
type PlainPatch struct {
	table *row.Table
	ops   []Op
	sum   uint64
	Size  int // about that of the encoding
	Bytes int // about what it keeps in memory, with the earlier states of its rows
}

// These are the sizes of a [PlainPatch] and an [Op] themselves.
const (
	plainPatchBytes = 64
	opBytes         = 72
)

// NewPlainPatch keeps the whole rows of a patch that leads to the checksum sum.
func NewPlainPatch(qid string, t *row.Table, ops []Op, sum uint64) *PlainPatch {
	p := &PlainPatch{table: t, ops: make([]Op, len(ops)), sum: sum, Bytes: plainPatchBytes}
	for i, o := range ops {
		p.ops[i] = Op{Key: o.Key, Image: o.Image, at: o.at}
		p.Bytes += opBytes + CellSize*len(o.Key)
		if o.Image != nil {
			p.Bytes += o.Image.Size
		}
	}
	p.Size = PatchSize(qid, t, p.ops)
	return p
}

// Encode returns the frame of the patch.
func (p *PlainPatch) Encode(qid string, version uint64) []byte {
	return AppendPatch(make([]byte, 0, p.Size+len(qid)), qid, version, p.table, p.ops, p.sum)
}

// appendEdit appends an op that has a change, without its closing brace.
func appendEdit(dst []byte, t *row.Table, o Op) []byte {
	dst = append(dst, `{"edit":`...)
	dst = t.AppendKey(dst, o.Image.Row)
	dst = append(dst, `,"at":`...)
	dst = strconv.AppendInt(dst, int64(o.at), 10)
	dst = append(dst, ',')
	return append(dst, o.change[1:len(o.change)-1]...)
}

// SnapshotOfItems returns a snapshot for a subscriber that has the rows with the short checksums
// have, to which it refers by their index. It returns nil if have lists none of the rows.
func SnapshotOfItems(
	qid string, version uint64, epoch string, t *row.Table, rows []Slot, sum uint64, have []uint32,
) []byte {
	items := itemsOf(rows, have)
	if items == nil {
		return nil
	}
	payload := appendSnapshotHead(make([]byte, 0, len(items)+256), qid, version, epoch, t)
	payload = append(payload, `,"items":`...)
	payload = append(payload, items[:len(items)-1]...)
	return appendTail(payload, sum)
}

// itemsOf returns rows as items that refer to have, or nil if have lists none of them.
func itemsOf(rows []Slot, have []uint32) []byte {
	indexes := make(map[uint32]int, len(have))
	for i, sum := range have {
		indexes[sum] = i
	}
	listed := func(s Slot) bool {
		_, found := indexes[uint32(s.Image.Checksum())]
		return found
	}
	if !slices.ContainsFunc(rows, listed) {
		return nil
	}
	var items rowedit.Items
	for _, s := range rows {
		sum := uint32(s.Image.Checksum())
		if index, found := indexes[sum]; found {
			items.Keep(index)
			delete(indexes, sum)
		} else {
			items.Put(s.Image.Object())
		}
	}
	return items.End()
}
