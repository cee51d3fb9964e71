package failing_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/node/failing"
)

func TestAFailureLastsUntilItIsKnownToBeOver(t *testing.T) {
	t.Parallel()
	const stillFailing = "[{pages a denied 1}]"
	for name, c := range map[string]struct {
		next func(*failing.Set)
		wait time.Duration
		want string
	}{
		"nothing follows":        {func(*failing.Set) {}, time.Minute, stillFailing},
		"nothing follows at all": {func(*failing.Set) {}, failing.Lifetime, "[]"},
		"it succeeds":            {func(s *failing.Set) { s.Succeed("pages", "a") }, 0, "[]"},
		"another one succeeds":   {func(s *failing.Set) { s.Succeed("pages", "b") }, time.Second, stillFailing},
		"and it is not retried":  {func(s *failing.Set) { s.Succeed("pages", "b") }, failing.RetryWindow, "[]"},
		"another group succeeds": {func(s *failing.Set) { s.Succeed("notes", "a") }, time.Minute, stillFailing},
		"another one fails":      {func(s *failing.Set) { s.Fail("pages", "b", errors.New("full")) }, 0, "[{pages b full 2}]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s failing.Set
			s.Fail("pages", "a", errors.New("denied"))
			time.Sleep(time.Second)
			c.next(&s)
			time.Sleep(c.wait)
			if got := fmt.Sprint(s.Current()); got != c.want {
				t.Errorf("%s: Current = %s, want %s", name, got, c.want)
			}
		})
	}
}

func TestSubjectsAreBounded(t *testing.T) {
	t.Parallel()
	var s failing.Set
	for i := range 1500 {
		s.Fail("pages", fmt.Sprint(i), errors.New("denied"))
	}
	if got := s.Current()[0].Subjects; got != 1000 || s.Total() != 1500 {
		t.Errorf("%d subjects of %d failures, want 1000 of 1500", got, s.Total())
	}
}
