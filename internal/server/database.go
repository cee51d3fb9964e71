package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/mysql"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// OpenDatabase opens the database of a configuration. It returns nil if there is none.
func OpenDatabase(ctx context.Context, cfg config.Config, log *slog.Logger) (db feed.Database, closeDB func(), err error) {
	return openDatabase(ctx, cfg, false, log)
}

// InspectDatabase is [OpenDatabase] for commands that must not change the database.
func InspectDatabase(ctx context.Context, cfg config.Config, log *slog.Logger) (db feed.Database, closeDB func(), err error) {
	return openDatabase(ctx, cfg, true, log)
}

// adapters has all that the server knows of each kind of database.
var adapters = map[row.Engine]struct {
	open func(ctx context.Context, location string, cfg config.Config, inspect bool, log *slog.Logger) (feed.Database, func(), error)
	// away reports whether an error means an outage, and not a wrong declaration.
	away func(error) bool
	// unreachable marks such an error. It matches [ErrUnreachable].
	unreachable error
}{
	row.PostgreSQL: {openPostgres, Away, ErrUnreachable},
	row.MySQL:      {openMySQL, Away, ErrMySQLUnreachable},
	row.SQLite:     {openSQLite, func(error) bool { return false }, nil},
}

func openDatabase(ctx context.Context, cfg config.Config, inspect bool, log *slog.Logger) (db feed.Database, closeDB func(), err error) {
	if cfg.Database == "" {
		return nil, func() {}, nil
	}
	engine, location, known := dburl.Parse(string(cfg.Database))
	if !known {
		return nil, nil, config.Errorf("database: want postgres://…, mysql://… or sqlite:FILE")
	}
	return adapters[engine].open(ctx, location, cfg, inspect, log)
}

// MarkOutage wraps an error of a database in [ErrUnreachable] if it means an outage.
func MarkOutage(db feed.Database, err error) error {
	if err != nil && adapters[db.Engine()].away(err) {
		return fmt.Errorf("%w: %w", adapters[db.Engine()].unreachable, err)
	}
	return err
}

func openSQLite(_ context.Context, path string, _ config.Config, inspect bool, log *slog.Logger) (feed.Database, func(), error) {
	if _, err := os.Stat(path); err != nil { // opening would create it
		return nil, nil, config.Errorf("database: %v: create the file with your application", err)
	}
	db, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{Inspect: inspect, Logger: log})
	if err != nil {
		return nil, nil, config.Errorf("database: %v", err)
	}
	return db, func() { _ = db.Close() }, nil
}

func openPostgres(ctx context.Context, url string, cfg config.Config, inspect bool, log *slog.Logger) (feed.Database, func(), error) {
	o := cfg.Postgres
	pg, err := postgres.Open(ctx, postgres.Options{
		URL: url, ReplicationURL: string(o.ReplicationURL), Slot: o.Slot, Publication: o.Publication,
		Connections: cfg.Connections().Database, Reads: o.ReadConnections, Writes: o.WriteConnections,
		MaxTransaction: o.TransactionBytes, Inspect: inspect, Logger: log,
		TimestampsUTC: strings.EqualFold(o.Timestamps, "utc"), TimestampsLocal: strings.EqualFold(o.Timestamps, "local"),
	})
	if err == nil && !inspect && cfg.WritesDatabase() {
		for _, f := range pg.CheckWrites(ctx, nil) {
			if f.Fatal {
				pg.Close()
				return nil, nil, config.Errorf("database: %v", f)
			}
		}
	}
	switch {
	case err == nil:
		return pg, pg.Close, nil
	case Away(err):
		return nil, nil, fmt.Errorf("%w: database: %w", ErrUnreachable, err)
	}
	return nil, nil, config.Errorf("database: %v", err)
}

// ErrUnreachable means that the database does not answer. As far as one can tell, the configuration
// is right.
var ErrUnreachable = errors.New(string(postgres.CodeUnreachable))

// Away reports whether an error means that the server does not answer yet. It is false if the
// server refuses a password, a database or a setting.
func Away(err error) bool {
	for _, other := range []error{postgres.ErrConfig, mysql.ErrConfig, pglog.ErrConfig, redis.ErrConfig, nats.ErrConfig, errUnfit} {
		if errors.Is(err, other) {
			return false
		}
	}
	if _, fatal := errors.AsType[*postgres.Error](err); fatal || query.IsMistake(err) {
		return false
	}
	var refused interface{ SQLState() string }
	if !errors.As(err, &refused) {
		return true
	}
	switch class := refused.SQLState(); {
	case strings.HasPrefix(class, "08"), strings.HasPrefix(class, "53"), strings.HasPrefix(class, "57"), strings.HasPrefix(class, "58"): // connection, resources, starting or stopping, its system
		return true
	}
	return false
}

// AwaitDatabase is [OpenDatabase] for `tidewire serve`. The database may start later than the
// server, so it waits for it until ctx ends.
func AwaitDatabase(ctx context.Context, cfg config.Config, log *slog.Logger) (feed.Database, func(), error) {
	delay := backoff.Backoff{Max: 10 * time.Second}
	for attempt := 1; ; attempt++ {
		db, closeDB, err := OpenDatabase(ctx, cfg, log)
		if !errors.Is(err, ErrUnreachable) {
			return db, closeDB, err
		}
		wait := delay.Delay(attempt)
		if ctx.Err() == nil {
			log.Warn("database unreachable; retrying", "attempt", attempt, "in", wait, "error", err)
		}
		if !backoff.Sleep(ctx, wait) {
			return nil, nil, ctx.Err()
		}
	}
}
