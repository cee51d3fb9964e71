package mysql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/lanes"
)

// rollbackTimeout bounds the wait for a ROLLBACK. After it, the connection is closed instead.
const rollbackTimeout = 5 * time.Second

// conn is a connection with its prepared statements. One goroutine uses it at a time.
type conn struct {
	*sql.Conn
	d        *Database
	prepared map[string]*prepared
	uses     uint64        // counts the uses of prepared statements
	limit    time.Duration // what [server.limitSQL] has set
}

// connPool lends a bounded number of connections, and opens them as they are needed. Unlike
// [sql.DB], it keeps each one's prepared statements, and the settings for one purpose.
type connPool struct {
	setup  string        // runs on each new connection
	places chan struct{} // has an element for each connection that is lent

	mu       sync.Mutex // guards below
	idle     []*conn
	isClosed bool
}

func newConnPool(size int, setup string) *connPool {
	return &connPool{setup: setup, places: make(chan struct{}, size)}
}

// borrow calls f with a connection. f may leave a transaction open only if it fails or panics.
func (d *Database) borrow(ctx context.Context, p *connPool, f func(*conn) error) error {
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
	return err
}

// acquire waits for a connection, which the caller must release.
func (d *Database) acquire(ctx context.Context, p *connPool) (*conn, error) {
	if err := p.takePlace(ctx); err != nil {
		return nil, err
	}
	for c := p.takeIdle(); c != nil; c = p.takeIdle() {
		if c.isAlive() {
			return c, nil
		}
		_ = c.Close()
	}
	c, err := d.connect(ctx, p.setup)
	if err != nil {
		<-p.places
	}
	return c, err
}

func (d *Database) connect(ctx context.Context, setup string) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	opened, err := d.sessions.Conn(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := opened.ExecContext(ctx, setup); err != nil {
		_ = opened.Close()
		return nil, err
	}
	return &conn{Conn: opened, d: d, prepared: map[string]*prepared{}}, nil
}

// isAlive finds out, without a round trip, whether the server has closed an idle connection.
func (c *conn) isAlive() bool {
	err := c.Raw(func(raw any) error {
		return raw.(sqldriver.SessionResetter).ResetSession(context.Background())
	})
	return err == nil
}

func (p *connPool) takePlace(ctx context.Context) error {
	select {
	case p.places <- struct{}{}:
		return nil
	default:
	}
	if lanes.WorkOf(ctx).Second {
		return lanes.ErrBusy
	}
	select {
	case p.places <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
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
	p.mu.Lock()
	isClosed := p.isClosed
	if !isClosed {
		p.idle = append(p.idle, c)
	}
	p.mu.Unlock()
	if isClosed {
		_ = c.Close()
	}
	<-p.places
}

// rollBackAndRelease takes back a connection in any state.
func (p *connPool) rollBackAndRelease(c *conn) {
	ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
	defer cancel()
	if _, err := c.ExecContext(ctx, "ROLLBACK"); err != nil {
		_ = c.Close()
		<-p.places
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
