package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/wire"
)

// The repeated request may begin the subscription again, and the channel's next one would then be
// refused as a duplicate.
func TestCloseEndsASubscriptionWhoseRefusalHasCrossedARepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.answer = func(_ *fakeConn, m command) bool { return m.Type == wire.TypeSubscribe }
		r := f.run(f.options())
		s, err := r.Subscribe("room", client.SubscribeOptions{})
		check(t, err)
		pass(35 * time.Second)
		conn := f.conn(0)
		asked := conn.commands(wire.TypeSubscribe)
		if len(asked) < 2 {
			t.Fatalf("the client has asked %d times, want a repeat", len(asked))
		}
		slow := &wire.Error{Code: wire.CodeGuardFailed, Retry: time.Second}
		conn.say(string(wire.Refused(asked[0].Command, slow).Encode()))
		synctest.Wait()
		s.Close()
		synctest.Wait()
		if ended := conn.commands(wire.TypeUnsubscribe); len(ended) != 1 {
			t.Errorf("the client has unsubscribed %d times, want once", len(ended))
		}
		f.end(r)
	})
}
