package pglog_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
)

// The first statement creates the rows of state and origin. An append and a read that both come
// first must create them in the same order.
func TestFirstReadAndFirstAppendDoNotDeadlock(t *testing.T) {
	t.Parallel()
	url, ctx := testenv.Postgres(t), t.Context()
	s := open(t, pglog.Options{URL: url, Timeout: time.Minute})
	if _, err := s.Head(ctx, "a"); err != nil {
		t.Fatal(err)
	}
	appender, err := pgx.Connect(ctx, url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = appender.Close(context.Background()) }()
	exec := func(statement string) {
		t.Helper()
		if _, err := appender.Exec(ctx, statement); err != nil {
			t.Fatal(err)
		}
	}
	exec(`DELETE FROM tidewire.state; DELETE FROM tidewire.origin`)
	exec(`BEGIN; SELECT tidewire.hold('{a}')`)
	read := make(chan error, 1)
	go func() {
		_, err := s.Head(ctx, "a")
		read <- err
	}()
	testenv.Eventually(t, "the read waits or ends", func() bool {
		return len(read) > 0 || sql(t, url, "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'") != ""
	})
	exec(`SELECT tidewire.timeline(); COMMIT`)
	if err := <-read; err != nil {
		t.Fatal(err)
	}
}
