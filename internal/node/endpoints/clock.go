package endpoints

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// clockMargin is how far the clocks of two machines may differ.
const clockMargin = time.Second

// instant is a time in microseconds on the [clock] of one process.
type instant int64

func (i instant) add(d time.Duration) instant { return i + instant(d.Microseconds()) }

func (i instant) since(earlier instant) time.Duration {
	return time.Duration(i-earlier) * time.Microsecond
}

// clock begins at the Unix time, but is not adjusted with the machine's clock.
type clock struct {
	process uint32 // tells it from the clocks of other processes
	started time.Time
}

func newClock() clock { return clock{process: rand.Uint32(), started: time.Now()} }

func (c clock) now() instant { return instant(c.started.UnixMicro()).add(time.Since(c.started)) }

// ticket returns an empty ticket for a request that began some time ago.
func (c clock) ticket(age time.Duration) ticket {
	now := c.now()
	return ticket{issuer: c.process, issuedUnix: time.Now().UnixMicro(), began: now.add(-age), issued: now}
}

// adopt converts the times of another process's ticket, by way of the Unix time. It widens the
// request by [clockMargin] in both directions.
func (c clock) adopt(t *ticket) {
	if t.issuer == c.process {
		return
	}
	age := max(0, time.Since(time.UnixMicro(t.issuedUnix)))
	shift := c.now().add(-age) - t.issued
	t.began = t.began.add(-clockMargin) + shift
	t.issued = t.issued.add(clockMargin) + shift
	t.expires += shift
}

// format returns an instant as clients get it.
func (c clock) format(i instant) string { return c.prefix() + strconv.FormatInt(int64(i), 36) }

// parse reads the result of format. ok is false for that of another process.
func (c clock) parse(text string) (i instant, ok bool) {
	digits, isOwn := strings.CutPrefix(text, c.prefix())
	n, err := strconv.ParseInt(digits, 36, 64)
	return instant(n), isOwn && err == nil
}

func (c clock) prefix() string { return strconv.FormatUint(uint64(c.process), 36) + "." }
