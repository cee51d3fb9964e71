// Package failing remembers what fails at present, for findings.
//
// Subjects belong to groups, as documents do to their table. A subject stops failing when it
// succeeds. Its clients may have left, so it also stops when another subject of its group has
// succeeded since and it was not tried again for [RetryWindow], and after [Lifetime] in any case.
package failing

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// RetryWindow is longer than the pause that clients make between two attempts.
	RetryWindow = 45 * time.Second
	// Lifetime is how long a failure is reported if nothing follows it.
	Lifetime = 5 * time.Minute
	// maxSubjects bounds the subjects that a [Set] remembers. Further ones replace one of them.
	maxSubjects = 1000
)

// Failure describes a group in which something fails.
type Failure struct {
	Group string
	// Subject and Err are those of the latest failure.
	Subject string
	Err     error
	// Subjects counts those that fail.
	Subjects int
}

type key struct{ group, subject string }

type record struct {
	err error
	at  time.Time
}

// Set holds the failures of one kind of operation. The zero value is ready, and its methods may be
// called from any goroutine.
type Set struct {
	total   atomic.Uint64
	pending atomic.Bool // there are records, so a success must take the lock

	mu        sync.Mutex // guards below
	records   map[key]record
	succeeded map[string]time.Time // by group
}

// Fail notes a failure.
func (s *Set) Fail(group, subject string, err error) {
	s.total.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records == nil {
		s.records = map[key]record{}
		s.succeeded = map[string]time.Time{}
	}
	for other := range s.records {
		if len(s.records) < maxSubjects {
			break
		}
		delete(s.records, other)
	}
	s.records[key{group, subject}] = record{err, time.Now()}
	s.pending.Store(true)
}

// Succeed notes a success.
func (s *Set) Succeed(group, subject string) {
	if !s.pending.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.records, key{group, subject})
	s.succeeded[group] = time.Now()
	s.pending.Store(len(s.records) > 0)
}

// Total returns the number of all failures so far.
func (s *Set) Total() uint64 { return s.total.Load() }

// Current returns the groups in which something fails, in the order of their names.
func (s *Set) Current() []Failure {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.records, func(k key, r record) bool {
		age := time.Since(r.at)
		return age > Lifetime || age > RetryWindow && s.succeeded[k.group].After(r.at)
	})
	s.pending.Store(len(s.records) > 0)
	oldestFirst := slices.SortedFunc(maps.Keys(s.records), func(a, b key) int { return s.records[a].at.Compare(s.records[b].at) })
	byGroup := map[string]Failure{}
	for _, k := range oldestFirst {
		byGroup[k.group] = Failure{Group: k.group, Subject: k.subject, Err: s.records[k].err, Subjects: byGroup[k.group].Subjects + 1}
	}
	return slices.SortedFunc(maps.Values(byGroup), func(a, b Failure) int { return cmp.Compare(a.Group, b.Group) })
}
