package postgres

import (
	"strconv"
	"time"

	"github.com/tidewire/tidewire/live/row"
)

const (
	// maxPrepared bounds the statements that a connection keeps prepared between round trips.
	maxPrepared = 256
	// maxPreparedBytes bounds their text. With its parse tree and plan, a read takes about a
	// hundred times the size of its text in the server's memory.
	maxPreparedBytes = 192 << 10
)

// preparedKey includes the table's description, because parameter types are fixed when a statement
// is prepared.
type preparedKey struct {
	table *row.Table
	sql   string
}

// preparedStatement is a statement that a connection has prepared, or is about to.
type preparedStatement struct {
	name     string
	lastUsed int // on the clock of its cache
	plan     planGuard
}

// statementCache names the prepared statements of one connection. When it is full, it drops those
// that were used least recently. The zero value is empty.
type statementCache struct {
	byKey   map[preparedKey]*preparedStatement
	bytes   int      // of the text of those statements
	clock   int      // counts the calls of use
	dropped []string // the names that the server has yet to deallocate
}

// use returns the statement for a key. The caller has to prepare it if it is new.
func (c *statementCache) use(key preparedKey) (s *preparedStatement, isNew bool) {
	c.clock++
	s, found := c.byKey[key]
	if !found {
		if c.byKey == nil {
			c.byKey = map[preparedKey]*preparedStatement{}
		}
		s = &preparedStatement{name: "tidewire_" + strconv.Itoa(c.clock)}
		c.byKey[key] = s
		c.bytes += len(key.sql)
	}
	s.lastUsed = c.clock
	return s, !found
}

func (c *statementCache) drop(key preparedKey) {
	if s, found := c.byKey[key]; found {
		delete(c.byKey, key)
		c.bytes -= len(key.sql)
		c.dropped = append(c.dropped, s.name)
	}
}

func (c *statementCache) dropAll() {
	for key := range c.byKey {
		c.drop(key)
	}
}

// makeRoom drops statements until the cache is below both of its bounds.
func (c *statementCache) makeRoom() {
	for len(c.byKey) >= maxPrepared || c.bytes >= maxPreparedBytes {
		var oldest preparedKey
		lastUsed := c.clock
		for key, s := range c.byKey {
			if s.lastUsed <= lastUsed {
				oldest = key
				lastUsed = s.lastUsed
			}
		}
		c.drop(oldest)
	}
}

const (
	// customPlans is how often PostgreSQL plans a prepared statement for its arguments before it
	// considers a generic plan.
	customPlans = 5
	// defaultSlowPlanMargin is how much longer than usual a run may take without being slow. It
	// covers the delays of a busy machine.
	defaultSlowPlanMargin = 20 * time.Millisecond
	// slowPlanFactor is how many times the duration of a slow run is then spent on usual ones.
	slowPlanFactor = 2
)

// planGuard bounds the time that a read loses to its generic plan.
//
// PostgreSQL chooses that plan by estimates for average arguments, and keeps it however badly it
// suits a tenant that is a hundred times larger. So after a run that was much slower than those
// with custom plans, the statement is sent unprepared for a while. For example, if it usually takes
// 1 ms and once takes 100 ms, its next 200 runs are planned for their arguments.
type planGuard struct {
	runs     int           // as a prepared statement
	usual    time.Duration // the mean of the runs with custom plans, planning included
	bypasses int           // how many of the next runs are unprepared
}

// bypass reports whether the next run is unprepared, and counts it if so.
func (g *planGuard) bypass() bool {
	if g.bypasses == 0 {
		return false
	}
	g.bypasses--
	return true
}

// record notes how long a run of the prepared statement took for each of its inputs. It is slow if
// that exceeds the usual time by more than margin.
func (g *planGuard) record(took, margin time.Duration) {
	g.runs++
	if g.runs <= customPlans {
		g.usual += took / customPlans
	} else if took > g.usual+margin {
		g.bypasses = int(slowPlanFactor * took / max(g.usual, time.Microsecond))
	}
}
