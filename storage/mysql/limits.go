package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/mutation"
)

// This file has the server bound what a session of Tidewire can cost the application. The client
// cannot do that. MySQL does not notice a closed socket while a statement runs or waits for a lock,
// and a frozen process closes nothing.
//
// Work that can be repeated waits a second for a lock. It is then rolled back, and tries again in
// one of the few places of the lane [lanes.Patient], so that the other connections stay free.

const (
	// lockLimit is the shortest wait for a lock that MySQL can limit.
	lockLimit = time.Second
	// leastCascadeIdle lets a snapshot for cascades outlast a decoder that lags.
	leastCascadeIdle = 30 * time.Second
)

// limits are the times after which the server ends a wait for a lock, a statement, and a session
// that sends nothing. They are whole seconds. A statement has no limit if that one is zero.
type limits struct{ lock, statement, idle time.Duration }

// limitsOf returns the limits for the work of a context.
func limitsOf(ctx context.Context) limits {
	l := limits{lock: lockLimit, idle: lanes.IdleLimit(ctx)}
	if _, hasDeadline := ctx.Deadline(); hasDeadline {
		l.statement = lanes.TimeLimit(ctx)
	}
	if !lanes.WorkOf(ctx).IsRepeatable() { // The server gives up just before the client does.
		l.lock = max(lockLimit, lanes.TimeLimit(ctx)-lanes.IdleMargin)
	}
	return l
}

// limitSQL returns a statement, with its semicolon, that gives the session the limits for a
// context. It is empty if the session has them.
func (c *conn) limitSQL(ctx context.Context) string {
	l := limitsOf(ctx)
	if c.pool == c.d.cascades {
		l.lock = lockLimit
		l.idle = max(l.idle, leastCascadeIdle)
	}
	if l == c.limits {
		return ""
	}
	c.limits = l
	statement := fmt.Sprintf("max_execution_time = %d", l.statement.Milliseconds())
	idle := "wait_timeout"
	if c.d.maria {
		statement = fmt.Sprintf("max_statement_time = %.0f", l.statement.Seconds())
		idle = "idle_transaction_timeout"
	}
	lock := func(name string) string { // The operator's holds if it is shorter.
		return fmt.Sprintf("%s = CAST(least(%.0f, @@global.%[1]s) AS UNSIGNED)", name, l.lock.Seconds())
	}
	return fmt.Sprintf("SET SESSION %s, %s, %s, %s = %.0f; ",
		lock("lock_wait_timeout"), lock("innodb_lock_wait_timeout"), statement, idle, l.idle.Seconds())
}

// applyLimits is for work that cannot send [conn.limitSQL] with its first statement.
func (c *conn) applyLimits(ctx context.Context) (err error) {
	if sql := c.limitSQL(ctx); sql != "" {
		_, err = c.ExecContext(ctx, strings.TrimSuffix(sql, "; "))
	}
	return err
}

// isAboutToExpire reports whether MySQL may close an idle connection while its next statement is on
// the way. Only MariaDB can limit the idle time of transactions alone.
func (c *conn) isAboutToExpire() bool {
	return !c.d.maria && c.limits.idle > 0 && time.Since(c.released) > c.limits.idle-time.Second
}

// noteLock records that a statement has waited in vain. Callers may turn its error into any other.
func (c *conn) noteLock(err error) {
	c.metLock = c.metLock || number(err) == errLockTimeout
}

// noteOtherEngines looks for tables without transactions, such as MyISAM's. Any write may reach one
// through a trigger.
func (d *Database) noteOtherEngines(ctx context.Context) error {
	found, err := texts(ctx, d.pool, `SELECT 1 FROM information_schema.tables
		WHERE table_schema = database() AND table_type = 'BASE TABLE' AND engine <> 'InnoDB' LIMIT 1`)
	if len(found) > 0 {
		d.writesMayLast.Store(true)
	}
	return err
}

// rollBackAtLock finds a table that [Database.noteOtherEngines] has missed. If a part of the write
// remains, it returns a refusal, which neither [Database.borrow] nor a client repeats.
func (c *conn) rollBackAtLock(ctx context.Context) error {
	warnings, _ := texts(ctx, c, "ROLLBACK; SHOW WARNINGS") // This fails only with the connection.
	if !slices.ContainsFunc(warnings, func(w []string) bool { return w[1] == "1196" }) {
		return nil
	}
	c.metLock = false
	c.d.writesMayLast.Store(true)
	return mutation.Refuse("", "the write has met a lock, and was rolled back "+
		"except in a table without transactions")
}

// borrow calls f with a connection, as often as the [lanes.Work] of the context needs and allows.
// f may leave a transaction open only if it fails or panics.
func (d *Database) borrow(ctx context.Context, use lanes.Use, f func(*conn) error) error {
	work := lanes.WorkOf(ctx)
	for {
		if err := d.feed.awaitLoad(ctx); err != nil {
			return err
		}
		wasBlocked, err := d.attempt(ctx, use, work, f)
		if !wasBlocked || !work.IsRepeatable() {
			return err
		}
		setback := lanes.Setback{Cause: lanes.Blocked, Count: work.Setback.Count + 1}
		if work.Repeat == lanes.ByCaller {
			return &setback
		}
		work.Setback = setback
	}
}

// attempt waits for a place and a connection, and calls f once.
func (d *Database) attempt(
	ctx context.Context, use lanes.Use, work lanes.Work, f func(*conn) error,
) (wasBlocked bool, _ error) {
	if work.Setback.MayBeBlocked() { // Attempts take too long to try other lanes meanwhile.
		work.Repeat = lanes.NeverButLater
	}
	place, err := d.gate.Enter(ctx, use, work)
	if err != nil {
		return false, err
	}
	defer place.Leave()
	pool := d.reads
	if use == lanes.Write {
		pool = d.writes
	}
	began := time.Now()
	err = d.lend(ctx, pool, func(c *conn) error {
		c.metLock = false
		if use == lanes.Write {
			if err := c.applyLimits(ctx); err != nil {
				return err
			}
		}
		err := f(c)
		// MariaDB reports NOWAIT as a timeout too, and that must not be repeated.
		wasBlocked = err != nil && c.metLock && time.Since(began) > lockLimit/2
		return err
	})
	return wasBlocked, err
}

// newGate lets blocked work have a quarter of the connections.
func newGate(reads, writes int) *lanes.Gate {
	share := connbudget.Database{Reads: reads, Writes: writes, Together: reads + writes}
	return lanes.New(connbudget.Lanes{Database: share, Patient: max(1, share.Together/4)})
}
