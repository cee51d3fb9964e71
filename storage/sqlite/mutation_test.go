package sqlite_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv/mutationtest"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/sqlite"
)

type writing interface {
	Exec(sql string, args ...any) (int64, error)
}

// Shows L01 and L02.
func TestMutations(t *testing.T) {
	t.Parallel()
	mutationtest.Run(t, func(t *testing.T) mutationtest.Driver {
		path := filepath.Join(t.TempDir(), "app.db")
		var db *sqlite.Database
		open := func(t *testing.T) []mutation.Store {
			t.Helper()
			stores := make([]mutation.Store, 2)
			for i := range stores {
				d, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = d.Close() })
				db, stores[i] = d, sqlite.Writes(d)
			}
			return stores
		}
		stores := open(t)
		write(t, db, `CREATE TABLE list (text TEXT); CREATE TABLE one (id INTEGER PRIMARY KEY)`)
		return mutationtest.Driver{
			Stores: stores,
			Add: func(_ context.Context, tx mutation.Tx, text string) error {
				_, err := tx.(writing).Exec(`INSERT INTO list VALUES (?)`, text)
				return err
			},
			List: func(t *testing.T) (out []string) {
				t.Helper()
				err := db.Write(t.Context(), func(tx *sqlite.Tx) error {
					rows, err := tx.Query(`SELECT text FROM list ORDER BY rowid`)
					for _, r := range rows {
						out = append(out, r[0].Text())
					}
					return err
				})
				if err != nil {
					t.Fatal(err)
				}
				return out
			},
			Unique: func(_ context.Context, tx mutation.Tx) error {
				_, err := tx.(writing).Exec(`INSERT INTO one VALUES (1)`)
				return err
			},
			Reopen: func(t *testing.T) []mutation.Store {
				t.Helper()
				if err := db.Close(); err != nil {
					t.Fatal(err)
				}
				return open(t)
			},
		}
	})
}

// An application may refuse a write in a trigger, with words for its users.
func TestWhatATriggerSaysIsTold(t *testing.T) {
	t.Parallel()
	db := openDatabase(t, newPath(t), sqlite.DatabaseOptions{})
	write(t, db, `CREATE TABLE list (text TEXT); CREATE TRIGGER full_list BEFORE INSERT ON list BEGIN SELECT RAISE(ABORT, 'the list is full'); END`)
	add := sqlite.Mutate(db, func(_ context.Context, tx *sqlite.Tx, _ *mutation.Call, _ struct{}) (any, error) {
		_, err := tx.Exec(`INSERT INTO list VALUES ('a')`)
		return nil, err
	})
	_, err := add.Do(t.Context(), &mutation.Call{Name: "add", Key: "1"}, time.Hour)
	if r, _ := errors.AsType[*mutation.Refusal](err); r == nil || r.Reason != mutation.Raised || r.Message != "the list is full" {
		t.Errorf("%v", err)
	}
}
