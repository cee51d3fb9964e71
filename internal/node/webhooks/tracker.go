package webhooks

import (
	"container/list"
	"encoding/json"
	"slices"
	"sync"
	"time"
)

// fullReportInterval is the time that an owner gets to read a full report before its requests for
// one count again.
const fullReportInterval = 3 * time.Second

// tracker counts this node's references to the subjects of one partition, and collects the changes
// that are to be reported. Changes of one subject replace each other, so an outage of the store
// takes no more memory than the subjects that are held or were reported.
type tracker struct {
	grace time.Duration
	wake  chan struct{} // has an element if there is a change or a new deadline; never closed

	mu       sync.Mutex // guards below
	subjects map[Subject]*tracked
	changed  map[Subject]*tracked
	notices  []Event
	graces   list.List // of *tracked, by deadline
	full     bool      // the next report is a full one
	fullAt   time.Time // when the last full one was taken
}

// tracked is a subject that this node holds, or whose release it has yet to report.
type tracked struct {
	Subject
	want     Want
	data     json.RawMessage
	refs     int
	reported bool
	grace    *list.Element // set while it is held without a reference
	deadline time.Time
}

func (t *tracked) held() bool { return t.refs > 0 || t.grace != nil }

func (k *tracker) signal() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

func (k *tracker) changeLocked(t *tracked) {
	if k.changed == nil {
		k.changed = map[Subject]*tracked{}
	}
	k.changed[t.Subject] = t
	k.signal()
}

func (k *tracker) acquire(subject Subject, want Want, data json.RawMessage) {
	k.mu.Lock()
	defer k.mu.Unlock()
	t := k.subjects[subject]
	if t == nil {
		if k.subjects == nil {
			k.subjects = map[Subject]*tracked{}
		}
		t = &tracked{Subject: subject}
		k.subjects[subject] = t
	}
	if !t.held() && json.Valid(data) {
		t.data = slices.Clone(data)
	}
	if !t.held() || t.want != want {
		t.want = want
		k.changeLocked(t)
	}
	k.cancelGraceLocked(t)
	t.refs++
}

func (k *tracker) cancelGraceLocked(t *tracked) {
	if t.grace != nil {
		k.graces.Remove(t.grace)
		t.grace = nil
	}
}

// redeclare changes which events of a referenced subject are declared.
func (k *tracker) redeclare(subject Subject, want Want) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if t := k.subjects[subject]; t.want != want {
		t.want = want
		k.changeLocked(t)
	}
}

func (k *tracker) release(subject Subject) {
	k.mu.Lock()
	defer k.mu.Unlock()
	t := k.subjects[subject]
	t.refs--
	switch {
	case t.refs > 0:
	case t.want == 0 || k.grace <= 0:
		k.endLocked(t)
	default:
		t.deadline = time.Now().Add(k.grace)
		t.grace = k.graces.PushBack(t)
		if k.graces.Len() == 1 {
			k.signal()
		}
	}
}

func (k *tracker) endLocked(t *tracked) {
	k.cancelGraceLocked(t)
	if t.reported {
		k.changeLocked(t)
		return
	}
	delete(k.subjects, t.Subject)
	delete(k.changed, t.Subject)
}

// expire ends the graces that are over, and returns the next deadline, or the zero time.
func (k *tracker) expire() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	for k.graces.Len() > 0 {
		t := k.graces.Front().Value.(*tracked)
		if t.deadline.After(now) {
			return t.deadline
		}
		k.endLocked(t)
	}
	return time.Time{}
}

// requestFull makes the next report a full one, unless there has just been one.
func (k *tracker) requestFull() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.fullAt) >= fullReportInterval {
		k.full = true
		k.signal()
	}
}

// forget drops what only a running reporter needs, and keeps the references.
func (k *tracker) forget() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range k.subjects {
		t.reported = false
		if t.refs == 0 {
			k.endLocked(t)
		}
	}
	if len(k.subjects) == 0 {
		k.subjects = nil
	}
	k.changed = nil
	k.fullAt = time.Time{}
}

// take returns the changes since the last call, in no order. A full report includes all subjects.
func (k *tracker) take() (changes []change, full bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	taken := k.changed
	full = k.full
	if full {
		taken = k.subjects
		k.fullAt = time.Now()
	}
	k.changed = nil
	k.full = false
	for _, t := range taken {
		t.reported = true
		if t.held() {
			changes = append(changes, change{Subject: t.Subject, Want: t.want, Data: t.data})
			continue
		}
		changes = append(changes, change{Subject: t.Subject, Want: t.want, Released: true})
		delete(k.subjects, t.Subject)
	}
	return changes, full
}
