package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/live/window"
)

// This file makes the frames that refer to rows which a subscriber has: see [Options.Edits].

// encodePatchLocked returns the patch that leads to the entry's version. The caller holds logMu.
func (en *Entry) encodePatchLocked(ops []window.Op) Frame {
	table, sum := en.win.Query.Table, en.win.Sum
	f := Frame{Version: en.version}
	f.edited = en.e.opts.Edits && window.UseEdits(ops)
	room := make([]byte, 0, window.PatchSize(en.id, table, ops))
	f.Payload = window.AppendPatch(room, en.id, en.version, table, ops, sum)
	if f.edited {
		f.qid = en.id
		f.plain = window.NewPlainPatch(en.id, table, ops, sum)
	}
	return f
}

// HasEdits reports whether Payload has ops that change a part of a row: see [Options.Edits].
func (f Frame) HasEdits() bool { return f.edited }

// Plain returns the frame with whole rows in place of its edits, which it encodes on each call. It
// returns false for a frame of [Entry.Since] whose whole rows the entry no longer retains.
func (f Frame) Plain() (Frame, bool) {
	if !f.edited {
		return f, true
	}
	if f.plain == nil {
		return Frame{}, false
	}
	payload := f.plain.Encode(f.qid, f.Version)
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
	rows, sum := slices.Clone(win.Slots[:win.Shown()]), win.Sum
	en.logMu.Unlock()
	sums = make([]uint32, len(rows))
	for i, s := range rows {
		sums[i] = uint32(s.Image.Checksum())
	}
	payload := window.SnapshotOfItems(en.id, version, epoch, win.Query.Table, rows, sum, have)
	if payload == nil {
		f = en.Snapshot()
		if f.Version != version {
			return f, nil
		}
		return f, sums
	}
	return Frame{Version: version, Payload: payload, Snapshot: true}, sums
}
