package keyreuse

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestEarlierRecordLosesOnlyItsSuspicion(t *testing.T) {
	t.Parallel()
	before, at := time.Unix(100, 0), time.Unix(200, 0)
	withheld := func(p presumption) owner { return owner{ForeignUntil: at, Presumed: p, Leftover: true} }
	for name, c := range map[string]struct {
		stored        earlierOwner
		isNeverReused bool
		want          owner
	}{
		"suspected after an outage": {stored: earlierOwner{withheld(allArePresumed), before, at}},
		"older than its record":     {stored: earlierOwner{withheld(allArePresumed), at, before}},
		"seen since the outage":     {stored: earlierOwner{withheld(allArePresumed), before, before}, want: withheld(lastIsPresumed)},
		"keys are never reused":     {stored: earlierOwner{withheld(allArePresumed), before, before}, isNeverReused: true},
		"after a certain reuse":     {stored: earlierOwner{withheld(lastIsPresumed), before, at}, want: withheld(lastIsPresumed)},
		"certain":                   {stored: earlierOwner{withheld(lastIsCertain), before, at}, isNeverReused: true, want: withheld(lastIsCertain)},
		"unproven by an outage":     {stored: earlierOwner{owner{UnprovenAt: at}, before, at}},
		"unproven by a deletion":    {stored: earlierOwner{owner{UnprovenAt: at}, before, before}, want: owner{UnprovenAt: at}},
	} {
		if diff := cmp.Diff(c.want, c.stored.converted(c.isNeverReused), cmp.AllowUnexported(members{})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
