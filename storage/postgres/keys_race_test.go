package postgres

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/testenv"
)

// Two first mutations can both find no table. The slower one must not wait for a lock on the table
// that the faster one has created and is writing to.
func TestSecondCreatorOfTheKeysWaitsForNoWrite(t *testing.T) {
	t.Parallel()
	url := testenv.Postgres(t)
	for _, who := range []string{"first", "second"} {
		conn, err := pgx.Connect(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		if _, err := conn.Exec(t.Context(), "SET lock_timeout = '5s'"); err != nil {
			t.Fatal(err)
		}
		if err := (writes{}).createKeys(t.Context(), conn); err != nil {
			t.Fatalf("the %s creator: %v", who, err)
		}
		// This is the lock that an unfinished mutation holds.
		if _, err := conn.Exec(t.Context(), "BEGIN; LOCK "+ownKeys+" IN ROW EXCLUSIVE MODE"); err != nil {
			t.Fatal(err)
		}
	}
}
