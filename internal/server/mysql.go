package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/mysql"
)

// ErrMySQLUnreachable is [ErrUnreachable] with a code that names MySQL.
var ErrMySQLUnreachable error = mysqlUnreachable{}

type mysqlUnreachable struct{}

func (mysqlUnreachable) Error() string { return string(mysql.CodeUnreachable) }
func (mysqlUnreachable) Unwrap() error { return ErrUnreachable }

func openMySQL(ctx context.Context, url string, cfg config.Config, inspect bool, log *slog.Logger) (feed.Database, func(), error) {
	o := cfg.MySQL
	db, err := mysql.Open(ctx, mysql.Options{
		URL: url, Reads: o.ReadConnections, Writes: o.WriteConnections, MaxTransaction: o.TransactionBytes,
		Timestamps: o.Timestamps, Inspect: inspect, Logger: log,
	})
	switch {
	case errors.Is(err, mysql.ErrConfig):
		return nil, nil, config.Errorf("database: %v", err)
	case err != nil:
		return nil, nil, fmt.Errorf("%w: database: %w", ErrMySQLUnreachable, err)
	}
	if !inspect && cfg.WritesDatabase() {
		for _, f := range db.CheckWrites(ctx, nil) {
			if !f.Fatal {
				continue
			}
			db.Close()
			if f.Code == mysql.CodeUnreachable {
				return nil, nil, fmt.Errorf("%w: database: %s", ErrMySQLUnreachable, f.Cause)
			}
			return nil, nil, config.Errorf("database: %v", f)
		}
	}
	return db, db.Close, nil
}
