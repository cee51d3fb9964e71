package pglog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/stream"
)

// Examine tries what the store needs of its server, and returns what is missing. It changes
// nothing.
func (s *Store) Examine(ctx context.Context) ([]stream.Finding, error) {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	config := s.conns.pool.ConnConfig()
	conn, err := pgx.ConnectConfig(ctx, config)
	if errors.Is(err, pgconn.ErrReadOnlyConnection) { // checkRights explains it
		config.ValidateConnect = nil
		conn, err = pgx.ConnectConfig(ctx, config)
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	if err := requireSession(ctx, conn); errors.Is(err, errPooler) {
		return []stream.Finding{{What: reason(err), Fix: "connect directly, or through a pooler in session mode"}}, nil
	} else if err != nil {
		return nil, err
	}
	var found []stream.Finding
	for _, check := range []func(context.Context, *pgx.Conn) (*stream.Finding, error){s.checkRights, s.checkPooler, checkQueue, s.checkTurns} {
		f, err := check(ctx, conn)
		if err != nil {
			return found, err
		}
		if f != nil {
			found = append(found, *f)
			if !f.Later { // the remaining checks depend on this one
				break
			}
		}
	}
	return found, nil
}

func (s *Store) checkRights(ctx context.Context, conn *pgx.Conn) (*stream.Finding, error) {
	var standby, readOnly bool
	err := conn.QueryRow(ctx, "SELECT pg_is_in_recovery(), current_setting('transaction_read_only')::bool").Scan(&standby, &readOnly)
	switch {
	case err != nil:
		return nil, err
	case standby:
		return &stream.Finding{What: "the server is a standby, which takes no writes", Fix: "name the primary"}, nil
	case readOnly:
		return &stream.Finding{What: "the role's transactions are read-only", Fix: "turn default_transaction_read_only off for the role"}, nil
	}
	i, err := s.inspect(ctx, conn)
	switch {
	case errors.Is(err, ErrConfig), errors.Is(err, errIncomplete):
		return &stream.Finding{What: reason(err), Fix: "correct cluster.prefix, or drop the schema"}, nil
	case err != nil:
		return nil, err
	case !i.permitted():
		return &stream.Finding{
			What: fmt.Sprintf("the role may not create or use the schema %s", s.opts.Schema),
			Fix:  s.sql("GRANT CREATE ON DATABASE … TO the role, or CREATE SCHEMA tidewire AUTHORIZATION the role, or connect as its owner"),
		}, nil
	case !i.empty && !i.seesRestore && !i.upgradable():
		return &stream.Finding{
			What: fmt.Sprintf("the role may not upgrade the schema %s, so a restore would go unnoticed", s.opts.Schema),
			Fix:  "start one node as the owner of its tables", Later: true,
		}, nil
	}
	return nil, nil
}

func reason(err error) string { return strings.TrimPrefix(err.Error(), ErrConfig.Error()+": ") }

// checkPooler finds out whether notifications arrive: through a pooler that shares sessions they do
// not.
func (s *Store) checkPooler(ctx context.Context, conn *pgx.Conn) (*stream.Finding, error) {
	lost := &stream.Finding{What: "notifications do not arrive", Fix: "connect directly, or through a pooler in session mode: the nodes use LISTEN"}
	if _, err := conn.Exec(ctx, "LISTEN tidewire_examine"); err != nil {
		return lost, nil
	}
	other, err := pgx.ConnectConfig(ctx, s.conns.pool.ConnConfig())
	if err != nil {
		return nil, err
	}
	defer func() { _ = other.Close(context.WithoutCancel(ctx)) }()
	if _, err := other.Exec(ctx, "NOTIFY tidewire_examine"); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if _, err := conn.WaitForNotification(ctx); err != nil {
		return lost, nil
	}
	return nil, nil
}

func checkQueue(ctx context.Context, conn *pgx.Conn) (*stream.Finding, error) {
	var used float64
	err := conn.QueryRow(ctx, "SELECT pg_notification_queue_usage()").Scan(&used)
	if err != nil || used < 0.1 {
		return nil, err
	}
	return &stream.Finding{
		What: fmt.Sprintf("the queue of notifications is %.0f %% full, so the nodes read more", 100*used), Later: true,
		Fix: "end the session that listens and is idle in a transaction: see pg_stat_activity",
	}, nil
}

// checkTurns finds out whether the young tables are emptied.
func (s *Store) checkTurns(ctx context.Context, conn *pgx.Conn) (*stream.Finding, error) {
	var since time.Time
	var late bool
	err := conn.QueryRow(ctx, s.sql("SELECT since, clock_timestamp() - since > $1 FROM tidewire.state WHERE to_regclass('tidewire.state') IS NOT NULL"), 3*turnPeriod).Scan(&since, &late)
	switch {
	case err != nil && (errors.Is(err, pgx.ErrNoRows) || sqlState(err) == "42P01"): // nobody has used it yet
		return nil, nil
	case err != nil:
		return nil, err
	case !late:
		return nil, nil
	}
	return &stream.Finding{
		What: "the tables of new entries have not been emptied since " + since.Format(time.RFC3339), Later: true,
		Fix: "if servers run, end the transaction that holds " + s.opts.Schema + ".a or .b, such as pg_dump without --exclude-schema: see pg_locks",
	}, nil
}
