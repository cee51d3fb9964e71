package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
)

// Like idempotency keys, events are in public only if the role may not create a schema.
const (
	ownEvents    = keySchema + ".tidewire_events"
	publicEvents = "public.tidewire_events"

	// eventTables is the FROM and WHERE of the events and their lease.
	eventTables = `FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
		WHERE relname IN ('tidewire_events', 'tidewire_events_lease') AND nspname IN ('public', '` + keySchema + `')`

	// locateEvents selects the schema of the events, whether the role may use their tables, whether
	// it could create them, and the role.
	locateEvents = `SELECT max(nspname::text) FILTER (WHERE relname = 'tidewire_events'),
		bool_and(has_schema_privilege(n.oid, 'USAGE') AND
			(SELECT bool_and(has_table_privilege(c.oid, p)) FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) AS p)),
		coalesce(has_schema_privilege(to_regnamespace('` + keySchema + `'), 'CREATE'), has_database_privilege(current_database(), 'CREATE'))
			OR has_schema_privilege(to_regnamespace('public'), 'CREATE'),
		current_user ` + eventTables
)

// atCommit implements [outbox.Tx] for both kinds of transactions.
type atCommit struct{ lastStatements []sqltx.Statement }

func (a *atCommit) AtCommit(sql string, args ...any) error {
	a.lastStatements = append(a.lastStatements, command(sql, args...))
	return nil
}

// Outbox returns the database's outbox, which borrows the connections of writes.
func (w writes) Outbox() outbox.Database { return eventStore{w} }

// eventStore implements [outbox.Database].
type eventStore struct{ w writes }

func (eventStore) Dialect() outbox.Dialect {
	return outbox.Dialect{
		Now:       "(extract(epoch FROM pg_catalog.clock_timestamp()) * 1000000)::bigint",
		Elements:  "pg_catalog.json_array_elements_text(%s)",
		LimitIdle: setLocal("idle_in_transaction_session_timeout", fmt.Sprintf("'%dms'", outbox.Lease.Milliseconds())),
		Order:     "due",
	}
}

func (s eventStore) Locate(ctx context.Context) (place outbox.Place, err error) {
	rows, err := s.Read(ctx, locateEvents)
	if err != nil {
		return place, err
	}
	schema, usable, creatable, role := rows[0][0], rows[0][1] == "t", rows[0][2] == "t", sqltext.Quote(rows[0][3])
	const grant = "GRANT USAGE ON SCHEMA %[1]s TO %[2]s; GRANT SELECT, INSERT, UPDATE, DELETE ON %[1]s.tidewire_events, %[1]s.tidewire_events_lease TO %[2]s"
	if schema != "" {
		place.Table = schema + ".tidewire_events"
	}
	switch {
	case schema == "" && !creatable:
		place.Fix = createKeySchema + outbox.CreateSQL(ownEvents) + "; " + fmt.Sprintf(grant, keySchema, role)
	case schema != "" && !usable:
		place.Fix = fmt.Sprintf(grant, schema, role)
	}
	return place, nil
}

func (s eventStore) Create(ctx context.Context) (err error) {
	inPublic := outbox.CreateSQL(publicEvents) + "; " + revokeDefaults(publicEvents) + "; " + revokeDefaults(publicEvents+outbox.LeaseSuffix)
	for i, sql := range []string{createKeySchema + outbox.CreateSQL(ownEvents), outbox.CreateSQL(ownEvents), inPublic} {
		_, err = s.Read(ctx, sql)
		switch sqlState(err) {
		case "42501", "3F000":
		case "23505", "42P06", "42P07", "42710":
			if i > 0 { // The first script may have lost only the race for the schema.
				return nil
			}
		default:
			return err
		}
	}
	return err
}

// Read also runs the scripts of Create. Behind a lock it fails soon, to free its connection.
func (s eventStore) Read(ctx context.Context, sql string) (rows [][]string, err error) {
	err = s.w.withConnection(lanes.With(ctx, lanes.Work{}), func(conn *pgx.Conn) error {
		rows, err = script(ctx, conn.PgConn(), s.w.d.ownScript("SET LOCAL lock_timeout = '1s'; "+sql))
		return err
	})
	return rows, err
}

func (s eventStore) Transact(ctx context.Context, f func(outbox.Query) error) error {
	return s.w.Unkeyed().Write(lanes.Repeatable(ctx), func(tx mutation.Tx) error {
		return f(func(sql string, args ...any) (rows [][]string, err error) {
			_, err = tx.(*writeTx).execute(ctx, sql, args, func(values [][]byte) error {
				texts := make([]string, len(values))
				for i, v := range values {
					texts[i] = string(v)
				}
				rows = append(rows, texts)
				return nil
			})
			return rows, err
		})
	})
}

// requireDelivered returns an error while events wait for the backend.
func (d *Database) requireDelivered(ctx context.Context) error {
	found, err := d.query(ctx, locateEvents)
	if err != nil || found[0][0] == "" {
		return err
	}
	table := found[0][0] + ".tidewire_events"
	rows, err := d.query(ctx, "SELECT count(*) FROM "+table)
	if err != nil || rows[0][0] == "0" {
		return err
	}
	return outbox.Undelivered(table, rows[0][0])
}
