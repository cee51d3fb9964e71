package keyreuse

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestChangesOfACrowdShareOneReadAfterItsRest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, changed, unchanged := New(nil, Options{}), rowID{key: "7"}, rowID{key: "8"}
		l.restLocked(changed, members{sumTime: time.Second})
		l.restLocked(unchanged, members{sumTime: time.Second})
		for range crowdRest {
			l.noteRegrantLocked(changed)
			time.Sleep(time.Second)
			l.wakeCrowds()
		}
		if len(l.backlogs) > 0 {
			t.Fatal("a read is due during the rest")
		}
		time.Sleep(time.Second)
		l.wakeCrowds()
		if reads := l.backlogLocked(changed).regrants; reads != 1 || len(l.backlogs) != 1 || len(l.crowds) > 0 {
			t.Errorf("got %d reads, %d backlogs and %d crowds, want one read of one row", reads, len(l.backlogs), len(l.crowds))
		}
	})
}

func TestCrowdBeyondTheBoundIsReadAtOnce(t *testing.T) {
	t.Parallel()
	l := New(nil, Options{})
	var last rowID
	for i := range maxCrowds + 1 {
		last = rowID{key: strconv.Itoa(i)}
		l.restLocked(last, members{sumTime: time.Hour})
	}
	l.noteRegrantLocked(last)
	if len(l.crowds) != maxCrowds || l.backlogs[last] == nil {
		t.Errorf("got %d crowds and the backlog %v, want %d and a read", len(l.crowds), l.backlogs[last], maxCrowds)
	}
}
