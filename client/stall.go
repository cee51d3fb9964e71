package client

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/tidewire/tidewire/internal/base/fault"
	"github.com/tidewire/tidewire/wire"
)

// CodeMutationStalled is the code of a write that the client gave up. It may have been applied, so
// retry it only with the same key.
const CodeMutationStalled wire.Code = "MUTATION_STALLED"

// A write that fails by itself is given up after minFaults attempts and faultPatience, or
// unknownPatience if its mutation is not deployed. Outages have no limit.
const (
	minFaults       = 3
	faultPatience   = 2 * time.Minute
	unknownPatience = 10 * time.Minute
)

func stalled(cause any) *Refused {
	return &Refused{Code: CodeMutationStalled, Message: fmt.Sprint("it may or may not have been applied: ", cause)}
}

// faults counts the consecutive failures of one write.
type faults struct {
	n     int
	since time.Time
}

// stall is the period in which writes of a mutation failed. Those that were queued meanwhile
// inherit its clock, so that each does not block the queue for as long again.
type stall struct{ since, until time.Time }

// giveUp notes why a write was not applied, and returns its final error if it has failed too long.
func (c *Client) giveUp(f *faults, w Write, err error) *Refused {
	e, now := wire.AsError(err), c.wall()
	unknown := e.Code == wire.CodeMutationUnknown
	if !unknown && (!fault.Is(err) || errors.Is(err, errUnsent)) {
		*f = faults{}
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.stalls, func(_ string, s stall) bool { return now.Sub(s.until) > faultPatience })
	if f.n++; f.n == 1 {
		f.since = now
		if s, ok := c.stalls[w.Name]; ok && w.At.Before(s.until) {
			f.since = s.since
		}
	}
	final, patience := stalled(err), faultPatience
	if unknown {
		final, patience = &Refused{Code: e.Code, Message: e.Message}, unknownPatience
	}
	if f.n < minFaults || now.Sub(f.since).Abs() < patience {
		return nil
	}
	c.stalls[w.Name] = stall{f.since, now}
	return final
}

// pause returns how long to wait before the next attempt.
func (c *Client) pause(err error, failures int, f faults) time.Duration {
	wait := c.backoff.Delay(failures)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Retry > 0 {
		wait = min(e.Retry, maxRetryAfter)
	}
	if f.n > 0 {
		wait = max(wait, min(c.opts.MinBackoff<<min(f.n, 16), c.opts.MaxBackoff))
	}
	return wait
}

// afterAttempt returns the rejection of a write that an earlier attempt may have applied. The
// server cannot look that up for another identity.
func (r *Refused) afterAttempt() *Refused {
	if r.Code == wire.CodeIdentityChanged {
		return stalled(r.Message)
	}
	return r
}
