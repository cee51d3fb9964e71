package clients_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/clients"
)

func TestGraceEndsAfterFiveToTenMinutesOfFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := make([]clients.Grace, 200)
		overAfter := func(d time.Duration, outcome error) (n int) {
			time.Sleep(d)
			for i := range all {
				if all[i].Note(outcome) {
					n++
				}
			}
			return n
		}
		for range 2 { // A decision gives the whole time back.
			early := overAfter(0, nil) + overAfter(0, io.EOF) + overAfter(299*time.Second, io.EOF)
			midway := overAfter(151*time.Second, io.EOF)
			late := overAfter(150*time.Second, io.EOF)
			if early != 0 || midway == 0 || midway == len(all) || late != len(all) {
				t.Errorf("%d, %d and %d are over, want none, some and all", early, midway, late)
			}
		}
	})
}
