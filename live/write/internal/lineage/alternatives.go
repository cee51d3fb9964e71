package lineage

import (
	"reflect"
	"slices"
)

// Each key of a scalar subquery comes from its own copy of it. Where a value has alternative
// origins, as in a UNION, two copies must not choose different rows with that value: each might
// choose one in which the other origin gave it, and neither origin would be judged. So all those
// copies compute the same keys. They then have the same plan, and choose the same rows.

// keysOfCopy returns the keys that a copy of a scalar subquery computes, and the index of its own.
func (r *rewrite) keysOfCopy(b *block, own Key) (keys []Key, index int) {
	rivals := rivalsOf(own.Row, b.outputs[0].reads)
	if len(rivals) == 1 || !r.mayChooseAmongEquals(b) {
		return []Key{own}, 0
	}
	for _, key := range r.keys {
		for at, from := range key.Row {
			inner := key
			inner.Row = key.Row[at+1:]
			if from.block == b && inner.Row.isAmong(rivals) && !slices.ContainsFunc(keys, inner.isSame) {
				keys = append(keys, inner)
			}
		}
	}
	return keys, slices.IndexFunc(keys, own.isSame)
}

func (k Key) isSame(other Key) bool {
	return slices.Equal(k.Row, other.Row) && reflect.DeepEqual(k.aggregates, other.aggregates)
}

// rivalsOf returns a row, those that may be behind the same part of a value, and theirs in turn.
// The elements of an array are one part, because they move up when a NULL is dropped.
func rivalsOf(own Row, reads []Read) []Row {
	rivals := []Row{own}
	for i := 0; i < len(rivals); i++ {
		for _, one := range reads {
			if !slices.Equal(one.Row, rivals[i]) {
				continue
			}
			for _, other := range reads {
				shared := min(len(one.Path), len(other.Path))
				if slices.Equal(one.Path[:shared], other.Path[:shared]) && !other.Row.isAmong(rivals) {
					rivals = append(rivals, other.Row)
				}
			}
		}
	}
	return rivals
}

func (r Row) isAmong(rows []Row) bool {
	return slices.ContainsFunc(rows, func(other Row) bool { return slices.Equal(r, other) })
}

// mayChooseAmongEquals is false for a list that keeps all of its rows.
func (r *rewrite) mayChooseAmongEquals(b *block) bool {
	reach := r.reachOf(b.parent, b.tokens)
	isSingle := func(read Read) bool {
		return len(Key{Row: read.Row, aggregates: read.aggregates}.aggregatesInBlock()) == 0
	}
	return choosesRows(reach) || reach.contain("union", "distinct", "group") || slices.ContainsFunc(b.outputs[0].reads, isSingle)
}
