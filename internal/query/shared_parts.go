package query

import (
	"hash/maphash"
	"slices"
	"sync"
	"weak"
)

// A result keeps a dozen bounds, whose parts recur. All queries of one actor test person_id = 7,
// colleagues test team_id IN (2, 3), and everyone tests NOT private. A part is immutable once it is
// bound, and its fields are all of its meaning. So equal parts can be one object, whichever query
// and actor they were bound for.

// BindShared is [Query.Bind] for a bound that is kept for long. It takes more time, and shares
// memory with the equal parts of other such bounds.
func (q *Query) BindShared(in Input) (*Bound, error) {
	b, err := q.Bind(in)
	if err != nil {
		return nil, err
	}
	b.where, _ = b.where.shared()
	return b, nil
}

// shared returns an equal predicate that consists of known parts where it can. It changes b, which
// nobody else may have. A part with a subquery is not looked up, because it has the sources of one
// query and nearly always the values of one actor.
func (b *bound) shared() (_ *bound, hasSubquery bool) {
	for i, kid := range b.kids {
		part, inKid := kid.shared()
		b.kids[i] = part
		hasSubquery = hasSubquery || inKid
	}
	if sub := b.sub; sub != nil {
		sub.where, _ = sub.where.shared()
		if sub.link != nil {
			sub.link, _ = sub.link.shared()
		}
		return b, true
	}
	if hasSubquery {
		return b, true
	}
	return recentParts.intern(b), false
}

// partTable remembers the latest part for each hash. It has a fixed size and keeps no part alive. A
// part that loses its slot stays valid, and is only not found again. It may be used concurrently.
type partTable struct {
	seed maphash.Seed

	mu    sync.Mutex // guards below
	slots [4096]weak.Pointer[bound]
}

var recentParts = partTable{seed: maphash.MakeSeed()}

// intern returns the known part that equals b, or else remembers and returns b. The kids of b have
// been interned, so their addresses stand for them.
func (t *partTable) intern(b *bound) *bound {
	hash := maphash.Comparable(t.seed, b.boundTest)
	for _, v := range b.list {
		hash = 31*hash + maphash.Comparable(t.seed, v)
	}
	for _, kid := range b.kids {
		hash = 31*hash + maphash.Comparable(t.seed, kid)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	slot := &t.slots[hash%uint64(len(t.slots))]
	if known := slot.Value(); known != nil && known.equals(b) {
		return known
	}
	*slot = weak.Make(b)
	return b
}

// equals compares two parts without subqueries, and their kids by address.
func (b *bound) equals(other *bound) bool {
	return b.boundTest == other.boundTest && slices.Equal(b.list, other.list) && slices.Equal(b.kids, other.kids)
}
