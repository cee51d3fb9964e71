package clients

import (
	"sync"

	"github.com/tidewire/tidewire/internal/node/access"
)

// Arrivals are the clients that a holder has not registered yet, because they are being
// authenticated. Their credentials may have been accepted just before a logout, and the revocation
// that follows the logout does not find them. Arrivals may be used from any goroutine.
type Arrivals struct {
	disconnects *access.Admissions

	mu      sync.Mutex // guards present, and what each of them has noted
	present map[*Arrival]struct{}
}

// NewArrivals returns arrivals that learn of disconnects from a node's admissions.
func NewArrivals(disconnects *access.Admissions) *Arrivals {
	return &Arrivals{disconnects: disconnects, present: map[*Arrival]struct{}{}}
}

// Arrival is one client that is being authenticated.
type Arrival struct {
	all       *Arrivals
	admission *access.Admission

	// These were reauthorized since the arrival began. They are guarded by all.mu.
	actors   map[string]bool
	everyone bool
}

// Begin must be called before the client is authenticated.
func (as *Arrivals) Begin() *Arrival {
	a := &Arrival{all: as, admission: as.disconnects.Begin()}
	as.mu.Lock()
	defer as.mu.Unlock()
	as.present[a] = struct{}{}
	return a
}

// Note tells the present arrivals that an actor is being reauthorized. The holder calls it before
// it looks for the actor's connections, so each client is either found or told.
func (as *Arrivals) Note(actor string) {
	as.mu.Lock()
	defer as.mu.Unlock()
	for a := range as.present {
		if a.actors == nil {
			a.actors = map[string]bool{}
		}
		a.actors[actor] = true
	}
}

// NoteAll is [Arrivals.Note] for all actors.
func (as *Arrivals) NoteAll() {
	as.mu.Lock()
	defer as.mu.Unlock()
	for a := range as.present {
		a.everyone = true
	}
}

// Disconnected reports whether an actor was disconnected since the arrival began.
func (a *Arrival) Disconnected(actor string) bool { return a.admission.Disconnected(actor) }

// TakeReauthorization reports whether an actor was reauthorized since the arrival began, or since
// the previous call. The caller must then do that for this client.
func (a *Arrival) TakeReauthorization(actor string) bool {
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	noted := a.everyone || a.actors[actor]
	a.everyone = false
	a.actors = nil
	return noted
}

// End stops taking notes, which would otherwise grow for as long as the client stays. Further calls
// do nothing.
func (a *Arrival) End() {
	a.admission.End()
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	delete(a.all.present, a)
}
