package live

import (
	"testing"
	"testing/synctest"
)

func TestSnapshotSizeIsThatOfThePayload(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Options{}, three)
		b.start()
		en := b.acquire("three", "")
		defer en.Release()
		for id := range int64(12) {
			for range 3 { // the second call retains the payload
				if size, payload := en.SnapshotSize(), en.Snapshot().Payload; size != len(payload) {
					t.Errorf("SnapshotSize = %d, want %d for %s", size, len(payload), payload)
				}
			}
			b.db.Commit(put(item(-id, 0, -id, `"é"`)))
			synctest.Wait()
		}
	})
}
