package postgres_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres"
)

// A service with a storage of its own may report positions that are unrelated to the stream's.
func TestProbeIgnoresPositionsFromOutsideTheStream(t *testing.T) {
	t.Parallel()
	const functions = `DO $$ BEGIN
			EXECUTE format('ALTER FUNCTION %%s RENAME TO emit',
				(SELECT oid::regprocedure FROM pg_proc WHERE proname = 'pg_logical_emit_message' AND proargtypes[2] = 'text'::regtype));
		END $$;
		CREATE FUNCTION pg_catalog.pg_logical_emit_message(bool, text, text) RETURNS pg_lsn
			LANGUAGE sql AS $$ SELECT emit($1, $2, $3); SELECT '%[1]s'::pg_lsn $$;
		ALTER FUNCTION pg_current_wal_insert_lsn RENAME TO insert_lsn;
		CREATE FUNCTION pg_catalog.pg_current_wal_insert_lsn() RETURNS pg_lsn LANGUAGE sql AS $$ SELECT '%[1]s'::pg_lsn $$;`
	for _, position := range []string{"0/1", "FFFF/0"} {
		e := start(t, fmt.Sprintf(functions, position)+"CREATE TABLE t (id serial PRIMARY KEY)",
			func(o *postgres.Options) { o.Tables = append(o.Tables, named("t")) })
		for written := uint64(1); written <= 5; written++ {
			e.exec("INSERT INTO t SELECT FROM generate_series(1, 500)")
			ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
			err := e.db.Probe(ctx)
			cancel()
			if got := e.db.Stats().Transactions; err != nil || got != written {
				t.Fatalf("at %s, Probe = %v after %d of %d transactions", position, err, got, written)
			}
		}
	}
}
