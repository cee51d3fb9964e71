package oldrows

import "iter"

// rank says which indexes get memory first.
type rank uint8

const (
	needed rank = iota
	optional
)

// allLocked yields the indexes of all tables.
func (s *Store) allLocked() iter.Seq[*index] {
	return func(yield func(*index) bool) {
		for _, versions := range s.indexes {
			for _, x := range versions {
				if !yield(x) {
					return
				}
			}
		}
	}
}

func (x *index) bytes() int {
	if x.rows == nil {
		return 0
	}
	return x.rows.bytes
}

// roomLocked returns how much the load of an empty index may read. That is what the indexes of its
// own and a better rank leave, but at least an eighth of the budget, so that a large table which
// came first does not keep small ones out.
func (s *Store) roomLocked(r rank) int {
	free := s.opts.TotalBytes
	for x := range s.allLocked() {
		if x.rank <= r {
			free -= x.bytes()
		}
	}
	return min(s.opts.MaxBytes, max(free, s.opts.TotalBytes/8))
}

// enforceBudgetLocked evicts rows until all indexes fit together. It takes them from the largest
// index of the worst rank that has any.
func (s *Store) enforceBudgetLocked() {
	for {
		excess := -s.opts.TotalBytes
		var victim *index
		for x := range s.allLocked() {
			excess += x.bytes()
			if x.bytes() > 0 && (victim == nil || x.yieldsBefore(victim)) {
				victim = x
			}
		}
		if excess <= 0 {
			return
		}
		victim.enforceBound(max(0, victim.bytes()-excess))
	}
}

func (x *index) yieldsBefore(other *index) bool {
	if x.rank != other.rank {
		return x.rank > other.rank
	}
	return x.bytes() > other.bytes()
}
