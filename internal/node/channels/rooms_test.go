package channels_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/channels"
)

func TestRostersChangeLessOftenWhileManyJoin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var cs channels.Channels
		if got, want := cs.Pause(50), 100*time.Millisecond; got != want {
			t.Errorf("pause of a quiet room = %v, want %v", got, want)
		}
		for range 200 {
			cs.Pause(50)
		}
		if got, want := cs.Pause(50), time.Second; got != want {
			t.Errorf("pause after differences in 200 rooms = %v, want %v", got, want)
		}
		time.Sleep(time.Second)
		if got, want := cs.Pause(50), 100*time.Millisecond; got != want {
			t.Errorf("pause a second later = %v, want %v", got, want)
		}
	})
}
