package endpoints

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// ticket says which changes may alter the response to a request. The zero value has expired.
type ticket struct {
	// issuer is the process by whose clock the times are. The request began no earlier than began.
	issuer                 uint32
	began, issued, expires instant
	issuedUnix             int64  // in microseconds
	route                  uint32 // the hash of the backend's route; zero if that is unknown
	// took is the time of the request, or zero if the backend has not said.
	took    time.Duration
	watches []watch
	// ownWrites has what the request itself has written to the tables that it reads. A refetch
	// writes the same again, so such changes would cause a loop.
	ownWrites map[row.Name]ownWrite
	// isWatch means that its subscription is a watcher.
	isWatch bool
	// isOfOtherRelease means that a backend key has sealed it in another format. All else is zero.
	isOfOtherRelease bool
}

// adapterTimeout is what an adapter adds to age_ms by default.
const adapterTimeout = 250 * time.Millisecond

// cost returns the time of the ticket's request, or an estimate of it.
func (t *ticket) cost() time.Duration {
	took := t.took
	switch {
	case t.route == 0:
		took = unknownCost
	case took == 0:
		took = t.issued.since(t.began)
		if took > adapterTimeout {
			took -= adapterTimeout
		}
	}
	return min(max(took, leastCost), mostCost)
}

// watch has the sorted hashes that matter on one path.
type watch struct {
	id     pathID
	hashes []uint32
}

// pathID identifies a path with the changes that take it, and with the width of its hashes.
type pathID struct {
	encoded string // by [analysis.Path.Encode]
	// columns are those of the first table whose updates matter.
	columns analysis.Columns
	// skipsInserts means that inserts into the first table do not matter.
	skipsInserts bool
	isShort      bool // The hashes have 16 bits instead of 32.
}

func (id pathID) narrow(hash uint32) uint32 {
	if id.isShort {
		return uint32(uint16(hash))
	}
	return hash
}

// ticketFormat changes with the encoding, and with the way in which values are hashed.
const ticketFormat = 2

func (t *ticket) encode() []byte {
	var w writer
	w.number(ticketFormat)
	w.number(uint64(t.issuer))
	// A node that does not know these upper bits drops them, and so still reads the ticket.
	w.number(uint64(t.took/leastCost)<<33 | bitOf(t.isWatch)<<32 | uint64(t.route))
	w.number(uint64(t.issuedUnix))
	w.number(uint64(t.began))
	w.number(uint64(t.issued - t.began))
	w.number(uint64(t.expires - t.issued))
	w.number(uint64(len(t.watches)))
	for _, watched := range t.watches {
		w.text(watched.id.encoded)
		w.text(string(watched.id.columns))
		w.flag(watched.id.skipsInserts)
		w.flag(watched.id.isShort)
		w.number(uint64(len(watched.hashes)))
		for _, hash := range watched.hashes {
			if watched.id.isShort {
				w = binary.BigEndian.AppendUint16(w, uint16(hash))
			} else {
				w = binary.BigEndian.AppendUint32(w, hash)
			}
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(t.ownWrites), compareNames) {
		written := t.ownWrites[name]
		w.text(name.Schema)
		w.text(name.Table)
		w.number(bitOf(written.deletes)<<1 | bitOf(written.inserts))
		w.number(uint64(len(written.columns)))
		for _, column := range written.columns {
			w.text(column)
		}
	}
	return w
}

// decodeTicket returns the zero ticket for data that is none.
func decodeTicket(data []byte) ticket {
	r := reader{data: data}
	if r.number() != ticketFormat {
		return ticket{}
	}
	t := ticket{issuer: uint32(r.number())}
	tookAndRoute := r.number()
	t.took = time.Duration(tookAndRoute>>33) * leastCost
	t.isWatch = tookAndRoute>>32&1 == 1
	t.route = uint32(tookAndRoute)
	t.issuedUnix = int64(r.number())
	t.began = instant(r.number())
	t.issued = t.began + instant(r.number())
	t.expires = t.issued + instant(r.number())
	for range r.count() {
		t.watches = append(t.watches, r.watch())
	}
	for len(r.data) > 0 {
		name := row.Name{Schema: r.text(), Table: r.text()}
		kinds := r.number()
		written := ownWrite{inserts: kinds&1 != 0, deletes: kinds&2 != 0}
		for range r.count() {
			written.columns = append(written.columns, r.text())
		}
		if t.ownWrites == nil {
			t.ownWrites = map[row.Name]ownWrite{}
		}
		t.ownWrites[name] = written
	}
	if r.hasFailed {
		return ticket{}
	}
	return t
}

type writer []byte

func (w *writer) number(n uint64) { *w = binary.AppendUvarint(*w, n) }

func (w *writer) text(s string) {
	w.number(uint64(len(s)))
	*w = append(*w, s...)
}

func (w *writer) flag(isSet bool) { w.number(bitOf(isSet)) }

func bitOf(isSet bool) uint64 {
	if isSet {
		return 1
	}
	return 0
}

// reader returns zero values once it has failed.
type reader struct {
	data      []byte
	hasFailed bool
}

func (r *reader) fail() { *r = reader{hasFailed: true} }

func (r *reader) take(size int) []byte {
	if size > len(r.data) {
		r.fail()
		return make([]byte, size)
	}
	taken := r.data[:size]
	r.data = r.data[size:]
	return taken
}

func (r *reader) number() uint64 {
	n, size := binary.Uvarint(r.data)
	if size <= 0 {
		r.fail()
		return 0
	}
	r.take(size)
	return n
}

// count reads the number of things that follow, each of which has at least one byte.
func (r *reader) count() int {
	n := r.number()
	if n > uint64(len(r.data)) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *reader) text() string { return string(r.take(r.count())) }

func (r *reader) flag() bool { return r.number() != 0 }

func (r *reader) watch() watch {
	w := watch{id: pathID{
		encoded: r.text(), columns: analysis.Columns(r.text()), skipsInserts: r.flag(), isShort: r.flag(),
	}}
	w.hashes = make([]uint32, r.count())
	for i := range w.hashes {
		if w.id.isShort {
			w.hashes[i] = uint32(binary.BigEndian.Uint16(r.take(2)))
		} else {
			w.hashes[i] = binary.BigEndian.Uint32(r.take(4))
		}
	}
	if _, ok := analysis.DecodePath(w.id.encoded); !ok {
		r.fail()
	}
	return w
}
