package postgres

import (
	"context"
	"errors"
	"math/bits"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/db/lanes"
)

// This file gives an attempt the limits of its lane, and repeats it when it reaches one. The server
// enforces the limits, so they work through any pooler, and cost neither a round trip nor the
// connection.

const (
	// lockLimit and briefLimit are the lock_timeout and the statement_timeout of the lanes that
	// have one. While other work is blocked, the limit for locks is halved up to maxHalvings times,
	// so that a crowd at one lock passes quickly.
	lockLimit   = 50 * time.Millisecond
	briefLimit  = 250 * time.Millisecond
	maxHalvings = 3

	// conditionsLast is how long the server's [conditions] are taken to hold.
	conditionsLast = 5 * time.Second

	queryCanceled = "57014"
	attemptKey    = "tidewire.attempt"
)

// conditions are the facts of a server that decide how an attempt is limited.
type conditions struct {
	read time.Time
	// lockTimeout and statementTimeout are the operator's. Zero means none.
	lockTimeout, statementTimeout time.Duration
	// A function with EXCEPTION WHEN OTHERS would take a lock timeout for its own failure, and go
	// on without its effect. It cannot catch a statement timeout, which then stands for both
	// limits.
	writesCatch, readsCatch bool
}

const conditionsSQL = `SELECT (extract(epoch FROM current_setting('lock_timeout')::interval) * 1000)::int8,
	(extract(epoch FROM current_setting('statement_timeout')::interval) * 1000)::int8,
	count(*) > 0, bool_or(prorettype NOT IN ('trigger'::regtype, 'void'::regtype))
	FROM pg_catalog.pg_proc p WHERE oid >= 16384 AND prorettype <> 'event_trigger'::regtype
	AND prosrc ~* '(when|or)\s+(others|lock_not_available|object_not_in_prerequisite_state|sqlstate\s+.55)'
	AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = p.tableoid AND objid = p.oid AND deptype = 'e')`

func (d *Database) conditionsOn(ctx context.Context, conn *pgconn.PgConn) (conditions, error) {
	if c := d.conditions.Load(); c != nil && time.Since(c.read) < conditionsLast {
		return *c, nil
	}
	rows, err := script(ctx, conn, d.ownScript(conditionsSQL))
	if err != nil {
		return conditions{}, err
	}
	duration := func(milliseconds string) time.Duration {
		n, _ := strconv.ParseInt(milliseconds, 10, 64) // The statement casts it to an integer.
		return time.Duration(n) * time.Millisecond
	}
	r := rows[0]
	c := conditions{time.Now(), duration(r[0]), duration(r[1]), r[2] == "t", r[3] == "t"}
	d.conditions.Store(&c)
	return c, nil
}

// attempt is one use of a connection with limits.
type attempt struct {
	conditions
	began           time.Time
	lock, statement time.Duration // zero means no limit
	// interruption is the SQLSTATE of a timeout. It is taken from the connection, because callers
	// may turn a failed statement into any other error.
	interruption string
}

// attemptOn returns nil if the work on a connection has no limits.
func attemptOn(conn *pgconn.PgConn) *attempt {
	a, _ := conn.CustomData()[attemptKey].(*attempt)
	return a
}

// noteInterruption sees each error of the server. That of NOWAIT comes from another routine.
func noteInterruption(conn *pgconn.PgConn, err *pgconn.PgError) {
	timedOut := err.Routine == "ProcessInterrupts" && (err.Code == lockNotAvailable || err.Code == queryCanceled)
	if a := attemptOn(conn); a != nil && timedOut {
		a.interruption = err.Code
	}
}

// calls returns the calls that apply the limits, where the operator has set no shorter ones.
func (a *attempt) calls() (calls []string) {
	if a == nil {
		return nil
	}
	if a.lock > 0 {
		calls = append(calls, limitCall("lock_timeout", a.lock))
	}
	if a.statement > 0 {
		calls = append(calls, limitCall("statement_timeout", a.statement))
	}
	return calls
}

// limitCall sets a timeout for the transaction, unless the operator has set a shorter one.
func limitCall(name string, limit time.Duration) string {
	value := "'" + strconv.FormatInt(limit.Milliseconds(), 10) + "ms'"
	isShorter := "current_setting('" + name + "')::interval BETWEEN '1ms' AND " + value
	return "CASE WHEN NOT " + isShorter + " THEN " + setLocal(name, value) + " END"
}

// idleCall has the server end a transaction whose client has frozen or lost its network.
func idleCall(ctx context.Context) string {
	return limitCall("idle_in_transaction_session_timeout", lanes.IdleLimit(ctx))
}

// planAttempt returns nil for an attempt without limits.
func (d *Database) planAttempt(ctx context.Context, conn *pgconn.PgConn, use lanes.Use, lane lanes.Lane, last lanes.Setback) (*attempt, error) {
	if lane == lanes.Patient && last.Cause != lanes.Blocked {
		return nil, nil
	}
	c, err := d.conditionsOn(ctx, conn)
	if err != nil {
		return nil, err
	}
	a := &attempt{conditions: c, began: time.Now()}
	if lane == lanes.Patient {
		if c.lockTimeout == 0 {
			return nil, nil
		}
		a.lock = max(time.Millisecond, c.lockTimeout-time.Since(last.Since))
		return a, nil
	}
	halvings := min(bits.Len(uint(d.pool.gate.Blocked())), maxHalvings)
	var least time.Duration
	if last.MayBeBlocked() && activity.From(ctx).ShouldLinger() {
		least = activity.Linger
	}
	if c.readsCatch || c.writesCatch && use == lanes.Write {
		a.statement = max(briefLimit>>halvings, least)
		return a, nil
	}
	a.lock = max(lockLimit>>halvings, least)
	if lane == lanes.Brief {
		a.statement = briefLimit
	}
	return a, nil
}

// cause returns which of its limits has ended the attempt, or zero.
func (a *attempt) cause() lanes.Cause {
	took := time.Since(a.began)
	pastOperators := a.statementTimeout > 0 && took >= a.statementTimeout
	switch {
	case a.interruption == lockNotAvailable && a.lock > 0:
		return lanes.Blocked
	case a.interruption != queryCanceled:
		return 0
	case a.lock == 0:
		return lanes.BlockedOrSlow
	case a.statement > 0 && (took >= a.statement || pastOperators):
		return lanes.Slow
	case took < activity.Slow && !pastOperators:
		// A lock timeout that fires between two waits of one statement is reported as a
		// cancellation.
		return lanes.Blocked
	}
	return 0
}

// setback returns nil if the outcome of the attempt is final.
func (a *attempt) setback(last lanes.Setback) *lanes.Setback {
	next := &lanes.Setback{Cause: a.cause(), Count: last.Count + 1, Since: last.Since}
	if next.Cause != last.Cause {
		next.Since = time.Now().Add(-a.lock)
	}
	// The operator's lock_timeout holds for all attempts together.
	expired := next.Cause == lanes.Blocked && a.lockTimeout > 0 && time.Since(next.Since) >= a.lockTimeout
	if next.Cause == 0 || expired {
		return nil
	}
	return next
}

// withConnection calls f with a connection, as often as the [lanes.Work] of the context needs and
// allows. unavailable words an error for which f was not called.
func (d *Database) withConnection(ctx context.Context, use lanes.Use, unavailable func(error) error, f func(*pgx.Conn) error) error {
	work := lanes.WorkOf(ctx)
	for {
		conn, err := d.take(ctx, use, work)
		if err != nil {
			return unavailable(err)
		}
		err = conn.use(ctx, f)
		var setback *lanes.Setback
		if errors.Is(err, errOutdated) {
			setback = &lanes.Setback{Count: work.Setback.Count + 1}
		} else if err != nil && conn.attempt != nil {
			setback = conn.attempt.setback(work.Setback)
		}
		switch {
		case setback == nil:
			return err
		case work.Repeat == lanes.ByCaller:
			return setback
		}
		work.Setback = *setback
	}
}
