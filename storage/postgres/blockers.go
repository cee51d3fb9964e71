package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
)

// PostgreSQL creates a logical slot only after every transaction that has written has ended, in any
// database of the server. This file finds those transactions.

const (
	// longTransaction is the age at which an open transaction is reported before it blocks a slot.
	longTransaction = "10 seconds"
	// secondLook is how long a transaction of unknown age has to last to be reported.
	secondLook = time.Second
)

// writersSQL lists the open transactions that have written: transaction id, process (0 for a
// prepared transaction), description, age in seconds, and whether a slot of Tidewire waits for it.
// Without pg_read_all_stats, the age of another role's transaction is unknown, and so is the type
// of its process. The replication connection may have another role, so it is known by its slot.
const writersSQL = `WITH waited AS (
		SELECT l.transactionid FROM pg_locks l JOIN pg_stat_activity w USING (pid)
		WHERE l.locktype = 'transactionid' AND NOT l.granted AND l.pid IN (SELECT active_pid FROM pg_replication_slots)
			AND w.application_name = $1 AND w.datname = current_database()
	), writers AS (
		SELECT backend_xid AS xid, pid, '' AS gid, datname::text, usename::text, application_name, xact_start
		FROM pg_stat_activity WHERE backend_xid IS NOT NULL AND pid <> pg_backend_pid()
		UNION ALL SELECT transaction, 0, gid, database::text, owner::text, '', prepared FROM pg_prepared_xacts
	)
	SELECT xid, pid, quote_literal(gid), datname, usename, application_name,
		extract(epoch FROM now() - xact_start)::bigint, xid IN (SELECT * FROM waited)
	FROM writers
	WHERE xid IN (SELECT * FROM waited) OR coalesce(xact_start < now() - interval '` + longTransaction + `', true)
	ORDER BY age(xid) DESC LIMIT 10`

// writer is an open transaction that has written.
type writer struct {
	xid, pid, gid               string
	database, role, application string
	seconds                     string // empty if the age is unknown
	blocking                    bool   // a slot that is being created waits for it
}

func (d *Database) openWriters(ctx context.Context) ([]writer, error) {
	rows, err := d.query(ctx, writersSQL, applicationName)
	writers := make([]writer, len(rows))
	for i, r := range rows {
		writers[i] = writer{r[0], r[1], r[2], r[3], r[4], r[5], r[6], r[7] == "t"}
	}
	return writers, err
}

func (w writer) finding() Finding {
	what := "process " + w.pid
	fix := fmt.Sprintf("commit or roll it back, or end it with SELECT pg_terminate_backend(%s)", w.pid)
	if w.pid == "0" {
		what = "the prepared transaction " + w.gid
		fix = fmt.Sprintf("run COMMIT PREPARED %s or ROLLBACK PREPARED %s in its database", w.gid, w.gid)
	}
	what += fmt.Sprintf(" (database %q, role %q", w.database, w.role)
	if w.application != "" {
		what += fmt.Sprintf(", application %q", w.application)
	}
	if w.seconds != "" {
		what += ", open for " + w.seconds + " s"
	}
	what += ")"
	if w.blocking {
		return Finding{Code: CodeSlotBlocked, Cause: "the replication slot cannot be created before the transaction of " + what + " ends", Fix: fix}
	}
	return Finding{Code: CodeLongTransaction, Cause: "a node that starts or reconnects has no change feed until the transaction of " + what + " ends", Fix: fix}
}

// Obstacles implements [feed.Diagnoser]. They are the open transactions for which the replication
// slot of a node is waiting, and the lack of a slot for the shared feed.
func (d *Database) Obstacles(ctx context.Context) ([]feed.Obstacle, error) {
	writers, err := d.openWriters(ctx)
	if err != nil {
		return nil, fmt.Errorf("postgres: open transactions: %w", err)
	}
	var found []feed.Obstacle
	if d.slotless.Load() {
		found = append(found, noSlot)
	}
	for _, w := range writers {
		if w.blocking {
			f := w.finding()
			found = append(found, feed.Obstacle{Cause: f.Cause, Fix: f.Fix})
		}
	}
	return found, nil
}

// transactions reports the open transactions that block a slot, or would block the next one.
func (c *check) transactions(ctx context.Context) {
	writers, err := c.d.openWriters(ctx)
	unknownAge := func(w writer) bool { return w.seconds == "" && !w.blocking }
	if err == nil && slices.ContainsFunc(writers, unknownAge) && backoff.Sleep(ctx, secondLook) {
		first := writers
		writers, err = c.d.openWriters(ctx)
		writers = slices.DeleteFunc(writers, func(w writer) bool {
			return unknownAge(w) && !slices.ContainsFunc(first, func(o writer) bool { return o.xid == w.xid })
		})
	}
	if err != nil {
		c.found = append(c.found, unreachable("URL", err))
	}
	for _, w := range writers {
		c.found = append(c.found, w.finding())
	}
}
