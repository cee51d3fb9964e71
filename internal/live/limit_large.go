package live

import (
	"errors"
	"fmt"
	"sync/atomic"
)

// ErrMemory means that the engine has no room for another large entry ([Options.LargeBytes]).
var ErrMemory = errors.New("live: too many large results")

// largeEntryBytes is the size above which an entry counts towards [Options.LargeBytes].
const largeEntryBytes = 16 << 20

// largeEntries adds up the sizes of an engine's large entries.
type largeEntries struct {
	above int // largeEntryBytes, except in tests; read-only
	bytes atomic.Int64
}

// countLargeLocked notes the size of the entry's rows. It returns an error if the entry is large,
// has grown, and does not fit among the others. The caller holds logMu.
func (en *Entry) countLargeLocked(bytes int) error {
	e := en.e
	if bytes <= e.large.above || en.dead.Load() {
		bytes = 0
	}
	growth := int64(bytes) - en.largeBytes.Swap(int64(bytes))
	if growth == 0 {
		return nil
	}
	total, limit := e.large.bytes.Add(growth), int64(e.opts.LargeBytes)
	if growth > 0 && limit > 0 && total > limit {
		return fmt.Errorf("%w: %s: they would take %d bytes, more than %d", ErrMemory, en.ident.t.def.Name, total, limit)
	}
	return nil
}

// tooLargeToLinger reports whether an entry without holders should end at once, so that unused
// entries leave half of the room to others. A viewer keeps its shared entry alive.
func (en *Entry) tooLargeToLinger() bool {
	limit := int64(en.e.opts.LargeBytes)
	if limit <= 0 || en.e.large.bytes.Load() <= limit/2 {
		return false
	}
	shared := en.sharedEntry()
	return en.largeBytes.Load() > 0 || shared != nil && shared.largeBytes.Load() > 0
}
