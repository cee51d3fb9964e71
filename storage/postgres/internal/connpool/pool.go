// Package connpool keeps a bounded number of connections to PostgreSQL, and closes those that it
// does not need.
//
// # Sharing
//
// Several kinds of work share a [Pool]. A kind that must not take all connections passes a [Limit]
// to Acquire. Callers wait in the order of their arrival, for as long as their context lasts.
//
// # Idle connections
//
// A connection that has not been used for 15 to 35 seconds is closed. That alone would keep two
// connections open for two heartbeats that fire together. So a pool that is hardly used rests: it
// keeps one connection, on which callers take turns, until they have waited 25 ms in total.
package connpool

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

const (
	// Each health check of pgxpool reverses the order of the idle connections, so that another one
	// is used next. The idle time is shorter than the period, or both would stay open.
	idleTime    = 15 * time.Second
	checkPeriod = 20 * time.Second

	// trustedTime is how long after its last use a connection is taken without any check.
	trustedTime = time.Second
)

// Limit bounds how many connections one kind of work holds.
type Limit chan struct{}

// NewLimit returns a limit of n connections.
func NewLimit(n int) Limit { return make(Limit, n) }

// Pool is a pool of connections. It may be used concurrently.
type Pool struct {
	pool     *pgxpool.Pool
	pace     *pace
	password atomic.Value // a string
}

// New returns a pool of at most size connections. It opens none yet. Close must be called.
func New(ctx context.Context, config *pgxpool.Config, size int) (*Pool, error) {
	config.MaxConns = int32(size)
	// A URL that the application shares may ask for a minimum, which would never be closed.
	config.MinConns = 0
	config.MinIdleConns = 0
	config.MaxConnIdleTime = idleTime
	config.HealthCheckPeriod = checkPeriod
	config.ShouldPing = shouldPing
	p := &Pool{}
	p.SetPassword(config.ConnConfig.Password)
	prepare := config.BeforeConnect
	config.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		c.Password = p.password.Load().(string)
		if prepare == nil {
			return nil
		}
		return prepare(ctx, c)
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	p.pool = pool
	p.pace = newPace(p.closeSpares)
	return p, nil
}

// SetPassword replaces the password of new connections.
func (p *Pool) SetPassword(password string) { p.password.Store(password) }

// ConnConfig returns a copy of the settings, for a connection outside the pool.
func (p *Pool) ConnConfig() *pgx.ConnConfig {
	config := p.pool.Config().ConnConfig
	config.Password = p.password.Load().(string)
	return config
}

// shouldPing avoids the ping before each heartbeat, which the server would count as a transaction.
// A server that has ended the session has also closed the socket, and a short read finds that out.
func shouldPing(ctx context.Context, p pgxpool.ShouldPingParams) bool {
	if p.IdleDuration <= trustedTime {
		return false
	}
	if p.IdleDuration > idleTime {
		return true
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Millisecond)
	defer cancel()
	_, err := p.Conn.PgConn().ReceiveMessage(ctx)
	return !pgconn.Timeout(err)
}

// closeSpares closes all idle connections but the one that was used last.
func (p *Pool) closeSpares() {
	if p.pool.Stat().TotalConns() <= 1 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	idle := p.pool.AcquireAllIdle(ctx)
	for i, conn := range idle {
		if i > 0 {
			_ = conn.Conn().Close(ctx)
		}
		conn.Release()
	}
}

// Conn is a connection that a caller holds. It is used by one goroutine.
type Conn struct {
	*pgx.Conn
	pooled *pgxpool.Conn
	limits []Limit // in which the connection has a place
	use    use
}

// Acquire waits for a place in each limit, and then for a connection. All callers must name their
// limits in the same order.
func (p *Pool) Acquire(ctx context.Context, limits ...Limit) (*Conn, error) {
	c := &Conn{}
	for i, limit := range limits {
		select {
		case limit <- struct{}{}:
			c.limits = limits[:i+1]
		case <-ctx.Done():
			c.Release()
			return nil, ctx.Err()
		}
	}
	var err error
	c.use, err = p.pace.begin(ctx)
	if err == nil {
		c.pooled, err = acquire(ctx, p.pool)
	}
	if err != nil {
		c.Release()
		return nil, err
	}
	c.Conn = c.pooled.Conn()
	return c, nil
}

// AcquireNow takes an idle connection or opens one. It fails where Acquire would wait for another
// caller's.
func (p *Pool) AcquireNow(ctx context.Context) (*Conn, error) {
	if stat := p.pool.Stat(); stat.IdleConns() == 0 && stat.TotalConns() >= stat.MaxConns() {
		return nil, errors.New("all connections are in use")
	}
	return lend(p.pool.Acquire(ctx))
}

// Borrow takes a connection from a pool of the application.
func Borrow(ctx context.Context, pool *pgxpool.Pool) (*Conn, error) {
	return lend(acquire(ctx, pool))
}

func lend(conn *pgxpool.Conn, err error) (*Conn, error) {
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: conn.Conn(), pooled: conn}, nil
}

// acquire takes a connection from a pool. At the server's or the role's connection limit, it waits
// for one of those that the pool already has.
func acquire(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Conn, error) {
	const tooManyConnections = "53300"
	wait := backoff.Backoff{Initial: 10 * time.Millisecond, Max: 500 * time.Millisecond}
	for attempt := 1; ; attempt++ {
		conn, err := pool.Acquire(ctx)
		refusal, refused := errors.AsType[*pgconn.PgError](err)
		if !refused || refusal.Code != tooManyConnections || pool.Stat().TotalConns() == 0 {
			return conn, err
		}
		if !backoff.Sleep(ctx, wait.Delay(attempt)) {
			return nil, errors.Join(ctx.Err(), err)
		}
	}
}

// Release returns the connection. The pool closes it if it is still in a transaction.
func (c *Conn) Release() {
	if c.pooled != nil {
		c.pooled.Release()
	}
	c.use.end()
	for _, limit := range c.limits {
		<-limit
	}
	*c = Conn{}
}

// Do calls f with a connection.
func (p *Pool) Do(ctx context.Context, f func(*pgx.Conn) error, limits ...Limit) error {
	conn, err := p.Acquire(ctx, limits...)
	if err != nil {
		return err
	}
	defer conn.Release()
	return f(conn.Conn)
}

// Reset closes all connections, those in use when they are released. The pool opens new ones.
func (p *Pool) Reset() { p.pool.Reset() }

// Close closes the pool. It waits until all connections have been released.
func (p *Pool) Close() {
	p.pace.stop()
	p.pool.Close()
}
