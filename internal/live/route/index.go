// Package route finds the results that a change of a row can concern, without visiting the others.
//
// A result, here called an entry, is filed under the conditions of [query.Bound.Access]: in a hash
// table by the values that columns must equal, and below that in a tree of ranges.
package route

import (
	"hash/maphash"
	"math/rand/v2"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Index finds the entries of one table that a row can concern. It may name an entry several times,
// and may name entries that the row does not concern. It is not safe for concurrent use.
type Index[T any] struct {
	table *row.Table
	seed  maphash.Seed
	salt  uint64
	keys  []*keyIndex[T]
	rest  bucket[T]   // postings without equal values
	uses  []int       // by column: how many postings read it
	tuple []row.Value // memory for find
}

// Verdict is what the index knows about an entry that it names. If it names an entry several times
// for one change, the first verdict holds.
type Verdict uint8

// The verdicts.
const (
	Unknown Verdict = iota // the predicate has to decide
	Matches                // the new row matches
	Left                   // the old row matched, and the new row does not match or does not exist
)

// Postings are the places of one entry in an index. Most entries have one place, which needs no
// allocation if the entry contains its Postings. The zero value is in no index. The index points
// into the value, so it must not be copied.
type Postings[T any] struct {
	first  posting[T]
	others []posting[T]
}

// posting is one place of an entry in the index.
type posting[T any] struct {
	entry      *T
	prev, next *posting[T]
	bucket     *bucket[T]
	node       *rangeNode[T] // nil if the condition has no range
	whole      bool          // the condition is the entry's whole predicate
}

// list is the postings of one condition. Adding and removing take constant time.
type list[T any] struct{ head *posting[T] }

func (l *list[T]) add(p *posting[T]) {
	p.prev, p.next = nil, l.head
	if l.head != nil {
		l.head.prev = p
	}
	l.head = p
}

func (l *list[T]) remove(p *posting[T]) {
	if p.next != nil {
		p.next.prev = p.prev
	}
	if p.prev != nil {
		p.prev.next = p.next
	} else {
		l.head = p.next
	}
}

// keyIndex is the postings of all conditions on the same columns, by the hash of their values.
type keyIndex[T any] struct {
	columns  []int
	foldings query.Foldings
	buckets  map[uint64]*bucket[T]
}

// bucket is the postings of conditions with the same values. Those without a range are in list, the
// others in ranges.
type bucket[T any] struct {
	keys   *keyIndex[T]
	hash   uint64
	tuple  []row.Value
	next   *bucket[T] // for another tuple with the same hash
	list   list[T]
	ranges *rangeIndex[T]
}

// New returns an empty index for the rows of a table.
func New[T any](t *row.Table) *Index[T] {
	return &Index[T]{table: t, seed: maphash.MakeSeed(), salt: rand.Uint64(), uses: make([]int, len(t.Columns))}
}

// Add files an entry, and records its places in at, which must be empty.
func (x *Index[T]) Add(en *T, at *Postings[T], access []query.Access) {
	n := 0
	for i := range access {
		n += max(1, len(access[i].Keys))
	}
	if n > 1 {
		at.others = make([]posting[T], 0, n-1)
	}
	for i := range access {
		a := &access[i]
		if len(a.Columns) == 0 {
			x.put(&x.rest, at.next(en), a)
			continue
		}
		k := x.keysOn(a)
		for _, tuple := range a.Keys {
			x.put(x.bucketOf(k, tuple), at.next(en), a)
		}
	}
}

func (x *Index[T]) put(b *bucket[T], p *posting[T], a *query.Access) {
	p.bucket, p.whole = b, a.Whole
	if a.Range == nil {
		b.list.add(p)
	} else {
		p.node = b.rangesOn(a.Range).insert(ends{a.Range.Lo, a.Range.Hi})
		p.node.postings.add(p)
	}
	x.count(p, 1)
}

// count adds n to the uses of the columns that a posting reads.
func (x *Index[T]) count(p *posting[T], n int) {
	if p.bucket.keys != nil {
		for _, c := range p.bucket.keys.columns {
			x.uses[c] += n
		}
	}
	if p.node != nil {
		x.uses[p.node.ranges.column] += n
	}
}

func (at *Postings[T]) next(en *T) *posting[T] {
	if at.first.entry == nil {
		at.first.entry = en
		return &at.first
	}
	at.others = append(at.others, posting[T]{entry: en})
	return &at.others[len(at.others)-1]
}

// Remove removes the postings of an entry.
func (x *Index[T]) Remove(at *Postings[T]) {
	if at.first.entry == nil {
		return
	}
	x.removePosting(&at.first)
	for i := range at.others {
		x.removePosting(&at.others[i])
	}
	*at = Postings[T]{}
}

func (x *Index[T]) removePosting(p *posting[T]) {
	x.count(p, -1)
	b := p.bucket
	if p.node == nil {
		b.list.remove(p)
	} else if p.node.postings.remove(p); p.node.postings.head == nil {
		p.node.ranges.remove(p.node)
		b.ranges = b.ranges.trim()
	}
	if b == &x.rest || b.list.head != nil || b.ranges != nil {
		return
	}
	k := b.keys
	first := k.buckets[b.hash]
	for at := &first; *at != nil; at = &(*at).next {
		if *at == b {
			*at = b.next
			break
		}
	}
	if first != nil {
		k.buckets[b.hash] = first
	} else if delete(k.buckets, b.hash); len(k.buckets) == 0 {
		x.keys = slices.DeleteFunc(x.keys, func(o *keyIndex[T]) bool { return o == k })
	}
}

func (x *Index[T]) keysOn(a *query.Access) *keyIndex[T] {
	for _, k := range x.keys {
		if slices.Equal(k.columns, a.Columns) && k.foldings == a.Foldings {
			return k
		}
	}
	k := &keyIndex[T]{columns: a.Columns, foldings: a.Foldings, buckets: map[uint64]*bucket[T]{}}
	x.keys = append(x.keys, k)
	return k
}

// bucketOf returns the bucket of a tuple, and makes it if there is none.
func (x *Index[T]) bucketOf(k *keyIndex[T], tuple []row.Value) *bucket[T] {
	h := x.hash(tuple)
	if b := k.buckets[h].of(tuple); b != nil {
		return b
	}
	b := &bucket[T]{keys: k, hash: h, tuple: tuple, next: k.buckets[h]}
	k.buckets[h] = b
	return b
}

// of returns the bucket of a tuple among those with the same hash, or nil.
func (b *bucket[T]) of(tuple []row.Value) *bucket[T] {
	for b != nil && !slices.Equal(b.tuple, tuple) {
		b = b.next
	}
	return b
}

// mix joins two hashes.
func mix(h, v uint64) uint64 { return (h^v)*0x9e3779b97f4a7c15 ^ h>>29 }

func (x *Index[T]) hash(tuple []row.Value) uint64 {
	h := x.salt
	for i := range tuple {
		v := &tuple[i]
		h = mix(mix(h, uint64(v.Kind())), uint64(v.Int()))
		if s := v.Text(); s != "" {
			h = mix(h, maphash.String(x.seed, s))
		}
	}
	return h
}

// find returns the bucket of a row, or nil.
func (x *Index[T]) find(k *keyIndex[T], r row.Row) *bucket[T] {
	x.tuple = x.tuple[:0]
	for i, c := range k.columns {
		x.tuple = append(x.tuple, k.foldings.Key(i, &x.table.Columns[c], r[c]))
	}
	return k.buckets[x.hash(x.tuple)].of(x.tuple)
}

// Empty reports whether no entry is filed.
func (x *Index[T]) Empty() bool {
	return len(x.keys) == 0 && x.rest.list.head == nil && x.rest.ranges == nil
}

// Decides reports whether every cell that the index reads is known.
func (x *Index[T]) Decides(r row.Row) bool {
	for i := range r {
		if r[i].Kind() == row.Absent && x.uses[i] > 0 {
			return false
		}
	}
	return true
}

// Candidates calls f for each entry that a change from old to r can concern. One of the rows may be
// nil. [Index.Decides] must be true for both.
func (x *Index[T]) Candidates(old, r row.Row, f func(*T, Verdict)) {
	for _, k := range x.keys {
		var now, was *bucket[T]
		if r != nil {
			now = x.find(k, r)
		}
		switch {
		case old == nil:
		case r != nil && sameCells(k.columns, old, r):
			was = now
		default:
			was = x.find(k, old)
		}
		candidates(now, was, old, r, f)
	}
	var now, was *bucket[T]
	if r != nil {
		now = &x.rest
	}
	if old != nil {
		was = &x.rest
	}
	candidates(now, was, old, r, f)
}

// candidates calls f for the entries in now, the bucket of the new row, and in was, the bucket of
// the old one. now comes first, because both may name an entry.
func candidates[T any](now, was *bucket[T], old, r row.Row, f func(*T, Verdict)) {
	if now != nil {
		now.list.name(Matches, f)
		for g := now.ranges; g != nil; g = g.next {
			g.stab(g.root, &r[g.column], Matches, f)
		}
	}
	if was != nil {
		if was != now {
			was.list.name(Left, f)
		}
		for g := was.ranges; g != nil; g = g.next {
			if was != now || old[g.column] != r[g.column] {
				g.stab(g.root, &old[g.column], Left, f)
			}
		}
	}
}

func sameCells(columns []int, a, b row.Row) bool {
	for _, c := range columns {
		if a[c] != b[c] {
			return false
		}
	}
	return true
}

// name calls f for all postings. Where the posting's condition is not the whole predicate, the
// Verdict is unknown.
func (l *list[T]) name(v Verdict, f func(*T, Verdict)) {
	for p := l.head; p != nil; p = p.next {
		if p.whole {
			f(p.entry, v)
		} else {
			f(p.entry, Unknown)
		}
	}
}
