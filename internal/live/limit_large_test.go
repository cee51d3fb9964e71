package live

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestLargeEntriesAreLimitedTogether(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Options{LargeBytes: 50 << 10, Linger: 5 * time.Second}, byOrg)
		text := strings.Repeat("x", 20<<10)
		b.db.Commit(put(item(1, 1, 0, text)), put(item(2, 2, 0, text)), put(item(3, 3, 0, text)), put(item(4, 4, 0, "small")))
		b.e.large.above = 10 << 10
		b.start()
		first, second := b.acquire("byOrg", `{"org":1}`), b.acquire("byOrg", `{"org":2}`)
		if _, err := b.e.Acquire(t.Context(), "byOrg", json.RawMessage(`{"org":3}`), nil); !errors.Is(err, ErrMemory) {
			t.Errorf("a third large entry: %v, want ErrMemory", err)
		}
		b.acquire("byOrg", `{"org":4}`).Release()
		second.Release() // it does not linger, because more than half of the room is used
		b.acquire("byOrg", `{"org":3}`).Release()
		first.Release()
		settle()
		if n := b.e.large.bytes.Load(); n != 0 {
			t.Errorf("%d bytes are counted after the last entry has ended", n)
		}
	})
}
