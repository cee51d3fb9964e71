package dbschema

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

func TestOneCallerRenewsEarlyAndNoneUsesAnExpiredVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for age, want := range map[time.Duration]int{0: 0, 9 * time.Second: 1, 10 * time.Second: 3} {
			r := &reading{at: time.Now().Add(-age)}
			renewals := 0
			for range 3 {
				if r.claimRenewal(10 * time.Second) {
					renewals++
				}
			}
			if renewals != want {
				t.Errorf("at the age of %v, %d of 3 callers renew the version, want %d", age, renewals, want)
			}
		}
	})
}

func TestUnknownVersionChangesWithTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []*Cache{nil, {}} {
			first := c.Version(t.Context(), nil, time.Second)
			second := c.Version(t.Context(), nil, time.Second)
			time.Sleep(time.Second)
			if later := c.Version(t.Context(), nil, time.Second); second != first || later == first {
				t.Errorf("the versions are %q, %q and %q, want only the last to differ", first, second, later)
			}
		}
	})
}

// versioned is a database whose only column is named after its version. A read takes a millisecond.
type versioned struct {
	feed.Database
	version          string
	isSilent         bool // it does not tell its version
	versions, tables atomic.Int64
}

func newVersioned() *versioned { return &versioned{version: "first"} }

func (db *versioned) CatalogVersion(ctx context.Context) (string, error) {
	db.versions.Add(1)
	time.Sleep(time.Millisecond)
	if db.isSilent {
		return "", errors.ErrUnsupported
	}
	return db.version, ctx.Err()
}

func (db *versioned) Table(ctx context.Context, _ row.Name) (*row.Table, error) {
	db.tables.Add(1)
	time.Sleep(time.Millisecond)
	return &row.Table{Columns: []row.Column{{Name: db.version}}}, ctx.Err()
}

func TestDescriptionsShareFactsUntilTheVersionChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, c := newVersioned(), &Cache{}
		for _, step := range []struct {
			what, version string
			isSilent      bool
			wantTables    int64
		}{
			{"the start", "first", false, 1},
			{"no migration", "first", false, 0},
			{"a migration", "second", false, 1},
			{"an unknown version", "second", true, 1},
			{"a migration under an unknown version", "third", true, 1},
		} {
			db.version = step.version
			db.isSilent = step.isSilent
			since := time.Now()
			time.Sleep(time.Nanosecond)
			var all sync.WaitGroup
			for range 16 {
				all.Go(func() {
					table, err := c.Describe(t.Context(), db, since).Table(t.Context(), row.Name{})
					if err != nil || table.Columns[0].Name != step.version {
						t.Errorf("after %s: Table = %v, %v", step.what, table, err)
					}
				})
			}
			all.Wait()
			if versions, tables := db.versions.Swap(0), db.tables.Swap(0); versions != 1 || tables != step.wantTables {
				t.Errorf("after %s: %d versions and %d tables were read, want 1 and %d", step.what, versions, tables, step.wantTables)
			}
		}
	})
}

func TestCancelledCallerFailsAlone(t *testing.T) {
	// The first caller ends while it reads the version, or else the table.
	for _, patience := range []time.Duration{500 * time.Microsecond, 1500 * time.Microsecond} {
		synctest.Test(t, func(t *testing.T) {
			db, c := newVersioned(), &Cache{}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			first := make(chan error)
			go func() {
				_, err := c.Describe(ctx, db, time.Time{}).Table(ctx, row.Name{})
				first <- err
			}()
			time.Sleep(patience - time.Microsecond)
			_, err := c.Describe(t.Context(), db, time.Time{}).Table(t.Context(), row.Name{})
			if own := <-first; own == nil || err != nil {
				t.Errorf("after %v, the callers got %v and %v, want only the first to fail", patience, own, err)
			}
		})
	}
}

func TestCacheSharesOnlyItsOwnPrefetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, c := newVersioned(), &Cache{}
		column := func(ctx context.Context) string {
			table, _ := c.Describe(ctx, db, time.Now()).Table(ctx, row.Name{})
			return table.Columns[0].Name
		}
		old := c.Prefetch(t.Context(), db, nil)
		if column(old) != column(t.Context()) || db.tables.Load() != 1 {
			t.Errorf("the table was read %d times, want once", db.tables.Load())
		}
		db.version = "second"
		if own, shared := column(old), column(t.Context()); own != "first" || shared != "second" {
			t.Errorf("the old context has the %s table, and the cache the %s", own, shared)
		}
	})
}
