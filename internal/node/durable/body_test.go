package durable

import (
	"bytes"
	"errors"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tidewire/tidewire/wire"
)

func TestLargeBodiesShareABudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &Streams{Config: Config{StoreTimeout: time.Second}, largeBodies: semaphore.NewWeighted(largeBodyBytes)}
		large := make([]byte, maxEntryData+1)
		read := func(data []byte, announced int) (*requestBody, error) {
			r := httptest.NewRequest("POST", "/", bytes.NewReader(data))
			r.ContentLength = int64(announced)
			b := s.bodyOf(httptest.NewRecorder(), r)
			got, err := b.read(bodyLimit{bytes: 2 * largeBodyBytes})
			if err == nil && len(got) != len(data) {
				t.Errorf("read %d bytes of %d", len(got), len(data))
			}
			return b, err
		}
		// A body of unknown length may be as large as its limit, so it takes all the room.
		first, err := read(large, -1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := read(large[:9], -1); err != nil {
			t.Errorf("a small body: %v", err)
		}
		if _, err := read(large, len(large)); !errors.Is(err, &wire.Error{Code: wire.CodeHistoryUnavailable}) {
			t.Errorf("a large body without room: %v, want HISTORY_UNAVAILABLE", err)
		}
		time.AfterFunc(time.Second/2, first.release)
		if b, err := read(large, len(large)); err != nil || b.held != int64(len(large)) {
			t.Errorf("a large body that gets room in time holds %d bytes: %v", b.held, err)
		}
	})
}
