package mysql

import (
	"context"
	"time"
)

// SetWatchPeriod changes how often the feed looks for what the log does not show. It is called
// before Run.
func (d *Database) SetWatchPeriod(period time.Duration) { d.feed.watchPeriod = period }

// Look makes one such look at once.
func (d *Database) Look(ctx context.Context) error {
	return unlessEnded(d.feed.current().look(ctx))
}

// IsFollowing reports whether the feed has a stream.
func (d *Database) IsFollowing() bool { return d.feed.current() != nil }

// LoadPause is how long a table that was created again stays unused.
const LoadPause = loadPause

// ColumnsDuring describes a table while a migration happens, and returns the number of its columns.
func (d *Database) ColumnsDuring(ctx context.Context, name string, migrate func()) (int, error) {
	definition, err := d.definition(ctx, name)
	if err != nil {
		return 0, err
	}
	migrate()
	t, err := d.describeFrom(ctx, name, definition)
	if err != nil {
		return 0, err
	}
	return len(t.Columns), nil
}
