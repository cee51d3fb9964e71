package pglog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

const (
	// beat is how often a connection is asked for a sign of life, and for the queue of the server.
	beat = 5 * time.Second
	// poll is how often the logs are compared while notifications are left out.
	poll = 100 * time.Millisecond
)

// queueFull is how full the server's queue is when it leaves out notifications: see schema.sql.
var queueFull = 0.5

// follow listens, and connects again when the connection is lost.
func (c *connections) follow(ctx context.Context) error {
	wait := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 2 * time.Second, Jitter: true}
	for attempt := 1; ; attempt++ {
		heard, err := c.listen(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrConfig):
			return err
		case heard:
			attempt = 1
			c.dedicated.Store(false)
			c.pool.Reset() // its connections may lead to a demoted server
		}
		if attempt == 1 {
			c.log.Warn("cluster engine unavailable", "error", err)
		}
		if !backoff.Sleep(ctx, wait.Delay(attempt)) {
			return nil
		}
	}
}

// listener is the one connection on which the stores of a process take notifications. It also holds
// the lock of an outbox. One goroutine uses it.
type listener struct {
	*connections
	conn    *pgx.Conn
	schemas []*listening
}

// listening is what a listener knows about the schema of one store.
type listening struct {
	store *Store
	// channel has the notifications of the logs. Only who may read the tables knows its name, since
	// anybody who can connect to the database may listen, and notify.
	channel  string
	outbox   string // the channel that tidewire.publish notifies
	timeline string
	granted  *outboxClaim // the claim for which the listener holds the lock, or nil
}

// listen takes notifications until the connection is lost. It reports whether there was one.
func (c *connections) listen(ctx context.Context) (heard bool, err error) {
	conn, err := pgx.ConnectConfig(ctx, c.pool.ConnConfig())
	if err != nil {
		return false, err
	}
	l := &listener{connections: c, conn: conn}
	defer l.close()
	if err := c.prepare(ctx, conn); err != nil {
		return false, err
	}
	for _, s := range c.members() {
		if err := l.subscribe(ctx, s); err != nil {
			return false, err
		}
	}
	if err := l.compare(ctx); err != nil {
		return false, err
	}
	c.up.Store(true)
	defer c.up.Store(false)
	for _, s := range l.schemas {
		s.store.log.Info("cluster engine connected", "schema", s.store.opts.Schema)
	}
	return true, l.run(ctx)
}

func (l *listener) close() {
	for _, s := range l.schemas {
		if s.granted != nil {
			s.granted.end(errLockLost)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = l.conn.Close(ctx)
}

func (l *listener) subscribe(ctx context.Context, store *Store) error {
	s := &listening{store: store, outbox: store.sql("tidewire_outbox")}
	err := l.conn.QueryRow(ctx, store.sql("SELECT channel, tidewire.timeline() FROM tidewire.ear")).Scan(&s.channel, &s.timeline)
	if err != nil {
		return err
	}
	l.schemas = append(l.schemas, s)
	_, err = l.conn.Exec(ctx, "LISTEN "+pgx.Identifier{s.channel}.Sanitize()+"; LISTEN "+s.outbox)
	return err
}

func (l *listener) compare(ctx context.Context) error {
	for _, s := range l.schemas {
		if err := s.store.compare(ctx); err != nil {
			return err
		}
	}
	return nil
}

// run alternates between checking the server and taking notifications.
func (l *listener) run(ctx context.Context) error {
	wasFull := false
	for {
		used, err := l.check(ctx)
		if err != nil {
			return err
		}
		full := used >= queueFull
		if full || wasFull { // the last ones may have been left out just before there was room
			if err := l.compare(ctx); err != nil {
				return err
			}
		}
		wasFull = full
		pause := beat
		if full {
			pause = poll
		}
		if err := l.receive(ctx, pause); err != nil {
			return err
		}
	}
}

// receive takes notifications until the next check is due: after the pause, when a claim on an
// outbox has changed, or soon after a message for an outbox that this process waits to serve.
func (l *listener) receive(ctx context.Context, pause time.Duration) error {
	began := time.Now()
	period, end := context.WithCancel(ctx)
	due := time.AfterFunc(pause, end)
	defer due.Stop()
	var waking sync.WaitGroup
	defer waking.Wait()
	defer end()
	waking.Go(func() {
		select {
		case <-l.claimsChanged:
			end()
		case <-period.Done():
		}
	})
	for period.Err() == nil {
		n, err := l.conn.WaitForNotification(period)
		if n == nil {
			if period.Err() == nil || l.conn.IsClosed() {
				return err
			}
			break
		}
		if wantsLock := l.dispatch(n); wantsLock {
			due.Reset(min(pause, outboxTurn) - time.Since(began))
		}
	}
	return ctx.Err()
}

// dispatch hands a notification to its store. It reports whether the notification is about an
// outbox whose lock this process waits for, since its holder may have gone.
func (l *listener) dispatch(n *pgconn.Notification) (wantsLock bool) {
	for _, s := range l.schemas {
		switch {
		case n.Channel == s.channel:
			s.store.heard(n.Payload)
		case n.Channel == s.outbox && s.granted != nil:
			signal(s.granted.published)
		case n.Channel == s.outbox:
			return s.store.claim.Load() != nil
		}
	}
	return false
}

// check returns how full the server's queue of notifications is, and gives up or tries to take the
// locks of outboxes. It fails if the server has become read-only, or if a schema was recreated or
// restored. It is one transaction, because every idle node runs it.
func (l *listener) check(ctx context.Context) (used float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, min(l.timeout, beat))
	defer cancel()
	var b pgx.Batch
	b.Queue("SELECT current_setting('transaction_read_only')::bool, pg_notification_queue_usage()").QueryRow(func(r pgx.Row) error {
		var readOnly bool
		if err := r.Scan(&readOnly, &used); err != nil || !readOnly {
			return err
		}
		return pgconn.ErrReadOnlyConnection
	})
	for _, s := range l.schemas {
		const sameSchema = "SELECT FROM tidewire.ear WHERE channel = $1 AND tidewire.timeline() = $2"
		b.Queue(s.store.sql(sameSchema), s.channel, s.timeline).Exec(func(tag pgconn.CommandTag) error {
			if tag.RowsAffected() == 0 {
				return fmt.Errorf("the schema %s was recreated or restored", s.store.opts.Schema)
			}
			return nil
		})
		s.queueLocking(&b)
	}
	err = l.conn.SendBatch(ctx, &b).Close()
	return used, err
}

// signal wakes the goroutine that waits on a channel with room for one element.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
