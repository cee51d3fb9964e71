package yupdate

import (
	"hash/maphash"
	"sort"
)

// maxTypeDepth bounds the nesting of shared types. Yjs deletes a type recursively, so a few
// thousand levels would overflow the stack of everybody who loads the document.
//
// Rejecting such an edit would not be enough: its levels can arrive in any order and on any node.
// So deeper types are collected. An update that lacks some levels yields smaller depths, and no
// other type is ever lost.
const maxTypeDepth = 256

// tree says which structs of an update are collected.
//
// Only the first item of a type names its parent. Each other item has an anchor, the neighbor from
// which Yjs learns the parent. If a paragraph P has the text "a", and "b" was typed after it, the
// anchor of "b" is "a", and that of "a" is P. Once P is deleted, nothing can be inserted into it
// again, so "a" and "b" need neither their content nor their position.
type tree struct {
	nodes   []node
	clients map[uint64]nodeRange
	// entries has a hash of the parent and the key for each node that is in a map, or else zero. It
	// is nil unless it was asked for.
	entries []uint64
	// incomplete means that the update lacks something that one of its structs needs.
	incomplete bool
}

// nodeRange is the place of a client's nodes. They cover its clocks from zero.
type nodeRange struct{ first, end int32 }

// node is a struct, or a gap before one.
type node struct {
	end    uint32
	anchor int32  // noNode if it is in a root type, or its anchor is missing
	depth  uint16 // the number of types around it, without the root type
	marks  marks
}

const noNode = -1

type marks uint8

const (
	markGap       marks = 1 << iota
	markType            // it holds a shared type
	markEmptied         // its content has been dropped
	markChild           // its anchor is its parent
	markCollected       // it is inside a type that is deleted or too deep
	markVisited         // resolve has come to it
)

func (u *Update) isNested() bool {
	for _, h := range u.clients {
		for i := range h.blocks {
			if h.blocks[i].nested {
				return true
			}
		}
	}
	return false
}

func newTree(u *Update, withEntries bool) *tree {
	t := &tree{clients: make(map[uint64]nodeRange, len(u.clients))}
	count := 0
	for _, h := range u.clients {
		for i := range h.blocks {
			count += int(h.blocks[i].count) + 1
		}
	}
	t.nodes = make([]node, 0, count)
	for client, h := range u.clients {
		t.addNodes(client, h)
	}
	if withEntries {
		t.entries = make([]uint64, len(t.nodes))
	}
	for client, h := range u.clients {
		at := t.clients[client].first
		for i := range h.blocks {
			if t.nodes[at].marks&markGap != 0 {
				at++
			}
			for r := range h.blocks[i].runs(client) {
				t.link(u, at, r)
				at++
			}
		}
	}
	t.resolve()
	return t
}

func (t *tree) addNodes(client uint64, h *history) {
	first := len(t.nodes)
	var clock uint32
	for i := range h.blocks {
		b := &h.blocks[i]
		if b.start > clock {
			t.nodes = append(t.nodes, node{end: b.start, anchor: noNode, marks: markGap})
			t.incomplete = true
		}
		for r := range b.runs(client) {
			t.nodes = append(t.nodes, node{end: r.end, anchor: noNode, marks: marksOf(r.kind)})
		}
		clock = b.end
	}
	t.clients[client] = nodeRange{int32(first), int32(len(t.nodes))}
}

func marksOf(k kind) marks {
	switch k {
	case kindCollected:
		return markCollected
	case kindDeleted:
		return markEmptied
	case kindType:
		return markType
	}
	return 0
}

// find returns the node of the struct that has an id, or noNode.
func (t *tree) find(at id) int32 {
	of := t.clients[at.client]
	nodes := t.nodes[of.first:of.end]
	i := sort.Search(len(nodes), func(i int) bool { return nodes[i].end > at.clock })
	if i == len(nodes) || nodes[i].marks&markGap != 0 {
		return noNode
	}
	return of.first + int32(i)
}

var entrySeed = maphash.MakeSeed()

// link sets the anchor of the node of a run.
func (t *tree) link(u *Update, at int32, r *run) {
	n := &t.nodes[at]
	if r.flags&hasKey != 0 && t.entries != nil {
		t.entries[at] = maphash.Bytes(entrySeed, r.parent) | 1
	}
	var anchor id
	switch parent, inType := r.parentID(); {
	case r.flags&hasOrigin != 0:
		anchor = r.origin
	case r.flags&hasRight != 0:
		anchor = r.right
	case !inType:
		return
	case u.isDeleted(parent):
		n.marks |= markCollected
		return
	default:
		anchor = parent
		n.marks |= markChild
	}
	n.anchor = t.find(anchor)
	t.incomplete = t.incomplete || n.anchor == noNode
}

// resolve passes the facts of each anchor on to the nodes that depend on it. It visits a node once,
// which also ends a cycle, whose items Yjs never integrates.
func (t *tree) resolve() {
	var path []int32
	for i := range t.nodes {
		path = path[:0]
		for at := int32(i); at != noNode && t.nodes[at].marks&markVisited == 0; at = t.nodes[at].anchor {
			t.nodes[at].marks |= markVisited
			path = append(path, at)
		}
		for step := len(path) - 1; step >= 0; step-- {
			t.inherit(path[step])
		}
	}
}

func (t *tree) inherit(at int32) {
	n := &t.nodes[at]
	if n.anchor == noNode {
		return
	}
	anchor := t.nodes[n.anchor]
	n.marks |= anchor.marks & markCollected
	n.depth = anchor.depth
	if n.marks&markChild != 0 {
		n.depth = min(n.depth+1, maxTypeDepth)
		if anchor.marks&markEmptied != 0 {
			n.marks |= markCollected
		}
	} else if t.entries != nil {
		t.entries[at] = t.entries[n.anchor]
	}
	if n.marks&markType != 0 && n.depth == maxTypeDepth {
		n.marks |= markCollected
	}
}

// nodesOf returns the nodes of a client. t may be nil.
func (t *tree) nodesOf(client uint64) []node {
	if t == nil {
		return nil
	}
	of := t.clients[client]
	return t.nodes[of.first:of.end]
}

// IsComplete reports whether Yjs can apply all items of the update to an empty document.
func (u *Update) IsComplete() bool { return !newTree(u, false).incomplete }

// Implies reports whether some deletions leave the content of a document as it is.
//
// When two clients set one key of a map at once, each Yjs document deletes the losing value by
// itself, and lists that deletion in its next difference. It is recognized by the value that
// remains: a client that deletes a key has deleted all of its values.
func (u *Update) Implies(deletions *Update) bool {
	if deletions.Inserts() {
		return false
	}
	both := u.Union(deletions)
	t := newTree(both, true)
	keys := map[uint64]bool{}
	for client, h := range deletions.clients {
		for _, s := range h.deleted {
			for clock := s.start; clock < s.end; {
				at := t.find(id{client, clock})
				if at == noNode {
					return false
				}
				clock = t.nodes[at].end
				if t.nodes[at].marks&(markCollected|markEmptied) == 0 {
					keys[t.entries[at]] = true
				}
			}
		}
	}
	if keys[0] {
		return false
	}
	for client, of := range t.clients {
		for at := of.first; at < of.end && len(keys) > 0; at++ {
			n := t.nodes[at]
			if keys[t.entries[at]] && n.marks&(markCollected|markEmptied) == 0 && !both.isDeleted(id{client, n.end - 1}) {
				delete(keys, t.entries[at])
			}
		}
	}
	return len(keys) == 0
}
