package yupdate

import "iter"

// Author describes how the items of one client begin in an update.
type Author struct {
	Client uint64
	// Collected is the length of its structs if all are collected, and otherwise zero.
	Collected uint64
	// Follows has the clients of the neighbors or the parent of its first item that is not
	// collected. It is empty if the update lacks one of the client's earlier structs.
	Follows []uint64
}

// Authors yields the clients that have structs in the update, in no order.
func (u *Update) Authors() iter.Seq[Author] {
	return func(yield func(Author) bool) {
		for client, h := range u.clients {
			if len(h.blocks) > 0 && !yield(h.author(client)) {
				return
			}
		}
	}
}

func (h *history) author(client uint64) Author {
	var collected uint32
	for i := range h.blocks {
		for r := range h.blocks[i].runs(client) {
			switch {
			case r.kind == kindCollected:
				collected += r.length()
			case r.start == collected:
				return Author{Client: client, Follows: r.references()}
			default:
				return Author{Client: client}
			}
		}
	}
	return Author{Client: client, Collected: uint64(collected)}
}

func (r *run) references() (clients []uint64) {
	if r.flags&hasOrigin != 0 {
		clients = append(clients, r.origin.client)
	}
	if r.flags&hasRight != 0 {
		clients = append(clients, r.right.client)
	}
	if parent, named := r.parentID(); named {
		clients = append(clients, parent.client)
	}
	return clients
}

// Collected returns an update in which the first ids of a client are deleted and collected.
func Collected(client uint64, length uint32) *Update {
	all := span{0, length}
	u := &Update{}
	u.put(client, history{blocks: []block{blockOf(&run{span: all, kind: kindCollected})}, deleted: []span{all}})
	return u
}

// Covers reports whether the update has all structs of a client before a clock.
func (u *Update) Covers(client uint64, clock uint32) bool {
	h := u.clients[client]
	return h != nil && len(gaps(span{0, clock}, h.blocks)) == 0
}
