package endpoints

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

const maxStrayWrites = 500

// strays has the statements of the process that have had no request's context. It is global,
// because a database is opened without a handler.
var strays strayLog

// strayLog notes statements that may belong to any request that is running. A request compares the
// counters with their values at its beginning. It may be used concurrently.
type strayLog struct {
	requests atomic.Int64 // that are running
	reads    atomic.Uint64
	lastRead atomic.Pointer[string] // set before reads rises
	writes   atomic.Uint64          // rises under mu

	mu    sync.Mutex // guards below
	forms map[form]*strayWrite
}

// strayWrite stands for all stray writes of one form.
type strayWrite struct {
	isJob    atomic.Bool // It has run outside a request, so it counts for no route.
	isLogged atomic.Bool

	// The log's mu guards these.
	last   statement
	number uint64 // the log's count of writes after the last one
}

func (l *strayLog) add(c call) {
	switch {
	case write.MatchString(c.sql):
		l.addWrite(c)
	case c.returnsRows:
		l.lastRead.Store(new(c.sql))
		l.reads.Add(1)
	}
}

func (l *strayLog) addWrite(c call) {
	isOutside := l.requests.Load() == 0
	key := formOf(c.sql)
	var last statement
	if !isOutside {
		last = c.encode().bounded()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	stray := l.forms[key]
	if stray == nil {
		stray = l.insertLocked(key)
	}
	if isOutside {
		stray.isJob.Store(true)
	}
	stray.last = last
	stray.number = l.writes.Add(1)
}

// insertLocked adds a form. If the log is full, it forgets the form that has not run for longest.
func (l *strayLog) insertLocked(key form) *strayWrite {
	if l.forms == nil {
		l.forms = map[form]*strayWrite{}
	}
	if len(l.forms) >= maxStrayWrites {
		byNumber := func(a, b form) int { return cmp.Compare(l.forms[a].number, l.forms[b].number) }
		delete(l.forms, slices.MinFunc(slices.Collect(maps.Keys(l.forms)), byNumber))
	}
	l.forms[key] = &strayWrite{}
	return l.forms[key]
}

// writesSince returns the writes that have run since the counter had a value, except those of jobs.
func (l *strayLog) writesSince(count uint64) (found []lateWrite) {
	if l.writes.Load() == count {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, stray := range l.forms {
		if stray.number > count && !stray.isJob.Load() {
			found = append(found, lateWrite{statement: stray.last, form: key, stray: stray})
		}
	}
	return found
}
