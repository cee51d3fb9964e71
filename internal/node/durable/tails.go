package durable

import (
	"sync"
	"time"
)

// maxOpenTails bounds the memory of [openTails] to some megabytes.
const maxOpenTails = 16_384

// openTails has the last known tail of the open streams that this node has written or read. It
// saves a writer a read before each append, and tells the node whose writer may have died. A tail
// may be stale, which a conditional append detects.
type openTails struct {
	mu     sync.Mutex
	byName map[string]openTail
}

type openTail struct {
	tail
	// due is when the stream is abandoned or expired, unless it has been written meanwhile.
	due time.Time
}

func (c *openTails) get(name string) (tail, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.byName[name]
	return t.tail, ok
}

func (c *openTails) put(name string, t openTail) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.state.phase != open {
		delete(c.byName, name)
		return
	}
	if c.byName == nil {
		c.byName = map[string]openTail{}
	}
	if _, known := c.byName[name]; known || len(c.byName) < maxOpenTails {
		c.byName[name] = t
	}
}

func (c *openTails) forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byName, name)
}

// names returns the streams for which a function is true. The function must not block.
func (c *openTails) names(chosen func(name string, t *openTail) bool) (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, t := range c.byName {
		if chosen(name, &t) {
			names = append(names, name)
		}
	}
	return names
}

// remember notes the tail of the stream.
func (t target) remember(end tail) {
	t.streams.tails.put(t.subject.Name, openTail{tail: end, due: t.dueAt(end.state)})
}
