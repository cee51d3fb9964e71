// Package schemaversion tells whether the schema of a database has changed, so that what was
// compiled for it can be kept until then. The change feed does not report all migrations, and a
// node that only writes has no feed.
package schemaversion

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// Cache has the last known version of one database. It is safe for concurrent use, and its zero
// value is ready to use.
type Cache struct {
	last atomic.Pointer[reading]
}

type reading struct {
	version string
	at      time.Time
	// isClaimed means that a caller has begun to renew the reading before it expires.
	isClaimed atomic.Bool
}

// claimRenewal reports whether the caller has to read the version again. In the last tenth of
// maxAge, one caller does so while the others go on, or all would read when it expires.
func (r *reading) claimRenewal(maxAge time.Duration) bool {
	left := maxAge - time.Since(r.at)
	return left <= 0 || left <= maxAge/10 && r.isClaimed.CompareAndSwap(false, true)
}

// Version returns a text that changes at most maxAge after the schema does. If the cache is nil or
// the database does not tell, the text changes every maxAge. Version may need a connection.
func (c *Cache) Version(ctx context.Context, db feed.Database, maxAge time.Duration) string {
	now := time.Now()
	if c == nil {
		return now.Truncate(maxAge).String()
	}
	if last := c.last.Load(); last != nil && !last.claimRenewal(maxAge) {
		return last.version
	}
	version, err := read(ctx, db)
	if err != nil {
		version = now.String()
	}
	if ctx.Err() == nil {
		c.last.Store(&reading{version: version, at: now})
	}
	return version
}

func read(ctx context.Context, db feed.Database) (version string, err error) {
	if ask := sqlinfo.AttachedOf(db).SchemaVersion; ask != nil {
		return ask(ctx)
	}
	if _, hasCatalog := feed.As[sqlinfo.Analyzer](db); !hasCatalog || sqldialect.Of(db.Engine()).SchemaVersion == "" {
		return "", errors.ErrUnsupported
	}
	q := sqldialect.TextQuery(db.Engine(), row.Name{}, sqldialect.Of(db.Engine()).SchemaVersion)
	rows, err := sqldialect.Latest{DB: db}.Select(ctx, q)
	for _, r := range rows {
		version = r[0].Text()
	}
	return version, err
}
