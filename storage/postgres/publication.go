package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const (
	// coverFor is how long Table tries to get the lock for adding a table to the publication.
	coverFor = 30 * time.Second
	// writerWait is how long that lock may make writers wait. Behind longer transactions it would
	// never be granted in that time, so it then waits for up to longestWriterWait.
	writerWait        = 100 * time.Millisecond
	longestWriterWait = time.Second
)

var errSlowWriters = errors.New("its writers have long transactions")

// ensurePublication creates the publication if it is missing. It does not set
// publish_via_partition_root. Changes then come under the name of the partition, with its own
// replica identity, and a TRUNCATE of a single partition is not lost. A publication with this
// setting works too. If a publication leaves out kinds of changes, all tables are unfit.
func (d *Database) ensurePublication(ctx context.Context) error {
	rows, err := d.query(ctx, `SELECT to_jsonb(p)->>'pubgencols' = 'n' AND pg_has_role(pubowner, 'USAGE') FROM pg_publication p WHERE pubname = $1`, d.opts.Publication)
	switch {
	case err != nil:
		return fmt.Errorf("postgres: publication: %w", err)
	case len(rows) == 1 && rows[0][0] == "t":
		_, err = d.script(ctx, publishGenerated(d.opts.Publication))
		return err
	case len(rows) == 1:
		return nil
	}
	_, err = d.script(ctx, d.createPublication()+"; COMMENT ON PUBLICATION "+d.opts.Publication+" IS "+sqltext.Literal(publicationComment))
	switch sqlState(err) {
	case "":
		if err == nil {
			d.log.Info("publication created", "publication", d.opts.Publication)
		}
		return err
	case "42710", "23505": // another process was faster
		return nil
	case "42501":
		return fatal(d.noPublication())
	}
	return fmt.Errorf("postgres: publication: %w", err)
}

func (d *Database) createPublication(tables ...string) string {
	sql := "CREATE PUBLICATION " + d.opts.Publication
	if len(tables) > 0 {
		sql += " FOR TABLE " + strings.Join(tables, ", ")
	}
	if d.version >= 180000 { // which rejects updates if the replica identity has an unpublished column
		sql += " WITH (publish_generated_columns = stored)"
	}
	return sql
}

func (d *Database) addToPublication(table row.Name) string {
	return "ALTER PUBLICATION " + d.opts.Publication + " ADD TABLE " + sqltext.QuoteTable(table)
}

// mayPublishSQL tests whether this role may add the table c to a publication.
func mayPublishSQL(publication string) string {
	return `NOT current_setting('default_transaction_read_only')::bool AND pg_has_role(c.relowner, 'USAGE')
		AND coalesce((SELECT pg_has_role(pubowner, 'USAGE') FROM pg_publication WHERE pubname = ` + publication + `), true)`
}

// watch is what the catalog last said about the publication. It belongs to Run, and outlives its
// connections.
type watch struct {
	version string // changes when the publication is altered, or dropped and created anew
	open    *fence // the transactions that ran when a change of the version was seen; nil once they have ended
}

// republished returns a reason for a reset if the publication was altered and now publishes
// everything, because earlier changes may be missing. A transaction that was open at that time may
// lack changes as well, which cannot be read before it ends. So there is another reset when all
// such transactions have ended.
func (d *Database) republished(ctx context.Context) (reason string, err error) {
	rows, err := d.query(ctx, `SELECT oid::text || '/' || xmin::text, `+publishesAll+`, pg_current_snapshot() FROM pg_publication WHERE pubname = $1`, d.opts.Publication)
	if err != nil || len(rows) == 0 { // without a publication the stream ends, or the tables are not covered
		return "", err
	}
	version, all := rows[0][0], rows[0][1] == "t"
	now, err := parseFence(rows[0][2])
	if err != nil {
		return "", err
	}
	w := &d.watch
	altered := w.version != "" && w.version != version
	w.version = version
	switch {
	case altered:
		w.open = now
	case w.open == nil || slices.ContainsFunc(w.open.running, func(x uint64) bool { return !now.sees(x) }):
		return "", nil
	}
	if !all { // the tables are unfit
		return "", nil
	}
	reason = "the publication was altered"
	if altered && len(now.running) > 0 {
		return reason, nil
	}
	w.open = nil
	return reason, nil
}

// cover adds a table to the publication, under a lock. The lock waits for the transactions that
// have written to the table, and keeps new writers out meanwhile. Without it, the earlier changes
// of such a transaction would never be in the stream. In older servers its later changes would be
// missing too, because the stream remembers that the table was not published.
//
// Writers queue behind a lock that waits, so cover asks for it only when it is likely to come soon.
// It first watches the transactions that hold the table, without a lock, until they have ended. It
// then watches the next ones too, whose whole duration it sees. If they are short, it takes the
// lock. So an open transaction or a backfill delays the table, and no writer.
func (d *Database) cover(ctx context.Context, x *description) error {
	if err := d.preparePublication(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, coverFor)
	defer cancel()
	for attempt := 1; ; attempt++ {
		err := d.coverWhenQuiet(ctx, x)
		switch {
		case err == nil:
			d.log.Info("table added to the publication", "table", x.name().String(), "publication", d.opts.Publication)
			return nil
		case sqlState(err) == "42710": // another process was faster
			return nil
		case sqlState(err) == "42501":
			return d.mayNotPublish(x)
		case ctx.Err() != nil:
			return fmt.Errorf("postgres: %s cannot be added to the publication while transactions that have written to it are open: %w", x.name(), err)
		case sqlState(err) != lockNotAvailable && !errors.Is(err, errSlowWriters):
			return fmt.Errorf("postgres: %s cannot be added to the publication: %w", x.name(), err)
		}
		d.log.Info("waiting for a lock to add the table to the publication", "table", x.name().String())
		backoff.Sleep(ctx, backoff.Backoff{Initial: time.Second, Max: 8 * time.Second}.Delay(attempt))
	}
}

func (d *Database) mayNotPublish(x *description) error {
	return fmt.Errorf("%w: %s is not in publication %s, and this role may not add it: %s",
		feed.ErrNoTable, x.name(), d.opts.Publication, d.addToPublication(x.name()))
}

func (d *Database) preparePublication(ctx context.Context) error {
	d.ddl.Lock()
	defer d.ddl.Unlock()
	if err := d.preflight(ctx); err != nil {
		return err
	}
	return d.ensurePublication(ctx)
}

// coverWhenQuiet is one attempt of cover. The first lock blocks no writer. It waits beyond the
// deadlock_timeout, after which PostgreSQL cancels an autovacuum that is in its way. The lock that
// blocks writers comes last, so a statement that fails never delays them.
func (d *Database) coverWhenQuiet(ctx context.Context, x *description) error {
	if err := d.outlastHolders(ctx, x); err != nil {
		return err
	}
	began := time.Now()
	if err := d.outlastHolders(ctx, x); err != nil {
		return err
	}
	took := time.Since(began)
	if took > longestWriterWait {
		return errSlowWriters
	}
	wait := min(max(2*took, writerWait), longestWriterWait)
	_, err := d.script(ctx, fmt.Sprintf(`BEGIN;
		SELECT pg_catalog.set_config('lock_timeout', (setting::int + 1000)::text, true)
			FROM pg_catalog.pg_settings WHERE name = 'deadlock_timeout';
		LOCK TABLE %[1]s IN SHARE UPDATE EXCLUSIVE MODE; %[2]s;
		SET LOCAL lock_timeout = %[3]d; LOCK TABLE %[1]s IN SHARE ROW EXCLUSIVE MODE; COMMIT`,
		sqltext.QuoteTable(x.name()), d.addToPublication(x.name()), wait.Milliseconds()))
	return err
}

// holdersSQL selects the transactions whose locks on the tables $1 conflict with those of cover. It
// leaves out autovacuum, which has no user. Unlike the age of a transaction, any role may see this.
const holdersSQL = `SELECT DISTINCT virtualtransaction FROM pg_locks l
	WHERE granted AND relation = ANY ($1::oid[])
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
	AND mode NOT IN ('AccessShareLock', 'RowShareLock', 'SIReadLock')
	AND NOT EXISTS (SELECT FROM pg_stat_activity a WHERE a.pid = l.pid AND a.usesysid IS NULL)`

// outlastHolders waits until the transactions have ended that now hold a table or its partitions.
func (d *Database) outlastHolders(ctx context.Context, x *description) error {
	oids := []uint32{x.OID}
	for _, partition := range x.Nodes {
		oids = append(oids, partition.OID)
	}
	first, err := d.query(ctx, holdersSQL, oidArray(oids))
	isFirst := func(holder []string) bool {
		return slices.ContainsFunc(first, func(other []string) bool { return other[0] == holder[0] })
	}
	pause := backoff.Backoff{Initial: 5 * time.Millisecond, Max: 250 * time.Millisecond}
	for look, holders := 1, first; err == nil && slices.ContainsFunc(holders, isFirst); look++ {
		backoff.Sleep(ctx, pause.Delay(look))
		holders, err = d.query(ctx, holdersSQL, oidArray(oids))
	}
	return err
}

// preflight rejects a server on which the feed cannot run, before anything is changed there.
func (d *Database) preflight(ctx context.Context) error {
	if d.checked.Load() {
		return nil
	}
	c := &check{d: d}
	c.server(ctx)
	c.replication(ctx)
	for _, f := range c.found {
		if f.Fatal {
			return fatal(f)
		}
	}
	d.checked.Store(!c.stop)
	return nil
}

func (d *Database) script(ctx context.Context, sql string) ([][]string, error) {
	conn, err := d.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()
	defer endTransaction(ctx, conn.PgConn())
	return script(ctx, conn.PgConn(), d.ownScript(sql))
}

// Error is a problem that Run cannot solve by itself.
type Error struct{ Finding }

func (e *Error) Error() string {
	return fmt.Sprintf("postgres: %s: %s (%s)", e.Code, e.Cause, e.Fix)
}

func fatal(f Finding) error { return &Error{f} }

func isFatal(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}
