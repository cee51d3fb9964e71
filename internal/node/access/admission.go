package access

import (
	"slices"
	"sync"
)

// Admissions are the requests whose client is just asked who it is. An actor that is disconnected
// meanwhile must not come in after it.
type Admissions struct {
	mu sync.Mutex // guards m and what is in it
	m  map[*Admission]bool
}

// Admission is one of them.
type Admission struct {
	all          *Admissions
	disconnected []string // the actors since it began; guarded by all.mu
}

// Begin is called before the client is asked who it is.
func (as *Admissions) Begin() *Admission {
	as.mu.Lock()
	defer as.mu.Unlock()
	if as.m == nil {
		as.m = map[*Admission]bool{}
	}
	a := &Admission{all: as}
	as.m[a] = true
	return a
}

// End is called when [Admissions.Disconnect] need not be noted any more.
func (a *Admission) End() {
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	delete(a.all.m, a)
}

// Disconnected reports whether an actor was disconnected since the admission began.
func (a *Admission) Disconnected(actor string) bool {
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	return slices.Contains(a.disconnected, actor)
}

// Disconnect notes that an actor is disconnected.
func (as *Admissions) Disconnect(actor string) {
	as.mu.Lock()
	defer as.mu.Unlock()
	for a := range as.m {
		a.disconnected = append(a.disconnected, actor)
	}
}
