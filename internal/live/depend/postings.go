package depend

import (
	"iter"
	"maps"
	"slices"
)

// postings holds sets of watchers by hash. Most belong to one row and have few members, for which a
// map each would take several times the memory.
type postings map[uint64]watchers

type watchers struct {
	few  []*watcher
	many map[*watcher]struct{} // those beyond fewWatchers
}

const fewWatchers = 32

func (ps postings) has(p uint64, w *watcher) bool {
	set := ps[p]
	_, ok := set.many[w]
	return ok || slices.Contains(set.few, w)
}

func (ps postings) add(p uint64, w *watcher) {
	set := ps[p]
	switch {
	case ps.has(p, w):
	case len(set.few) < fewWatchers:
		set.few = append(set.few, w)
	case set.many == nil:
		set.many = map[*watcher]struct{}{w: {}}
	default:
		set.many[w] = struct{}{}
	}
	ps[p] = set
}

func (ps postings) remove(p uint64, w *watcher) {
	set := ps[p]
	set.few = slices.DeleteFunc(set.few, func(other *watcher) bool { return other == w })
	if delete(set.many, w); len(set.few)+len(set.many) == 0 {
		delete(ps, p)
	} else {
		ps[p] = set
	}
}

// collect adds the watchers of a posting to out.
func (ps postings) collect(p uint64, out map[*watcher]struct{}) {
	set := ps[p]
	for _, w := range set.few {
		out[w] = struct{}{}
	}
	maps.Copy(out, set.many)
}

// some returns at most so many watchers of a posting.
func (ps postings) some(p uint64, most int) iter.Seq[*watcher] {
	return func(yield func(*watcher) bool) {
		set := ps[p]
		for _, w := range set.few {
			if !yield(w) {
				return
			}
		}
		left := most - len(set.few)
		for w := range set.many {
			left--
			if left < 0 || !yield(w) {
				return
			}
		}
	}
}
