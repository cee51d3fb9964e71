package rowguard

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestRemovalEndsOnlyTheChecksThatMayHaveItsID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCheckCache()
		affected, other, crowded := rowID{key: "1"}, rowID{key: "2"}, rowID{key: "3"}
		c.end(affected, c.begin(affected, time.Now()), checkResult{state: checkWithIDs, ids: []membershipID{10, 11}})
		c.end(other, c.begin(other, time.Now()), checkResult{state: checkWithIDs, ids: []membershipID{20}})
		c.end(crowded, c.begin(crowded, time.Now()), checkResult{state: checkWithoutIDs})
		if !c.admitWrite(affected) || !c.admitWrite(crowded) {
			t.Fatal("a new check does not count")
		}
		c.noteRemoval(11)
		for id, want := range map[rowID]bool{affected: false, other: true, crowded: false} {
			if got := c.admitWrite(id); got != want {
				t.Errorf("row %s is admitted: %v, want %v", id.key, got, want)
			}
		}
		if !c.reviewWrite(affected) || c.reviewWrite(other) || c.reviewWrite(crowded) {
			t.Error("only the affected row should be read at once")
		}
		time.Sleep(membersCheckInterval)
		if !c.reviewWrite(crowded) || c.idCount != 1 {
			t.Errorf("got %d ids, want one, and a read of the crowd after its rest", c.idCount)
		}
	})
}

func TestForgottenRemovalsEndEveryCheck(t *testing.T) {
	t.Parallel()
	c, id := newCheckCache(), rowID{key: "7"}
	c.end(id, c.begin(id, time.Now()), checkResult{state: checkWithIDs, ids: []membershipID{0}})
	for removed := range membershipID(maxRemovedIDs + 1) {
		c.noteRemoval(removed)
	}
	if isAdmitted := c.admitWrite(id); isAdmitted || len(c.removedAt) != 1 {
		t.Errorf("admitted: %v with %d removals, want false with one", isAdmitted, len(c.removedAt))
	}
}

func TestChecksBeyondTheBoundKeepNoIDs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ids := newCheckCache(), make([]membershipID, maxIDsOfRow)
		var id rowID
		for i := range 3 * maxCheckedIDs / maxIDsOfRow {
			id = rowID{key: strconv.Itoa(i)}
			c.end(id, c.begin(id, time.Now()), checkResult{state: checkWithIDs, ids: ids})
		}
		if c.idCount != maxCheckedIDs || !c.byRow[id].mustRest() {
			t.Errorf("got %d ids and the state %d, want %d and a rest", c.idCount, c.byRow[id].state, maxCheckedIDs)
		}
	})
}
