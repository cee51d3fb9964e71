package session_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/source"
	"github.com/tidewire/tidewire/wire"
)

// fickle is a source whose guard denies at its second recheck.
type fickle struct {
	counts
	rechecks *atomic.Int64
}

type fickleSub struct {
	count
	of fickle
}

func (f fickle) Subscribe(cl source.Client, c wire.Command) (source.Subscription, error) {
	return &fickleSub{count{cl, c.Channel}, f}, nil
}

func (s *fickleSub) Recheck() error {
	if rechecks := s.of.rechecks.Add(1); rechecks > 1 {
		return wire.Errorf(wire.CodeTopicForbidden, "no longer")
	}
	return nil
}

func TestGuardIsAskedEachHourAboutASessionWithoutExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		guard := fickle{rechecks: new(atomic.Int64)}
		sv, connect := piped(t, guard)
		sv.ReauthorizeInterval = 30 * time.Second
		go sv.Run(t.Context())
		_, send := connect()
		send(`{"type":"hello","protocol":1}`)
		send(`{"type":"subscribe","sid":"1","channel":"count.1"}`)
		for hour, want := range []int64{0, 1, 2, 2} {
			for range 59 * 6 {
				time.Sleep(10 * time.Second)
				send(`{"type":"ping"}`)
			}
			if got := guard.rechecks.Load(); got != want {
				t.Errorf("in hour %d: %d rechecks, want %d", hour, got, want)
			}
		}
	})
}
