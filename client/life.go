package client

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/wire"
)

// phase is where a subscription is in its life.
type phase int

const (
	idle    phase = iota // there is no connection, or nothing was asked on it yet
	asked                // the server has not answered yet
	live                 // the server sends what is new
	refused              // the server has refused the subscription, or ended it
	closed               // the application has closed it; this is final
)

// life is the life of a subscription, be it of a channel or of a live query:
//
//	idle ──▶ asked ──▶ live
//	          ▲ │        │
//	    delay │ ▼        │
//	         refused ◀───┘
//
// The client also asks again when the server has accepted a new token, or a row guard has granted
// access.
//
// When the connection ends, all subscriptions become idle. On the next one the client asks for them
// again. In any phase the application may close a subscription.
type life struct {
	// Set before beginLocked returns, then read-only.
	c         *Client
	source    source
	name      string // of the channel or the query
	onRefused func(*wire.Error)
	sid       string // names the subscription on all connections
	seq       uint64 // the order of the subscriptions

	// Guarded by Client.mu.
	phase    phase
	behind   bool      // something is missing and was asked for; until it comes, newer data is ignored
	askedAt  time.Time // when the last subscribe was sent
	retryAt  time.Time // when to ask again after a refusal or a failed repair; zero if not planned
	refusals int       // since the last answer
	repairs  int       // requests for missing data since the last change that could be applied
	awaited  int       // the answers that subscribes on this connection still lack
	standby  bool      // the server has kept it after the last refusal, and says when to ask again
}

// source is where the data of a subscription comes from: a channel or a live query. The functions
// that its methods return are callbacks of the application, or nil.
type source interface {
	// requestLocked returns what to ask for. The caller adds the type and the sid.
	requestLocked() outgoing
	// subscribedLocked takes the server's answer. first means that the subscription was not live
	// before.
	subscribedLocked(m *incoming, first bool) func()
	// beatLocked reports whether the client must ask for a live subscription again with this beat.
	// slept means that earlier beats may be missing.
	beatLocked(slept bool) bool
	// outlivesRefusal reports whether a live subscription stays live when a subscribe is refused.
	outlivesRefusal() bool
	// forbidLocked is called when the server has denied access.
	forbidLocked() func()
	// closeLocked is called before the subscription is closed.
	closeLocked()
}

// beginLocked starts the life of a subscription.
func (s *life) beginLocked() {
	s.c.sids++
	s.seq, s.sid = s.c.sids, strconv.FormatUint(s.c.sids, 36)
	s.c.subs[s.sid] = s
	s.askLocked()
}

// askLocked asks for the subscription. Without a connection the next one does.
func (s *life) askLocked() {
	s.retryAt = time.Time{}
	if conn := s.c.conn; conn != nil {
		conn.queue.push(s)
	}
}

// askInTurnLocked is askLocked for many subscriptions at once. What the application asks for
// overtakes them.
func (s *life) askInTurnLocked() {
	s.retryAt = time.Time{}
	s.c.conn.queue.pushRoutine(s)
}

// repairLocked asks for data that is missing or does not fit. The first request is sent at once.
// Further ones back off until a change could be applied, because the server may give the same
// response each time.
func (s *life) repairLocked() {
	s.repairs++
	if s.repairs == 1 {
		s.askLocked()
		return
	}
	s.askAfterLocked(s.c.backoff.Delay(s.repairs - 1))
}

// askAfterLocked asks for the subscription after a delay, on the present connection.
func (s *life) askAfterLocked(delay time.Duration) {
	s.retryAt = time.Now().Add(delay)
	s.c.conn.retryAt = earliest(s.c.conn.retryAt, s.retryAt)
}

// frameLocked returns the command that asks for the subscription.
func (s *life) frameLocked(now time.Time) []byte {
	if s.phase == closed {
		return nil
	}
	out := s.source.requestLocked()
	out.Type, out.SID = wire.TypeSubscribe, s.sid
	out.Standby = out.Channel != "" && s.c.conn.standby
	s.askedAt = now
	s.awaited++
	if s.phase != live {
		s.phase = asked
	}
	return encode(out)
}

// answeredLocked takes the server's answer, which makes the subscription live.
func (s *life) answeredLocked(m *incoming) func() {
	first := s.phase != live
	s.awaited = max(0, s.awaited-1)
	s.phase, s.retryAt, s.refusals = live, time.Time{}, 0
	return s.source.subscribedLocked(m, first)
}

// refusedLocked takes the server's refusal. ended means that the server has ended the subscription.
func (s *life) refusedLocked(e *wire.Error, ended bool) func() {
	if !ended {
		s.awaited = max(0, s.awaited-1)
	}
	if ended || s.phase != live || !s.source.outlivesRefusal() {
		s.phase, s.behind, s.retryAt = refused, false, time.Time{}
	}
	if s.phase == refused || s.behind {
		s.refusals++
		wait := min(e.Retry, maxRetryAfter)
		if wait <= 0 { // the server expects no change, but rights and declarations come back
			wait = maxRetryAfter
		}
		s.askAfterLocked(wait + s.c.backoff.Delay(s.refusals))
	}
	var emptied func()
	if e.Code == wire.CodeTopicForbidden {
		emptied = s.source.forbidLocked()
	}
	return func() {
		if emptied != nil {
			emptied()
		}
		s.onRefused(e)
	}
}

// tellRefused returns the callback for a refusal.
func (s *life) tellRefused(e *wire.Error) func() {
	return func() { s.onRefused(e) }
}

// orLog returns the application's callback for refusals, or one that logs them.
func (c *Client) orLog(f func(*wire.Error), name string) func(*wire.Error) {
	if f != nil {
		return f
	}
	return func(e *wire.Error) { c.log.Warn("request rejected by the server", "subscription", name, "error", e) }
}

// lateLocked reports whether the answer is late, and the client must ask again.
func (s *life) lateLocked(now time.Time, interval time.Duration) bool {
	return (s.phase == asked || s.behind) && now.Sub(s.askedAt) >= interval
}

// disconnectedLocked is called when the connection has ended.
func (s *life) disconnectedLocked() {
	s.phase, s.behind, s.retryAt, s.refusals = idle, false, time.Time{}, 0
	s.repairs = 0
	s.awaited = 0
}

func (s *life) liveLocked() bool { return s.phase == live && !s.behind }

// Live reports whether the subscription is up to date: the server has accepted it on the present
// connection, and nothing is known to be missing.
func (s *life) Live() bool {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.liveLocked()
}

// Close ends the subscription, after acknowledging what was handled. At most one callback still
// runs: the one that was about to.
func (s *life) Close() {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.endLocked()
}

func (s *life) endLocked() {
	if s.phase == closed {
		return
	}
	s.source.closeLocked()
	// A subscribe that has crossed a refusal may have begun the subscription again.
	mayBeKept := s.standby || s.awaited > 0
	if s.phase == asked || s.phase == live || s.phase == refused && mayBeKept {
		s.c.conn.queue.push(ready(encode(outgoing{Type: wire.TypeUnsubscribe, SID: s.sid})))
	}
	s.phase, s.behind = closed, false
	delete(s.c.subs, s.sid)
}

// knownLocked returns the subscription with a sid, or nil if there is none that the client has
// asked for on this connection.
func (c *Client) knownLocked(sid string) *life {
	if s := c.subs[sid]; s != nil && s.phase != idle {
		return s
	}
	return nil
}

// orderedLocked returns all subscriptions in the order in which they were made.
func (c *Client) orderedLocked() []*life {
	all := make([]*life, 0, len(c.subs))
	for _, s := range c.subs {
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b *life) int { return cmp.Compare(a.seq, b.seq) })
	return all
}
