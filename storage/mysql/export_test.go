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

// DescribeAttempts is how often a table is described while migrations keep interfering.
const DescribeAttempts = describeAttempts

// ColumnsDuring returns the number of a table's columns. It calls migrate in the middle of each
// attempt to describe the table.
func (d *Database) ColumnsDuring(ctx context.Context, name string, migrate func()) (int, error) {
	t, err := d.describeWith(ctx, name, func(ctx context.Context, name, definition string) (*table, error) {
		migrate()
		return d.describeAs(ctx, name, definition)
	})
	if err != nil {
		return 0, err
	}
	return len(t.Columns), nil
}
