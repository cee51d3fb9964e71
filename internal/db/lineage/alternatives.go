package lineage

import (
	"reflect"
	"slices"
)

// Each key of a scalar subquery comes from its own copy of it. Where a value has alternative
// origins, as in a UNION, two copies must not choose different rows with that value: each might
// choose one in which the other origin gave it, and neither origin would be judged. So all those
// copies compute all keys. They then have the same plan, and choose the same rows.

// keysOfCopy returns the keys that a copy of a scalar subquery computes, and the index of its own.
func (r *rewrite) keysOfCopy(b *block, own Key) (keys []Key, index int) {
	if !hasAlternatives(b.outputs[0].reads) || !r.mayChooseAmongEquals(b) {
		return []Key{own}, 0
	}
	for _, key := range r.keys {
		for at, from := range key.Row {
			inner := key
			inner.Row = key.Row[at+1:]
			if from.block == b && !slices.ContainsFunc(keys, inner.isSame) {
				keys = append(keys, inner)
			}
		}
	}
	return keys, slices.IndexFunc(keys, own.isSame)
}

func (k Key) isSame(other Key) bool {
	return slices.Equal(k.Row, other.Row) && reflect.DeepEqual(k.aggregates, other.aggregates)
}

// hasAlternatives reports whether two rows may be behind the same part of a value.
func hasAlternatives(reads []Read) bool {
	for i, one := range reads {
		for _, other := range reads[:i] {
			shared := min(len(one.Path), len(other.Path))
			if !slices.Equal(one.Row, other.Row) && slices.Equal(one.Path[:shared], other.Path[:shared]) {
				return true
			}
		}
	}
	return false
}

// mayChooseAmongEquals is false for a list that keeps all of its rows.
func (r *rewrite) mayChooseAmongEquals(b *block) bool {
	reach := r.reachOf(b.parent, b.tokens)
	isSingle := func(read Read) bool {
		return len(Key{Row: read.Row, aggregates: read.aggregates}.aggregatesInBlock()) == 0
	}
	return choosesRows(reach) || reach.contain("union", "distinct", "group") || slices.ContainsFunc(b.outputs[0].reads, isSingle)
}
