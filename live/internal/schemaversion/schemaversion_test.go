package schemaversion

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOneCallerRenewsEarlyAndNoneUsesAnExpiredVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for age, want := range map[time.Duration]int{0: 0, 9 * time.Second: 1, 10 * time.Second: 3} {
			r := &reading{at: time.Now().Add(-age)}
			renewals := 0
			for range 3 {
				if r.claimRenewal(10 * time.Second) {
					renewals++
				}
			}
			if renewals != want {
				t.Errorf("at the age of %v, %d of 3 callers renew the version, want %d", age, renewals, want)
			}
		}
	})
}

func TestUnknownVersionChangesWithTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []*Cache{nil, {}} {
			first := c.Version(t.Context(), nil, time.Second)
			second := c.Version(t.Context(), nil, time.Second)
			time.Sleep(time.Second)
			if later := c.Version(t.Context(), nil, time.Second); second != first || later == first {
				t.Errorf("the versions are %q, %q and %q, want only the last to differ", first, second, later)
			}
		}
	})
}
