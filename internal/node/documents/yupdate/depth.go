package yupdate

import "sort"

// maxTypeDepth bounds the nesting of shared types. Yjs deletes a type recursively, so a few
// thousand levels would overflow the stack of everybody who loads the document.
const maxTypeDepth = 256

// tooDeep returns the ids of the types that are nested deeper than maxTypeDepth. They are encoded
// as collected, and Yjs then discards what they contain.
//
// Rejecting such an edit would not be enough: its levels can arrive in any order and on any node.
// An update that lacks some of them yields smaller depths, so no other type is ever returned.
func (u *Update) tooDeep() map[id]bool {
	var types []id
	for client, h := range u.clients {
		for i := range h.runs {
			if h.runs[i].kind == kindType {
				types = append(types, id{client, h.runs[i].start})
			}
		}
	}
	if len(types) <= maxTypeDepth {
		return nil
	}
	deep := map[id]bool{}
	depths := make(map[*run]int, len(types))
	for _, t := range types {
		if u.depthOf(u.runAt(t), depths) >= maxTypeDepth {
			deep[t] = true
		}
	}
	return deep
}

// depthOf returns the number of types around a run, without the root type, and adds it to known.
func (u *Update) depthOf(r *run, known map[*run]int) (depth int) {
	type step struct {
		from   *run
		levels int
	}
	var path []step
	for r != nil {
		if d, ok := known[r]; ok {
			depth = d
			break
		}
		known[r] = 0 // This ends a cycle, whose items Yjs never integrates.
		next, levels := u.anchorOf(r)
		path = append(path, step{r, levels})
		r = next
	}
	for i := len(path) - 1; i >= 0; i-- {
		depth += path[i].levels
		known[path[i].from] = depth
	}
	return depth
}

// anchorOf returns the run from which Yjs learns the parent of r, and how many levels above r it
// is: a neighbor on the same level, or the parent itself. It is nil if the update has none.
func (u *Update) anchorOf(r *run) (anchor *run, levels int) {
	switch {
	case r.kind == kindCollected:
		return nil, 0
	case r.flags&hasOrigin != 0:
		return u.runAt(r.origin), 0
	case r.flags&hasRight != 0:
		return u.runAt(r.right), 0
	}
	parent := NewReader([]byte(r.parent))
	if isRoot := parent.Number() == 1; isRoot {
		return nil, 0
	}
	return u.runAt(id{parent.Number(), uint32(parent.Number())}), 1
}

// runAt returns the run that has an id, or nil.
func (u *Update) runAt(at id) *run {
	h := u.clients[at.client]
	if h == nil {
		return nil
	}
	i := sort.Search(len(h.runs), func(i int) bool { return h.runs[i].end > at.clock })
	if i == len(h.runs) || h.runs[i].start > at.clock {
		return nil
	}
	return &h.runs[i]
}
