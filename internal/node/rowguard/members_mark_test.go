package rowguard

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestMarkLastsAsLongWhateverTheClockOfItsNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, skew := range []time.Duration{-time.Hour, 0, time.Hour} {
			r, first := &revision{ledger: newLedger(nil)}, time.Now().Add(skew)
			recorded := members{Source: "s", Outdated: outdatedMark{First: first, Last: first.Add(3 * time.Second)}}
			for read, want := range []bool{true, true, false} {
				r.began = time.Now()
				if got := r.membersAfter(recorded, members{Source: "s"}).Outdated.isSet(); got != want {
					t.Errorf("with a skew of %s, read %d keeps the mark: %v, want %v", skew, read, got, want)
				}
				time.Sleep(2 * time.Second)
			}
		}
	})
}

func TestMarkFromBeforeARestorePrecedesReusedPositions(t *testing.T) {
	t.Parallel()
	l := newLedger(nil)
	l.Reset("3", "restored")
	for age, want := range map[time.Duration]bool{time.Hour: true, 0: false} {
		mark := outdatedMark{First: time.Now().Add(-age), After: []byte("8")}
		if got := l.validMark(mark).mayPrecede("5"); got != want {
			t.Errorf("a mark from %s ago counts: %v, want %v", age, got, want)
		}
	}
}

func TestCachedCrowdDoesNotReplaceRecordedMembers(t *testing.T) {
	t.Parallel()
	r := &revision{ledger: newLedger(nil)}
	got := r.membersAfter(members{Source: "s"}, members{Source: "s", Hashes: []string{"old"}, isCached: true})
	if len(got.Hashes) > 0 {
		t.Errorf("the record has %q, want no members", got.Hashes)
	}
}
