package postgres

import (
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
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
