package integration_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
)

func TestRevocationAppliesWhenAFailedGuardRecovers(t *testing.T) {
	t.Parallel()
	var calls atomic.Int32
	guard := func(context.Context, tidewire.Access) error {
		switch calls.Add(1) {
		case 1:
			return nil
		case 2:
			return errors.New("the backend is down")
		default:
			return tidewire.ErrDenied
		}
	}
	s := start(t, tidewire.Options{Authenticate: bearer}, func(n *tidewire.Node) error {
		return n.Channel("room", tidewire.ChannelOptions{Guard: guard})
	})
	c := s.connectAs("ok-cat")
	c.subscribe("s", "room")
	cat := c.transcribe("cat")
	if err := s.Reauthorize(t.Context(), "cat"); err != nil {
		t.Fatal(err)
	}
	cat.await("TOPIC_FORBIDDEN")
}
