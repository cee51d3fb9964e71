package mysql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"sync"
	"time"
)

// rollbackTimeout bounds the wait for a ROLLBACK. After it, the connection is closed instead.
const rollbackTimeout = 5 * time.Second

// conn is a connection with its prepared statements. One goroutine uses it at a time.
type conn struct {
	*sql.Conn
	d        *Database
	pool     *connPool
	prepared map[string]*prepared
	uses     uint64    // counts the uses of prepared statements
	limits   limits    // what [conn.limitSQL] has set
	metLock  bool      // see [conn.noteLock]
	released time.Time // when it last became idle
}

// connPool keeps connections, and opens them as they are needed. Unlike [sql.DB], it keeps each
// one's prepared statements, and the settings for one purpose. Its users bound how many they take.
type connPool struct {
	setup string // runs on each new connection

	mu       sync.Mutex // guards below
	idle     []*conn
	isClosed bool
}

// lend calls f with a connection. f may leave a transaction open only if it fails or panics.
func (d *Database) lend(ctx context.Context, p *connPool, f func(*conn) error) error {
	c, err := d.acquire(ctx, p)
	if err != nil {
		return err
	}
	succeeded := false
	defer func() {
		if succeeded {
			p.release(c)
		} else {
			p.rollBackAndRelease(c)
		}
	}()
	err = f(c)
	succeeded = err == nil
	if ctx.Err() != nil {
		c.limits.lock = 0 // The statement that sets them may not have been sent.
	}
	return err
}

// acquire returns a connection, which the caller must release.
func (d *Database) acquire(ctx context.Context, p *connPool) (*conn, error) {
	for c := p.takeIdle(); c != nil; c = p.takeIdle() {
		if !c.isAboutToExpire() && c.isAlive() {
			return c, nil
		}
		_ = c.Close()
	}
	return d.connect(ctx, p)
}

func (d *Database) connect(ctx context.Context, p *connPool) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	opened, err := d.sessions.Conn(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := opened.ExecContext(ctx, p.setup); err != nil {
		_ = opened.Close()
		return nil, err
	}
	return &conn{Conn: opened, d: d, pool: p, prepared: map[string]*prepared{}}, nil
}

// isAlive finds out, without a round trip, whether the server has closed an idle connection.
func (c *conn) isAlive() bool {
	err := c.Raw(func(raw any) error {
		return raw.(sqldriver.SessionResetter).ResetSession(context.Background())
	})
	return err == nil
}

// takeIdle returns the connection that was used last, or nil.
func (p *connPool) takeIdle() *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	c := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return c
}

// release takes back a connection that has no open transaction.
func (p *connPool) release(c *conn) {
	c.released = time.Now()
	p.mu.Lock()
	isClosed := p.isClosed
	if !isClosed {
		p.idle = append(p.idle, c)
	}
	p.mu.Unlock()
	if isClosed {
		_ = c.Close()
	}
}

// rollBackAndRelease takes back a connection in any state.
func (p *connPool) rollBackAndRelease(c *conn) {
	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	if _, err := c.ExecContext(ctx, "ROLLBACK"); err != nil {
		_ = c.Close()
		return
	}
	p.release(c)
}

// close closes the idle connections, and each other one when it is released.
func (p *connPool) close() {
	p.mu.Lock()
	p.isClosed = true
	p.mu.Unlock()
	p.closeIdle()
}

func (p *connPool) closeIdle() {
	for c := p.takeIdle(); c != nil; c = p.takeIdle() {
		_ = c.Close()
	}
}
