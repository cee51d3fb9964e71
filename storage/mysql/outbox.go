package mysql

import (
	"context"
	"errors"
	"strings"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/mutation"
)

const (
	eventTable = "_tidewire_events"
	leaseTable = eventTable + outbox.LeaseSuffix
)

var ownEvents = ownTables{
	names: []string{leaseTable, eventTable},
	create: []string{
		"CREATE TABLE IF NOT EXISTS " + leaseTable +
			" (id INT PRIMARY KEY, holder VARBINARY(255) NOT NULL, expires BIGINT NOT NULL, seq BIGINT NOT NULL) ENGINE = InnoDB",
		"CREATE TABLE IF NOT EXISTS " + eventTable + " (id VARBINARY(255) PRIMARY KEY, seq BIGINT, at BIGINT NOT NULL, due BIGINT NOT NULL, " +
			"deferrals INT NOT NULL DEFAULT 0, bytes INT NOT NULL, body LONGBLOB NOT NULL, KEY (seq, due)) ENGINE = InnoDB",
	},
}

// Outbox returns the database's outbox, which borrows the connections of writes.
func (w writes) Outbox() outbox.Database { return eventStore{w} }

// eventStore implements [outbox.Database].
type eventStore struct{ w writes }

func (eventStore) Dialect() outbox.Dialect {
	return outbox.Dialect{
		Now:       sqldialect.MySQLClock,
		Elements:  "json_table(%s, '$[*]' COLUMNS (value VARBINARY(255) PATH '$')) AS elements",
		LimitIdle: "NULL", // See Transact.
		Order:     "due, id",
		LockLease: "INSERT INTO {lease} VALUES (1, '', 0, 0) ON DUPLICATE KEY UPDATE id = 1",
		Number:    "UPDATE (%s) AS batch STRAIGHT_JOIN {events} ON id = chosen SET seq = CAST($1 AS SIGNED) + place",
	}
}

func (s eventStore) Locate(ctx context.Context) (outbox.Place, error) {
	exist, fix, err := s.w.d.locate(ctx, ownEvents)
	place := outbox.Place{Fix: fix}
	if exist {
		place.Table = eventTable
	}
	return place, err
}

func (s eventStore) Create(ctx context.Context) error {
	return s.w.create(ctx, strings.Join(ownEvents.create, "; "))
}

func (s eventStore) Read(ctx context.Context, sql string) (rows [][]string, err error) {
	err = s.w.d.borrow(ctx, lanes.Write, func(c *conn) error {
		rows, err = texts(ctx, c, sql)
		return err
	})
	return rows, err
}

// maxDeadlocks bounds how often a transaction of the outbox is repeated at once.
const maxDeadlocks = 3

// Transact ends within the length of a lease, because the other senders wait for its lock. The
// server keeps to that even if this sender stops.
func (s eventStore) Transact(ctx context.Context, f func(outbox.Query) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, outbox.Lease-lanes.IdleMargin)
	defer cancel()
	for range maxDeadlocks {
		err = s.w.transact(ctx, func(tx *writeTx) error {
			return f(func(sql string, args ...any) ([][]string, error) { return tx.queryTexts(ctx, sql, args) })
		})
		if !errors.Is(err, mutation.ErrAgain) {
			break
		}
	}
	return err
}

// queryTexts is an [outbox.Query].
func (tx *writeTx) queryTexts(ctx context.Context, sql string, args []any) (rows [][]string, err error) {
	text, order := rewrite(sql, tx.d.config.DBName)
	ordered := make([]any, len(order))
	for i, n := range order {
		ordered[i] = args[n]
	}
	err = tx.do(ctx, "", func() (err error) {
		rows, err = texts(ctx, tx.conn, text, ordered...)
		return err
	})
	return rows, err
}
