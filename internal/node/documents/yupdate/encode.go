package yupdate

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sort"
)

// Vector is a state vector: for each client, the first clock that its owner lacks.
type Vector map[uint64]uint64

// ParseVector decodes a state vector, which is a count and that many pairs of client and clock. It
// keeps only the clients for which wanted reports true.
func ParseVector(data []byte, wanted func(client uint64) bool) (Vector, error) {
	r := NewReader(data)
	v := Vector{}
	for n := r.Count(); n > 0 && r.err == nil; n-- {
		client, clock := r.Number(), r.Number()
		if wanted(client) {
			v[client] = clock
		}
	}
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("yupdate: invalid state vector: %w", err)
	}
	return v, nil
}

// Has reports whether the update has items or deletions of a client.
func (u *Update) Has(client uint64) bool { return u.clients[client] != nil }

// Clients returns those for which [Update.Has] is true, in ascending order.
func (u *Update) Clients() []uint64 { return slices.Sorted(maps.Keys(u.clients)) }

// descending returns the clients in the order in which Yjs writes them.
func (u *Update) descending() []uint64 {
	clients := make([]uint64, 0, len(u.clients))
	for client := range u.clients {
		clients = append(clients, client)
	}
	slices.Sort(clients)
	slices.Reverse(clients)
	return clients
}

// list is an encoded list whose length is not known in advance.
type list struct {
	count uint64
	data  []byte
}

func (l *list) appendTo(dst []byte) []byte { return append(AppendNumber(dst, l.count), l.data...) }

// EncodeVector returns the state vector. It stops at each client's first gap, so that a peer sends
// what is missing.
func (u *Update) EncodeVector() []byte {
	var pairs list
	for _, client := range u.descending() {
		var clock uint32
		for _, b := range u.clients[client].blocks {
			if b.start != clock {
				break
			}
			clock = b.end
		}
		if clock > 0 {
			pairs.count++
			pairs.data = appendID(pairs.data, id{client, clock})
		}
	}
	return pairs.appendTo(nil)
}

// Encode returns the update as Yjs would keep it: deleted content is replaced by its length, and
// all that is inside a deleted type by one range. So is a type that is nested too deeply.
func (u *Update) Encode() []byte { return u.EncodeSince(nil) }

// Pack returns the encoding of the update, and an equal update whose memory is that encoding.
func (u *Update) Pack() (packed *Update, data []byte) {
	data = u.Encode()
	if cap(data) > len(data)+len(data)/8 {
		data = bytes.Clone(data)
	}
	packed, err := Parse(data)
	if err != nil {
		return u, data
	}
	return packed, data
}

// EncodeSince is [Update.Encode] without the items that the owner of a vector has. A vector says
// nothing about deletions, so the result has all of them.
func (u *Update) EncodeSince(v Vector) []byte {
	var t *tree
	if u.isNested() {
		t = newTree(u, false)
	}
	clients := u.descending()
	senders, capacity := 0, 2
	for _, client := range clients {
		h := u.clients[client]
		blocks := h.blocksSince(v[client])
		if len(blocks) > 0 {
			senders++
		}
		capacity += maxHeader + 2*spanFootprint*len(h.deleted)
		for i := range blocks {
			if uint64(blocks[i].start) >= v[client] {
				capacity += maxHeader + len(blocks[i].data)
			}
		}
	}
	data := AppendNumber(make([]byte, 0, capacity), uint64(senders))
	var deletions list
	for _, client := range clients {
		h := u.clients[client]
		w := structWriter{data: data, client: client, deleted: h.deleted, nodes: t.nodesOf(client)}
		data = w.writeBlocks(h.blocksSince(v[client]), v[client])
		deleted := h.deleted
		if len(w.collected) > 0 { // Yjs lists them as deleted, and would take them for news.
			deleted = normalize(append(w.collected, deleted...))
		}
		if len(deleted) > 0 {
			deletions.count++
			deletions.data = appendDeleted(deletions.data, client, deleted)
		}
	}
	return deletions.appendTo(data)
}

func (h *history) blocksSince(clock uint64) []block {
	return h.blocks[sort.Search(len(h.blocks), func(i int) bool { return uint64(h.blocks[i].end) > clock }):]
}

// structWriter encodes the runs of one client. It holds the last one back, because the next may
// continue it.
type structWriter struct {
	data   []byte
	client uint64
	// deleted and nodes lose their elements as the runs pass them. There are no nodes if nothing is
	// collected.
	deleted []span
	nodes   []node

	count     uint64
	last      run    // empty before the first
	joined    []byte // the content of last, if that is made of several runs
	collected []span
}

// writeBlocks appends the structs from a clock on, with their header, and returns all data.
func (w *structWriter) writeBlocks(blocks []block, since uint64) []byte {
	if len(blocks) == 0 {
		return w.data
	}
	first := max(blocks[0].start, uint32(since))
	header := len(w.data)
	for i := range blocks {
		for r := range blocks[i].runs(w.client) {
			if r.end <= first {
				continue
			}
			if r.start < first {
				_, *r = r.cut(w.client, first)
			}
			w.writeRun(r)
		}
	}
	w.flush()
	return slices.Insert(w.data, header, appendID(AppendNumber(nil, w.count), id{w.client, first})...)
}

// writeRun may change r.
func (w *structWriter) writeRun(r *run) {
	for len(w.nodes) > 0 && w.nodes[0].end < r.end {
		w.nodes = w.nodes[1:]
	}
	if len(w.nodes) > 0 && w.nodes[0].marks&markCollected != 0 {
		w.add(&run{span: r.span, kind: kindCollected})
		return
	}
	for {
		for len(w.deleted) > 0 && w.deleted[0].end <= r.start {
			w.deleted = w.deleted[1:]
		}
		// The part up to the next edge of a deletion is either all deleted or all kept.
		isDeleted := len(w.deleted) > 0 && w.deleted[0].start <= r.start
		edge := r.end
		if isDeleted {
			edge = w.deleted[0].end
		} else if len(w.deleted) > 0 {
			edge = w.deleted[0].start
		}
		part, isLast := *r, edge >= r.end
		if !isLast {
			part, *r = r.cut(w.client, edge)
		}
		if isDeleted {
			part.empty()
		}
		w.add(&part)
		if isLast {
			return
		}
	}
}

func (w *structWriter) add(r *run) {
	switch {
	case w.last.length() == 0:
	case w.last.continues(w.client, r):
		if len(w.joined) == 0 {
			w.joined = append(w.joined, w.last.content...)
		}
		w.joined = append(w.joined, r.content...)
		w.last.content = w.joined
		w.last.end = r.end
		return
	case w.last.end < r.start:
		w.flush()
		w.last = run{span: span{w.last.end, r.start}, kind: kindSkip}
		w.flush()
	default:
		w.flush()
	}
	w.last = *r
}

func (w *structWriter) flush() {
	if w.last.kind == kindCollected {
		w.collected = append(w.collected, w.last.span)
	}
	w.count++
	w.data = appendStruct(w.data, &w.last)
	w.joined = w.joined[:0]
}

func appendStruct(dst []byte, r *run) []byte {
	dst = append(dst, byte(r.kind)|r.flags)
	if r.flags&hasOrigin != 0 {
		dst = appendID(dst, r.origin)
	}
	if r.flags&hasRight != 0 {
		dst = appendID(dst, r.right)
	}
	dst = append(dst, r.parent...)
	switch r.kind {
	case kindCollected, kindSkip, kindDeleted, kindJSON, kindValues:
		dst = AppendNumber(dst, uint64(r.length()))
	case kindText:
		dst = AppendNumber(dst, uint64(len(r.content)))
	}
	return append(dst, r.content...)
}

func appendID(dst []byte, i id) []byte {
	return AppendNumber(AppendNumber(dst, i.client), uint64(i.clock))
}

func appendDeleted(dst []byte, client uint64, deleted []span) []byte {
	dst = AppendNumber(AppendNumber(dst, client), uint64(len(deleted)))
	for _, s := range deleted {
		dst = AppendNumber(AppendNumber(dst, uint64(s.start)), uint64(s.length()))
	}
	return dst
}
