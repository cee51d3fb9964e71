package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// No lock may ever queue for the busy table, since its writers would queue behind that lock.
func TestATableJoinsThePublicationWithoutMakingWritersWait(t *testing.T) {
	t.Parallel()
	for name, job := range map[string]string{
		"an open transaction":     "INSERT INTO busy VALUES (1)",
		"a writer of a partition": "INSERT INTO busy_1 VALUES (1)",
		"the lock of a vacuum":    "LOCK busy IN SHARE UPDATE EXCLUSIVE MODE",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := start(t, `CREATE TABLE busy (id int PRIMARY KEY) PARTITION BY RANGE (id);
				CREATE TABLE busy_1 PARTITION OF busy DEFAULT`)
			blocker := connect(t, e.url)
			exec(t, blocker, "BEGIN; "+job)
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			defer cancel()
			joined := make(chan error, 1)
			go func() {
				_, err := e.db.Table(ctx, named("busy"))
				joined <- err
			}()

			const queued = `(SELECT count(*) FROM pg_locks WHERE NOT granted AND database =
				(SELECT oid FROM pg_database WHERE datname = current_database()))`
			testenv.Eventually(t, "the end of the attempt", func() bool {
				if e.value(queued) != "0" {
					t.Fatal("a lock waits for the busy table")
				}
				return len(joined) > 0
			})
			if <-joined == nil {
				t.Fatal("the table has joined without the open transaction")
			}
			exec(t, blocker, "COMMIT")
			e.table("busy")
		})
	}
}
