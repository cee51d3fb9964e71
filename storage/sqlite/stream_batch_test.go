package sqlite_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/logbatchtest"
	"github.com/tidewire/tidewire/storage/sqlite"
)

func TestABatchIsOneTransaction(t *testing.T) {
	t.Parallel()
	s := newStream(t, sqlite.StreamOptions{})
	if n := logbatchtest.Results(t, s); n != 1 {
		t.Errorf("the entries were stored at %d times, want 1", n)
	}
}
