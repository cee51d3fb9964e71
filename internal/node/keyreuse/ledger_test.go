package keyreuse

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestOpeningInterruptsAWriteInTheBackground(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := New(nil, Options{})
		writing, interrupt := context.WithCancel(t.Context())
		unlock, _ := l.lock(writing, rowID{}, &turn{mode: readIfUsed, interrupt: interrupt})
		context.AfterFunc(writing, unlock)
		if _, err := l.lock(t.Context(), rowID{}, &turn{mode: opening}); err != nil || len(l.wake) == 0 {
			t.Errorf("got the error %v and %d signals, want the lock and another pass", err, len(l.wake))
		}
	})
}
