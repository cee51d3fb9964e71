package live

import (
	"sync"
	"sync/atomic"
	"unsafe"
	"weak"

	"github.com/tidewire/tidewire/internal/live/window"
)

// history is the log of an entry: its version, and the patches that led to it. logMu guards the
// window too, which only the worker that has the entry changes.
type history struct {
	logMu    sync.Mutex
	win      *entryWindow // nil before the first read
	version  uint64
	retained int          // the bytes of frames, snap and delta
	frames   fifo[Frame]  // without gaps; the last one leads to version
	snap     []byte       // the last snapshot that was asked for, of version snapAt
	sent     sentSnapshot // guarded by snapMu
	// The last result of [Entry.Delta]: it leads to version deltaAt from the checksum deltaFrom.
	delta                      []byte
	snapAt, deltaAt, deltaFrom uint64
	epoch                      string
	relayed                    relayed
	harmless                   harmless
	// The checksums from which a delta can lead here, once one was asked for that is not among
	// them. So false ones cost nothing more.
	sums map[uint64]struct{}
	// undecided means that the window of a row check has lost its row ahead of a read, which may
	// bring it back.
	undecided bool

	largeBytes atomic.Int64 // its share of the engine's large entries; changed under logMu
	ownBytes   int          // its share of the related rows: see [Entry.countOwnLocked]
	rowBytes   atomic.Int64 // its share of the engine's rowBytes; changed under logMu

	// snapMu is held while a snapshot or a delta is made, so that callers share it. It is taken
	// before the table's mu and logMu.
	snapMu sync.Mutex
}

// relayed says that the last frames of a viewer are those of a shared entry, which retains them.
type relayed struct {
	from    *Entry
	version uint64 // of the last one, in the shared entry
	frames  uint64
}

// relayLocked makes a viewer's next version from a patch of its shared entry.
func (en *Entry) relayLocked(from *Entry, f Frame) Frame {
	frames := en.relayed.frames + 1
	en.forgetLocked()
	en.relayed = relayed{from: from, version: f.Version, frames: frames}
	en.version++
	return en.readdress(f, en.version)
}

// forgetRelayed is called when a viewer skips versions of its shared entry.
func (en *Entry) forgetRelayed() {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	en.relayed = relayed{}
}

// readdress returns a patch of a shared entry with the id and a version of a viewer.
func (en *Entry) readdress(f Frame, version uint64) Frame {
	var head [64]byte
	body := f.Payload[len(window.AppendHead(head[:0], "patch", sharedID, f.Version)):]
	room := make([]byte, 0, len(body)+len(en.id)+len(head))
	payload := window.AppendHead(room, "patch", en.id, version)
	return Frame{Version: version, Payload: append(payload, body...), edited: f.edited, plain: f.plain, qid: en.id}
}

// since is [Entry.Since] for the last frames of a viewer, of which it lacks some.
func (r relayed) since(viewer *Entry, after, lacks uint64, limit int) ([]Frame, bool) {
	if limit <= 0 || uint64(limit) > lacks {
		limit = int(lacks) // the shared entry may have frames that the gate has not decided
	}
	frames, ok := r.from.Since(r.version-lacks, limit)
	for i, f := range frames {
		frames[i] = viewer.readdress(f, after+uint64(i)+1)
	}
	return frames, ok
}

// sentSnapshot finds the last snapshot for as long as something else keeps it in memory. A per-user
// entry is asked once, and retaining its snapshot would cost more than all the rest of it.
type sentSnapshot struct {
	version uint64
	first   weak.Pointer[byte]
	size    int
}

func (s sentSnapshot) payload(version uint64) []byte {
	if first := s.first.Value(); first != nil && s.version == version {
		return unsafe.Slice(first, s.size)
	}
	return nil
}

// retainLocked appends a patch, and drops older ones to stay within the bounds. The whole rows of
// patches with edits are dropped first, because they are large and few subscribers need them.
func (en *Entry) retainLocked(f Frame) {
	o := &en.e.opts
	en.dropSnapLocked()
	weigh, most := en.e.retention.weigh, en.e.retention.limit(en.win, o.RingBytes)
	all, more, n := en.e.retained.Load(), weigh(f), en.frames.len()
	hasRoom := func() bool { return en.retained+more <= most && all+int64(more) <= int64(o.RetainBytes) }
	fits := func() bool { return n < o.RingFrames && hasRoom() }
	dropPlain := func(f *Frame) {
		if f.plain != nil && !hasRoom() {
			more -= weigh(*f)
			f.plain = nil
			more += weigh(*f)
		}
	}
	if o.Edits {
		for i, older := 0, en.frames.list(); i < n && !hasRoom(); i++ {
			dropPlain(&older[i])
		}
		dropPlain(&f)
	}
	for ; n > 0 && !fits(); n-- {
		more -= weigh(en.frames.pop())
	}
	if fits() {
		en.frames.push(f)
	} else {
		more -= weigh(f)
	}
	if more != 0 {
		en.chargeLocked(more)
	}
}

func (en *Entry) chargeLocked(n int) {
	en.retained += n
	en.e.retained.Add(int64(n))
}

func (en *Entry) dropSnapLocked() {
	if en.snap != nil || en.delta != nil {
		en.chargeLocked(-len(en.snap) - len(en.delta))
		en.snap, en.delta = nil, nil
	}
}

// forgetLocked drops everything that is retained.
func (en *Entry) forgetLocked() {
	en.chargeLocked(-en.retained)
	en.frames, en.snap, en.delta, en.sums = fifo[Frame]{}, nil, nil, nil
	en.relayed = relayed{}
}

// Since returns the frames behind a version, at most limit of them; zero means all. It returns
// false if the entry no longer has them all. The caller then needs [Entry.Snapshot].
func (en *Entry) Since(after uint64, limit int) ([]Frame, bool) {
	en.logMu.Lock()
	if r, lacks := en.relayed, en.version-after; after < en.version && lacks <= r.frames {
		en.logMu.Unlock()
		return r.since(en, after, lacks, limit)
	}
	defer en.logMu.Unlock()
	n := uint64(en.frames.len())
	if after > en.version || en.version-after > n {
		return nil, false
	}
	next := en.frames.list()[n-(en.version-after):]
	if len(next) > 0 && next[0].tooOld(en.win, en.e.now()) {
		return nil, false
	}
	if limit > 0 && len(next) > limit {
		next = next[:limit]
	}
	return append([]Frame(nil), next...), true
}

// Snapshot returns the window at its last version. Callers share the encoding, which is retained
// from the second call on.
func (en *Entry) Snapshot() Frame {
	en.snapMu.Lock()
	defer en.snapMu.Unlock()
	en.logMu.Lock()
	version, epoch, win := en.version, en.epoch, en.win
	if win == nil {
		en.logMu.Unlock()
		return Frame{Version: version, Snapshot: true}
	}
	if en.snap != nil && en.snapAt == version {
		defer en.logMu.Unlock()
		return Frame{Version: version, Payload: en.snap, Snapshot: true}
	}
	rows, sum := append([]window.Slot(nil), win.Slots[:win.Shown()]...), win.Sum
	en.logMu.Unlock()
	payload := en.sent.payload(version)
	if payload == nil {
		size := 256
		for i := range rows {
			size += len(rows[i].Image.Object()) + 1
		}
		payload = window.AppendSnapshot(make([]byte, 0, size), en.id, version, epoch, win.Query.Table, rows, sum)
	}
	if en.sent.version != version {
		en.sent = sentSnapshot{version, weak.Make(&payload[0]), len(payload)}
		return Frame{Version: version, Payload: payload, Snapshot: true}
	}
	en.logMu.Lock()
	defer en.logMu.Unlock()
	if en.version == version && !en.dead.Load() && en.e.retained.Load()+int64(len(payload)) <= int64(en.e.opts.RetainBytes) {
		en.dropSnapLocked()
		en.snap, en.snapAt = payload, version
		en.chargeLocked(len(payload))
	}
	return Frame{Version: version, Payload: payload, Snapshot: true}
}

// SnapshotSize returns the length of the payload of [Entry.Snapshot], without making it.
func (en *Entry) SnapshotSize() int {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	w := en.win
	switch {
	case w == nil:
		return 0
	case en.snap != nil && en.snapAt == en.version:
		return len(en.snap)
	}
	size := len(window.AppendSnapshot(nil, en.id, en.version, en.epoch, w.Query.Table, nil, w.Sum))
	for i, s := range w.Slots[:w.Shown()] {
		size += min(i, 1) + len(s.Image.Object())
	}
	return size
}

// Epoch changes when the continuity of versions is lost, and is different for every new entry. A
// position of another epoch is void. Versions go on rising when the epoch changes, so a position
// from before can never be mistaken for one of the new epoch.
func (en *Entry) Epoch() string {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	return en.epoch
}

// Version returns the version of the last frame.
func (en *Entry) Version() uint64 {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	return en.version
}
