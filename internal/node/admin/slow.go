package admin

import (
	"maps"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/node/session"
)

const maxSlow = 100

// slowConsumers keeps a snapshot of recently slow connections, which are often closed by the time
// an operator looks. While it is full, further ones are not recorded.
type slowConsumers struct {
	mu       sync.Mutex
	bySerial map[uint64]Connection
}

func (a *API) noteSlow(s *session.Session) {
	sc, serial := &a.slow, s.Conn().ID()
	sc.mu.Lock()
	_, known := sc.bySerial[serial]
	full := len(sc.bySerial) >= maxSlow
	sc.mu.Unlock()
	if full && !known {
		return
	}
	c := a.describe(sessionHolder, a.Sessions.Describe(s, maxSubscriptions))
	c.SlowAt = time.Now().UTC()
	sc.mu.Lock()
	if sc.bySerial == nil {
		sc.bySerial = map[uint64]Connection{}
	}
	sc.bySerial[serial] = c
	sc.mu.Unlock()
	if !s.Conn().Open() {
		sc.close(serial)
	}
}

func (sc *slowConsumers) close(serial uint64) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if c, ok := sc.bySerial[serial]; ok {
		c.Closed = true
		sc.bySerial[serial] = c
	}
}

func (sc *slowConsumers) at(serial uint64) time.Time {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	return sc.bySerial[serial].SlowAt
}

func (sc *slowConsumers) find(f filter) (found []Connection) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	for _, c := range sc.bySerial {
		if f.matches(c) {
			found = append(found, c)
		}
	}
	return found
}

func (sc *slowConsumers) expire() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	maps.DeleteFunc(sc.bySerial, func(_ uint64, c Connection) bool { return time.Since(c.SlowAt) > findingWindow })
}
