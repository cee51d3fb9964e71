package consolelink

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLifetimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			kind string
			age  time.Duration
			want bool
		}{
			{linkKind, -31 * time.Second, false},
			{linkKind, -30 * time.Second, true},
			{linkKind, 59 * time.Second, true},
			{linkKind, time.Minute, false},
			{sessionKind, 12*time.Hour - time.Second, true},
			{sessionKind, 12 * time.Hour, false},
		} {
			if _, got := Verify("key", sign("key", c.kind, time.Now().Add(-c.age).UnixMilli(), "n")); got != c.want {
				t.Errorf("%s of age %s: valid = %v, want %v", c.kind, c.age, got, c.want)
			}
		}
	})
}

func FuzzVerify(f *testing.F) {
	issued := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli() // the start of virtual time
	link := sign("key", linkKind, issued, "n")
	for _, seed := range []string{"", "...", link, link + "=", sign("other", linkKind, issued, "n")} {
		f.Add(seed)
	}
	for _, change := range [][2]string{{linkKind, sessionKind}, {".n.", ".m."}, {"0.", "1."}, {".", ".+"}} {
		f.Add(strings.Replace(link, change[0], change[1], 1))
	}
	f.Fuzz(func(t *testing.T, token string) {
		synctest.Test(t, func(t *testing.T) {
			if _, ok := Verify("key", token); ok != (token == link) {
				t.Errorf("Verify(%q) = %v", token, ok)
			}
		})
	})
}
