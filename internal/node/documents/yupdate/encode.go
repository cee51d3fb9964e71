package yupdate

import (
	"fmt"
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
		for _, r := range u.clients[client].runs {
			if r.start != clock {
				break
			}
			clock = r.end
		}
		if clock > 0 {
			pairs.count++
			pairs.data = appendID(pairs.data, id{client, clock})
		}
	}
	return pairs.appendTo(nil)
}

// Encode returns the update with deleted content replaced by its length, and without the types that
// are nested too deeply.
func (u *Update) Encode() []byte { return u.EncodeSince(nil) }

// EncodeSince is [Update.Encode] without the items that the owner of a vector has. A vector says
// nothing about deletions, so the result has all of them.
func (u *Update) EncodeSince(v Vector) []byte {
	var structs, deletions list
	tooDeep := u.tooDeep()
	for _, client := range u.descending() {
		h := u.clients[client]
		if runs := h.runsSince(client, v[client]); len(runs) > 0 {
			structs.count++
			structs.data = appendRuns(structs.data, client, runs, h.deleted, tooDeep)
		}
		if len(h.deleted) > 0 {
			deletions.count++
			deletions.data = appendDeleted(deletions.data, client, h.deleted)
		}
	}
	return deletions.appendTo(structs.appendTo(make([]byte, 0, len(structs.data)+len(deletions.data)+8)))
}

func (h *history) runsSince(client, clock uint64) []run {
	runs := h.runs[sort.Search(len(h.runs), func(i int) bool { return uint64(h.runs[i].end) > clock }):]
	if len(runs) > 0 && uint64(runs[0].start) < clock {
		runs = slices.Clone(runs)
		_, runs[0] = runs[0].cut(client, uint32(clock))
	}
	return runs
}

func appendRuns(dst []byte, client uint64, runs []run, deleted []span, tooDeep map[id]bool) []byte {
	w := structWriter{client: client}
	for _, r := range runs {
		if r.kind == kindType && tooDeep[id{client, r.start}] {
			r = run{span: r.span, kind: kindCollected}
		}
		for {
			for len(deleted) > 0 && deleted[0].end <= r.start {
				deleted = deleted[1:]
			}
			// The part up to the next edge of a deletion is either all deleted or all kept.
			isDeleted := len(deleted) > 0 && deleted[0].start <= r.start
			edge := r.end
			if isDeleted {
				edge = deleted[0].end
			} else if len(deleted) > 0 {
				edge = deleted[0].start
			}
			part, isLast := r, edge >= r.end
			if !isLast {
				part, r = r.cut(client, edge)
			}
			if isDeleted {
				part = part.emptied()
			}
			w.add(part)
			if isLast {
				break
			}
		}
	}
	w.flush()
	dst = AppendNumber(dst, w.count)
	dst = appendID(dst, id{client, runs[0].start})
	return append(dst, w.data...)
}

// structWriter encodes the runs of one client. It holds the last one back, because deleted runs
// that had different kinds may now be joined.
type structWriter struct {
	list
	client uint64
	last   run // empty before the first
}

func (w *structWriter) add(r run) {
	switch {
	case w.last.length() == 0:
	case (r.kind == kindDeleted || r.kind == kindCollected) && w.last.continues(w.client, &r):
		w.last.end = r.end
		return
	case w.last.end < r.start:
		w.flush()
		w.last = run{span: span{w.last.end, r.start}, kind: kindSkip}
		w.flush()
	default:
		w.flush()
	}
	w.last = r
}

func (w *structWriter) flush() {
	r := &w.last
	w.count++
	w.data = append(w.data, byte(r.kind)|r.flags)
	if r.flags&hasOrigin != 0 {
		w.data = appendID(w.data, r.origin)
	}
	if r.flags&hasRight != 0 {
		w.data = appendID(w.data, r.right)
	}
	w.data = append(w.data, r.parent...)
	switch r.kind {
	case kindCollected, kindSkip, kindDeleted, kindJSON, kindValues:
		w.data = AppendNumber(w.data, uint64(r.length()))
	case kindText:
		w.data = AppendNumber(w.data, uint64(len(r.content)))
	}
	w.data = append(w.data, r.content...)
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
