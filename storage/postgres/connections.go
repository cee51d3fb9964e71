package postgres

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/dial"
	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/storage/postgres/internal/connpool"
)

// connections is the one pool of a database, which reads, writes and the feed's own statements
// share. Reads and writes have limits that leave a connection to the feed: see package connbudget.
type connections struct {
	*connpool.Pool
	gate *lanes.Gate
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
	staysOpen := config.ConnConfig.OnPgError
	config.ConnConfig.OnPgError = func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
		noteInterruption(conn, err)
		return staysOpen(conn, err)
	}
	pool, err := connpool.New(ctx, config, share.Pool())
	if err != nil {
		return connections{}, err
	}
	return connections{Pool: pool, gate: lanes.New(share.Lanes(d.opts.Reads > 0 || d.opts.Writes > 0))}, nil
}

// UsePasswords takes the passwords for new connections from two URLs, as in [Options]. It ignores
// their other parts, and leaves open connections alone.
func (d *Database) UsePasswords(url, replicationURL string) error {
	ordinary, err := pgconn.ParseConfig(dburl.Postgres(url))
	if err != nil {
		return fmt.Errorf("%w: URL: %w", ErrConfig, err)
	}
	given, err := pgconn.ParseConfig(dburl.Postgres(cmp.Or(replicationURL, url)))
	if err != nil {
		return fmt.Errorf("%w: replication URL: %w", ErrConfig, err)
	}
	replication := d.replication.Load().Copy()
	replication.Password = given.Password
	d.replication.Store(replication)
	d.pool.SetPassword(ordinary.Password)
	return nil
}

// heldConn is a connection for one attempt at a read or a write.
type heldConn struct {
	*connpool.Conn
	place   *lanes.Place // nil in a pool of the application
	attempt *attempt     // nil without limits
	process uint32       // zero if a pooler hides it
}

// take waits for a place and a connection.
func (d *Database) take(ctx context.Context, use lanes.Use, work lanes.Work) (*heldConn, error) {
	op, phase := activity.From(ctx), activity.Connection
	if work.Setback.Cause == lanes.Blocked {
		phase = activity.Lock
	}
	if work.Setback.MayBeBlocked() {
		op.MetLock()
	}
	defer op.Enter(phase)()
	place, err := d.pool.gate.Enter(ctx, use, work)
	if err != nil {
		return nil, err
	}
	var conn *connpool.Conn
	if work.Second {
		conn, err = d.pool.AcquireNow(ctx)
	} else {
		conn, err = d.pool.Acquire(ctx)
	}
	if err != nil {
		place.Leave()
		return nil, err
	}
	held := &heldConn{Conn: conn, place: &place}
	if !d.pooled {
		held.process = conn.PgConn().PID()
	}
	held.attempt, err = d.planAttempt(ctx, conn.PgConn(), use, place.Lane, work.Setback)
	if err != nil {
		held.Release()
		return nil, err
	}
	conn.PgConn().CustomData()[attemptKey] = held.attempt
	return held, nil
}

// use calls f and releases the connection.
func (c *heldConn) use(ctx context.Context, f func(*pgx.Conn) error) error {
	defer c.Release()
	op := activity.From(ctx)
	defer op.Enter(activity.Database)()
	op.UseProcess(c.process)
	defer op.UseProcess(0)
	return f(c.Conn.Conn)
}

// Release returns the connection and its place.
func (c *heldConn) Release() {
	delete(c.PgConn().CustomData(), attemptKey)
	c.Conn.Release()
	if c.place != nil {
		c.place.Leave()
	}
}

// forShortRead takes a connection, without limits, for a read that bounds its own time.
func (d *Database) forShortRead(ctx context.Context) (*heldConn, error) {
	return d.take(ctx, lanes.Read, lanes.Work{Access: lanes.WorkOf(ctx).Access})
}

// acquire takes a connection, without limits, for a write.
func (w writes) acquire(ctx context.Context) (*heldConn, error) {
	if w.d != nil {
		return w.d.take(ctx, lanes.Write, lanes.Work{})
	}
	defer activity.From(ctx).Enter(activity.Connection)()
	conn, err := connpool.Borrow(ctx, w.pool)
	if err != nil {
		return nil, err
	}
	return &heldConn{Conn: conn, process: conn.PgConn().PID()}, nil
}

// withConnection is [Database.withConnection] for a write. A pool of the application has no lanes.
func (w writes) withConnection(ctx context.Context, f func(*pgx.Conn) error) error {
	if w.d != nil {
		return w.d.withConnection(ctx, lanes.Write, func(err error) error { return away(ctx, err) }, f)
	}
	conn, err := w.acquire(ctx)
	if err != nil {
		return away(ctx, err)
	}
	return conn.use(ctx, f)
}
