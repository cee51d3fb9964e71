package pglog

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/internal/base/dial"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/storage/postgres/internal/connpool"
)

// connections are the pool and the listener of a store, and of the stores beside it. They may be
// used concurrently.
type connections struct {
	// Set by newConnections, then read-only.
	url           string
	pool          *connpool.Pool
	size          int // of the pool
	timeout       time.Duration
	log           *slog.Logger
	end           context.CancelFunc // ends all connections
	claimsChanged chan struct{}      // has an element when the listener has a lock to take or give up

	up        atomic.Bool // the server can be heard
	dedicated atomic.Bool // connections are known to have their own server session
	verifying sync.Mutex  // held while dedicated is found out, which takes a second connection

	mu     sync.Mutex // guards below
	stores []*Store
	used   bool // a connection has been prepared for the stores, so none can be added
}

func newConnections(o Options) (*connections, error) {
	config, err := pgxpool.ParseConfig(dburl.Postgres(o.URL))
	if err != nil {
		return nil, fmt.Errorf("%w: URL: %w", ErrConfig, err)
	}
	c := &connections{url: o.URL, timeout: o.Timeout, log: o.Logger, claimsChanged: make(chan struct{}, 1)}
	c.size = o.Reads + 2 // one appends, one keeps house
	if o.Connections > 0 {
		c.size = o.Connections - 1 // the listener has one
	}
	life, end := context.WithCancel(context.Background())
	c.end = end
	configure(config.ConnConfig)
	config.ConnConfig.ConnectTimeout = min(o.Timeout, 5*time.Second)
	config.ConnConfig.DialFunc = dial.Until(life, config.ConnConfig.DialFunc)
	config.AfterConnect = c.prepare // whoever comes first creates the schema
	c.pool, err = connpool.New(context.Background(), config, c.size)
	if err != nil {
		end()
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return c, nil
}

// UsePassword takes the password for new connections from a URL, also for the stores beside this
// one. It ignores the other parts of the URL, and leaves open connections alone.
func (s *Store) UsePassword(url string) error {
	config, err := pgx.ParseConfig(dburl.Postgres(url))
	if err != nil {
		return fmt.Errorf("%w: URL: %w", ErrConfig, err)
	}
	s.conns.pool.SetPassword(config.Password)
	return nil
}

// add lets a store use the connections.
func (c *connections) add(s *Store) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.used {
		return fmt.Errorf("%w: the store in Beside has been used already: create both stores first", ErrConfig)
	}
	if s.opts.URL != c.url {
		return fmt.Errorf("%w: the store in Beside has another URL", ErrConfig)
	}
	c.stores = append(c.stores, s)
	return nil
}

// members returns the stores, to which none can be added afterwards.
func (c *connections) members() []*Store {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used = true
	return c.stores
}

// prepare makes a new connection ready for use.
func (c *connections) prepare(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, max(c.timeout, 10*time.Second))
	defer cancel()
	if err := c.verify(ctx, conn); err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, sessionSQL); err != nil {
		return err
	}
	for _, s := range c.members() {
		if err := s.install(ctx, conn); err != nil {
			return err
		}
	}
	return nil
}

// verify rejects a pooler in transaction mode, once after each loss of the server.
func (c *connections) verify(ctx context.Context, conn *pgx.Conn) error {
	c.verifying.Lock()
	defer c.verifying.Unlock()
	if c.dedicated.Load() {
		return nil
	}
	if err := requireSession(ctx, conn); err != nil {
		return err
	}
	c.dedicated.Store(true)
	return nil
}

// scanRow runs a statement that returns one row.
func (s *Store) scanRow(ctx context.Context, sql string, args []any, to ...any) error {
	return s.conns.pool.Do(ctx, func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, s.sql(sql), args...).Scan(to...)
	})
}

// eachRow runs a statement, and calls f after it has scanned each row into to.
func (s *Store) eachRow(ctx context.Context, sql string, args, to []any, f func() error, limits ...connpool.Limit) error {
	return s.conns.pool.Do(ctx, func(conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, s.sql(sql), args...)
		if err == nil {
			_, err = pgx.ForEachRow(rows, to, f)
		}
		return err
	}, limits...)
}

// writing completes a SELECT that writes and has no WHERE. Unless the store is durable, its commit
// then waits neither for the disk nor for a standby. A durable store may share the session.
func (s *Store) writing(sql string) string {
	if s.opts.Durable {
		return sql
	}
	return sql + " WHERE (SELECT set_config('synchronous_commit', 'off', true)) = 'off'"
}
