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
