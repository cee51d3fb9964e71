package hub

import (
	"math"
	"runtime/debug"
	"sync"
)

// pool runs tasks on at most max goroutines, which exist only while there is work.
type pool struct {
	max int

	mu      sync.Mutex // guards below
	ready   []*lane    // lanes with a task, in the order in which they became ready
	running int
	idle    *sync.Cond // signalled when running falls to zero
}

// lane is a queue of tasks that run one after the other. It exists only while it has tasks.
type lane struct {
	set   *laneSet
	key   string
	tasks []func() // guarded by set.conn.mu; the first one is running
}

// laneSet is the lanes of a connection, guarded by the lock of the connection. It is absent while
// there are none.
type laneSet struct {
	conn    *Conn
	lanes   map[string]*lane
	pending int
	running int     // lanes that the pool has
	waiting []*lane // others, until one of those is done
}

// runningLanes is how many lanes of one connection run at the same time, so that a client whose
// commands wait for something does not take the pool from others.
const runningLanes = 32

// turn is how many tasks of a lane run before the goroutine goes on with another lane.
const turn = 16

// Go runs task on the pool of the hub. It runs after the earlier tasks of the lane key of this
// connection, and side by side with tasks of other lanes. It reports false, and does not run the
// task, if [Options.MaxTasksPerConn] tasks wait already or if the connection is closing.
func (c *Conn) Go(key string, task func()) bool {
	return c.queueTask(key, task, c.hub.opts.MaxTasksPerConn)
}

// Must is [Conn.Go] without the limit of tasks. It is for work of the server itself, which must be
// done however many commands of the client wait. The caller bounds the number of such tasks.
func (c *Conn) Must(key string, task func()) bool { return c.queueTask(key, task, math.MaxInt) }

func (c *Conn) queueTask(key string, task func(), most int) bool {
	c.mu.Lock()
	if c.closing != nil || c.lanes != nil && c.lanes.pending >= most {
		c.mu.Unlock()
		return false
	}
	if c.lanes == nil {
		c.lanes = &laneSet{conn: c, lanes: make(map[string]*lane, 1)}
	}
	c.lanes.pending++
	l := c.lanes.lanes[key]
	if l != nil {
		l.tasks = append(l.tasks, task)
		c.mu.Unlock()
		return true
	}
	l = &lane{set: c.lanes, key: key, tasks: []func(){task}}
	c.lanes.lanes[key] = l
	runs := c.lanes.running < runningLanes
	if runs {
		c.lanes.running++
	} else {
		c.lanes.waiting = append(c.lanes.waiting, l)
	}
	c.mu.Unlock()
	if runs {
		c.hub.pool.submit(l)
	}
	return true
}

func (p *pool) submit(l *lane) {
	p.mu.Lock()
	p.ready = append(p.ready, l)
	start := p.running < p.max
	if start {
		p.running++
	}
	p.mu.Unlock()
	if start {
		go p.run()
	}
}

func (p *pool) run() {
	for {
		p.mu.Lock()
		if len(p.ready) == 0 {
			p.running--
			p.ready = nil
			if p.running == 0 {
				p.idle.Broadcast()
			}
			p.mu.Unlock()
			return
		}
		l := p.ready[0]
		p.ready[0] = nil
		p.ready = p.ready[1:]
		p.mu.Unlock()
		if l.run() {
			p.mu.Lock()
			p.ready = append(p.ready, l)
			p.mu.Unlock()
		}
	}
}

// wait returns when no task runs.
func (p *pool) wait() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.running > 0 {
		p.idle.Wait()
	}
}

// run runs up to a turn of tasks and reports whether some are left.
func (l *lane) run() bool {
	c := l.set.conn
	c.mu.Lock()
	task := l.tasks[0]
	c.mu.Unlock()
	for i := 0; ; i++ {
		c.guard(task)
		c.mu.Lock()
		l.tasks[0] = nil
		l.tasks = l.tasks[1:]
		l.set.pending--
		if len(l.tasks) == 0 {
			delete(l.set.lanes, l.key)
			if l.set.pending == 0 {
				c.lanes = nil
			}
			closing := c.closing != nil
			next := l.set.nextLocked()
			c.mu.Unlock()
			if next != nil {
				c.hub.pool.submit(next)
			}
			if closing {
				c.finish()
			}
			return false
		}
		task = l.tasks[0]
		c.mu.Unlock()
		if i == turn {
			return true
		}
	}
}

// nextLocked returns the lane that runs in the place of one that is done, or nil.
func (s *laneSet) nextLocked() *lane {
	if len(s.waiting) == 0 {
		s.running--
		return nil
	}
	next := s.waiting[0]
	s.waiting[0] = nil
	s.waiting = s.waiting[1:]
	return next
}

// guard runs code of the application. A panic closes this connection and affects no other.
func (c *Conn) guard(f func()) {
	defer func() {
		if r := recover(); r != nil {
			c.hub.stats.panics.Add(1)
			c.hub.opts.Logger.Error("panic in a connection's handler", "connection", c.id, "panic", r, "stack", string(debug.Stack()))
			c.Close(1011, "internal error")
		}
	}()
	f()
}

// finish calls [Handler.Closed] if nothing else is left to do for the connection. It is called
// whenever one of these things is done: a task, a message, leaving the channels.
func (c *Conn) finish() {
	c.mu.Lock()
	if c.lanes != nil || c.handling || c.handler == nil || c.closing == nil || !c.closing.left || c.closing.told {
		c.mu.Unlock()
		return
	}
	c.closing.told = true
	reason := c.closing.reason
	// Closed runs in a lane, so that MaxTasks holds for it too.
	c.lanes = &laneSet{conn: c, lanes: make(map[string]*lane, 1), pending: 1, running: 1}
	l := &lane{set: c.lanes, tasks: []func(){func() {
		defer c.hub.ended(c)
		c.handler.Closed(c, reason)
	}}}
	c.lanes.lanes[""] = l
	c.mu.Unlock()
	c.hub.pool.submit(l)
}
