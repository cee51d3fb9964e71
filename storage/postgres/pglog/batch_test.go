package pglog_test

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/logbatchtest"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
)

func TestABatchIsOneTransaction(t *testing.T) {
	t.Parallel()
	s := open(t, pglog.Options{URL: testenv.Postgres(t), Timeout: time.Minute})
	if n := logbatchtest.Results(t, s); n != 1 {
		t.Errorf("the entries were stored at %d times, want 1", n)
	}
}
