package session

import "github.com/tidewire/tidewire/wire"

// maxBrokenRuns bounds the channels of a connection that wait for a publisher to resend.
const maxBrokenRuns = 1024

type publisher struct{ tab, channel string }

// brokenRun is a run of publishes of which one was rejected temporarily. The rest are rejected too,
// so that none overtakes its retry.
type brokenRun struct {
	run    uint64
	err    *wire.Error
	queued bool // it was rejected after its wait in the lane, so all that wait there are later
}

// breakRun notes the rejection of a command, on arrival or after it was queued.
func (s *Session) breakRun(c wire.Command, err error, queued bool) {
	e := wire.AsError(err)
	if c.Type != wire.TypePublish || c.Run == 0 || e.Code != wire.CodeFrameRateLimit && e.Code != wire.CodeHistoryUnavailable && e.Code != wire.CodeAppUnavailable {
		return
	}
	key := publisher{c.Tab, c.Channel}
	s.mu.Lock()
	if s.broken == nil {
		s.broken = map[publisher]brokenRun{}
	}
	if b := s.broken[key]; c.Run > b.run || c.Run == b.run && queued {
		s.broken[key] = brokenRun{c.Run, e, queued}
	}
	full := len(s.broken) > maxBrokenRuns
	s.mu.Unlock()
	if full {
		s.close(wire.CloseFrameRate, "too many rejected publishes")
	}
}

// checkRun returns the error of an earlier publish that this one must not overtake.
func (s *Session) checkRun(c wire.Command, queued bool) error {
	if c.Type != wire.TypePublish || c.Run == 0 {
		return nil
	}
	key := publisher{c.Tab, c.Channel}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch b := s.broken[key]; {
	case c.Run > b.run && queued:
		delete(s.broken, key)
	case c.Run <= b.run && (b.queued || !queued):
		return b.err
	}
	return nil
}
