package rowguard

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRemovalEndsOnlyTheChecksThatMayHaveItsID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCheckCache()
		affected, other, crowded, idle := rowID{key: "1"}, rowID{key: "2"}, rowID{key: "3"}, rowID{key: "4"}
		c.end(c.begin(affected, time.Now()), checkResult{checkWithIDs, []membershipID{10, 11}})
		c.end(c.begin(other, time.Now()), checkResult{checkWithIDs, []membershipID{20}})
		c.end(c.begin(crowded, time.Now()), checkResult{state: checkWithoutIDs})
		c.end(c.begin(idle, time.Now()), checkResult{state: checkWithoutIDs})
		if !c.admitWrite(affected) || !c.admitWrite(crowded) {
			t.Fatal("a new check does not count")
		}
		c.noteRemoval(11)
		for id, want := range map[rowID]bool{affected: false, other: true, crowded: false} {
			if got := c.admitWrite(id); got != want {
				t.Errorf("row %s is admitted: %v, want %v", id.key, got, want)
			}
		}
		for _, want := range [][]rowID{{affected}, {crowded}, nil} {
			if got := c.takeOvertaken(); !slices.Equal(got, want) {
				t.Errorf("the rows to read are %v, want %v", got, want)
			}
			time.Sleep(membersCheckInterval)
		}
	})
}

func TestForgottenRemovalsEndEveryCheck(t *testing.T) {
	t.Parallel()
	c, id := newCheckCache(), rowID{key: "7"}
	c.end(c.begin(id, time.Now()), checkResult{checkWithIDs, []membershipID{0}})
	for removed := range membershipID(maxRemovedIDs + 1) {
		c.noteRemoval(removed)
	}
	if isAdmitted := c.admitWrite(id); isAdmitted || len(c.removedAt) != 1 {
		t.Errorf("admitted: %v with %d removals, want false with one", isAdmitted, len(c.removedAt))
	}
}
