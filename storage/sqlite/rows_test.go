package sqlite_test

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/storage/sqlite"
)

func TestAValueThatSQLiteCannotHoldFailsOnlyItsRead(t *testing.T) {
	t.Parallel()
	db, err := sqlite.OpenDatabase(filepath.Join(t.TempDir(), "app.db"), sqlite.DatabaseOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer closeDatabase(t, db)
	table := &row.Table{Columns: make([]row.Column, 1)}
	// There are more reads than connections, so each connection is used after a failure.
	for range 10 {
		for size, want := range map[int]error{600_000_000: rowstream.ErrRowTooLarge, 1: nil} {
			err := db.Read(t.Context(), func(s feed.Snapshot) error {
				_, err := s.Select(t.Context(), feed.Select{Table: table, SQL: "SELECT zeroblob(?)", Args: []any{size}})
				return err
			})
			if !errors.Is(err, want) {
				t.Fatalf("a value of %d bytes: %v, want %v", size, err, want)
			}
		}
	}
}
