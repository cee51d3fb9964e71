package dbschema

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/turn"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// Cache has the last known version of one database's schema, with the facts that were read under
// it. The change feed does not report all migrations, and a node that only writes has no feed. A
// Cache is safe for concurrent use, and its zero value is ready to use.
type Cache struct {
	reading turn.Turn
	last    atomic.Pointer[reading]
	// told is what [Cache.Version] answers with. A compilation, which reads the version for itself,
	// does not make all others repeat theirs early.
	told atomic.Pointer[reading]
}

type reading struct {
	version string    // empty if the database has not told
	at      time.Time // when the read began
	facts   *facts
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
	told := c.told.Load()
	if told == nil || told.claimRenewal(maxAge) {
		told = c.readAfter(ctx, db, now.Add(maxAge/10-maxAge))
		if ctx.Err() == nil {
			c.told.Store(told)
		}
	}
	if told.version == "" {
		return told.at.String()
	}
	return told.version
}

// Describe returns a description of the schema as it was at some time after since. Its first
// question may need a connection. A description in ctx takes precedence, and a nil cache gives a
// new one.
func (c *Cache) Describe(ctx context.Context, db feed.Database, since time.Time) *Description {
	d := &Description{db: db, cache: c, since: since}
	if begun, found := ctx.Value(keyOf(db)).(*facts); found {
		d.facts.Store(begun)
	} else if c == nil {
		d.facts.Store(&facts{})
	}
	return d
}

// Prefetch is the function [Prefetch], except that the cache shares the new description.
func (c *Cache) Prefetch(ctx context.Context, db feed.Database, expected []row.Name) context.Context {
	if ctx.Value(keyOf(db)) != nil { // The database may answer from that older description.
		return Prefetch(ctx, db, expected)
	}
	next := &reading{at: time.Now(), facts: &facts{expected: expected}}
	next.version, _ = read(ctx, db) // Without a version, no later reading takes the facts over.
	c.last.Store(next)
	return context.WithValue(feed.Prefetch(ctx, db, expected), keyOf(db), next.facts)
}

// readAfter returns a reading that began after a time. Concurrent callers share one.
func (c *Cache) readAfter(ctx context.Context, db feed.Database, since time.Time) *reading {
	if last := c.last.Load(); last != nil && last.at.After(since) {
		return last
	}
	next := &reading{at: time.Now(), facts: &facts{}}
	// After a failure the version is empty, and the caller meets the cause in its own reads.
	_ = c.reading.Do(ctx, func() error {
		last := c.last.Load()
		if last != nil && last.at.After(since) {
			next = last
			return nil
		}
		next.at = time.Now()
		next.version, _ = read(ctx, db)
		if last != nil && next.version != "" && next.version == last.version {
			next.facts = last.facts
		} else if last != nil {
			next.facts.expected = last.facts.expected
		}
		if ctx.Err() == nil {
			c.last.Store(next)
		}
		return nil
	})
	return next
}

func read(ctx context.Context, db feed.Database) (version string, err error) {
	if versioned, ok := feed.As[sqlinfo.Versioned](db); ok {
		return versioned.CatalogVersion(ctx)
	}
	if !HasCatalog(db) || sqldialect.Of(db.Engine()).SchemaVersion == "" {
		return "", errors.ErrUnsupported
	}
	q := sqldialect.TextQuery(db.Engine(), row.Name{}, sqldialect.Of(db.Engine()).SchemaVersion)
	rows, err := sqldialect.Latest{DB: db}.Select(ctx, q)
	for _, r := range rows {
		version = r[0].Text()
	}
	return version, err
}
