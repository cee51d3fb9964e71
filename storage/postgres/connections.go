package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/dial"
	"github.com/tidewire/tidewire/storage/postgres/internal/connpool"
)

// connections is the one pool of a database, which reads, writes and the feed's own statements
// share. Reads and writes have limits that leave a connection to the feed: see package connbudget.
type connections struct {
	*connpool.Pool
	reads, writes []connpool.Limit
}

func (d *Database) openConnections(ctx context.Context, share connbudget.Database) (connections, error) {
	config, err := pgxpool.ParseConfig(d.opts.URL)
	if err != nil {
		return connections{}, fmt.Errorf("%w: URL: %w", ErrConfig, err)
	}
	d.configure(&config.ConnConfig.Config)
	config.ConnConfig.DialFunc = dial.Until(d.life, config.ConnConfig.DialFunc)
	config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		if d.pooled { // named prepared statements do not survive transaction pooling
			c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
		}
		return nil
	}
	pool, err := connpool.New(ctx, config, share.Pool())
	if err != nil {
		return connections{}, err
	}
	together := connpool.NewLimit(share.Together)
	return connections{
		Pool:   pool,
		reads:  []connpool.Limit{connpool.NewLimit(share.Reads), together},
		writes: []connpool.Limit{connpool.NewLimit(share.Writes), together},
	}, nil
}

// forRead takes a connection for a statement that reads the application's tables, and so may be
// slow or wait for a lock.
func (c connections) forRead(ctx context.Context) (*connpool.Conn, error) {
	return c.Acquire(ctx, c.reads...)
}

// acquire takes a connection for a write.
func (w writes) acquire(ctx context.Context) (*connpool.Conn, error) {
	if w.d == nil {
		return connpool.Borrow(ctx, w.pool)
	}
	return w.d.pool.Acquire(ctx, w.d.pool.writes...)
}
