package live

import "time"

const (
	// defaultGroupTime is how long a group of reads should take. Results with subqueries or
	// includes are served when their group ends, and other queries may wait for its reader.
	defaultGroupTime = 200 * time.Millisecond
	// assumedReadTime is the cost of one result of a query that has not been read yet.
	assumedReadTime = defaultGroupTime
	// maxGrowth bounds a group as a multiple of the last one, because a few cheap inputs say little
	// about the others.
	maxGrowth = 8
)

// pace sizes the groups of one query by the time that earlier ones took. The mu of [reads] guards
// it.
//
// A part of that time does not depend on the size: round trips, or a scan that a statement makes
// once for all its inputs. If that part alone exceeded the group time, groups would shrink to one
// result, and each would pay it in full. So a group may always take twice as long as the quickest.
// For example, with 300 ms for a statement and 1 ms for each result, groups grow to 300 results.
type pace struct {
	size int // of the next group; zero before the first read
	// quickest is the duration of the last read of a single result, or of a quicker group since.
	quickest time.Duration
}

func (p *pace) groupSize(groupTime time.Duration) int {
	if p.size == 0 {
		return max(1, int(groupTime/assumedReadTime))
	}
	return p.size
}

// record notes how long a group took. longest bounds the time that is planned for the next.
func (p *pace) record(results int, took, groupTime, longest time.Duration) {
	if results == 1 || p.size == 0 || took < p.quickest {
		p.quickest = took
	}
	planned := max(groupTime, min(2*p.quickest, longest))
	size := max(p.groupSize(groupTime), maxGrowth*results)
	if each := took / time.Duration(results); each > 0 {
		// Rounding to the nearest size lets a group of one grow although its time varies a little.
		size = int(min(time.Duration(size), (planned+each/2)/each))
	}
	p.size = max(1, size)
}
