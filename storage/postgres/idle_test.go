package postgres_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/postgres"
)

// A function that does not return stands for a frozen process.
func TestTheServerEndsATransactionThatOutlastsItsDeadline(t *testing.T) {
	t.Parallel()
	const update = "UPDATE one SET n = 1"
	for name, work := range map[string]func(ctx context.Context, e *env, freeze func()) error{
		"a write": func(ctx context.Context, e *env, freeze func()) error {
			store, err := e.db.Writes(ctx)
			if err != nil {
				return err
			}
			return store.Write(ctx, func(tx mutation.Tx) error {
				_, err := tx.(write.Tx).Run(ctx, update, nil)
				if err == nil {
					freeze()
				}
				return err
			})
		},
		"a write in the application's pool": func(ctx context.Context, e *env, freeze func()) error {
			return postgres.Writes(openPool(e, e.url)).Write(ctx, func(tx mutation.Tx) error {
				_, err := tx.(pgx.Tx).Exec(ctx, update)
				if err == nil {
					freeze()
				}
				return err
			})
		},
		"a snapshot": func(ctx context.Context, e *env, freeze func()) error {
			return e.db.Read(ctx, func(s feed.Snapshot) error {
				_, err := s.Select(ctx, feed.Select{Table: e.table("one"), SQL: "SELECT id, n FROM one"})
				if err == nil {
					freeze()
				}
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := prepare(t, "CREATE TABLE one (id int PRIMARY KEY, n int); INSERT INTO one VALUES (1, 0)")
			e.table("one")
			ctx := testenv.AlwaysDue(t.Context())
			hasFrozen := false
			err := work(ctx, e, func() {
				hasFrozen = true
				testenv.Eventually(t, "the table is free", func() bool {
					return e.value("SELECT count(*) FROM pg_locks WHERE relation = 'one'::regclass AND database = "+
						"(SELECT oid FROM pg_database WHERE datname = current_database())") == "0"
				})
			})
			if got := e.value("SELECT n FROM one"); !hasFrozen || err == nil || got != "0" {
				t.Errorf("frozen: %v, error: %v, n: %s", hasFrozen, err, got)
			}
		})
	}
}
