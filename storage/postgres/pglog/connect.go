package pglog

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/dburl"
)

// sessionSQL runs after connecting, because poolers reject these as startup parameters. The tables
// are often empty when a plan is made and large when it is used, so plans must not scan them.
const sessionSQL = `SET search_path = pg_catalog; SET default_transaction_isolation = 'read committed';
	SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_seqscan = off;
	SET jit = off; SET plan_cache_mode = force_generic_plan;`

var errPooler = fmt.Errorf("%w: the URL leads through a pooler in transaction mode, but nodes need LISTEN and session locks", ErrConfig)

func configure(c *pgx.ConnConfig) {
	dburl.DropClientOptions(c.RuntimeParams)
	delete(c.RuntimeParams, "search_path")
	c.RuntimeParams["application_name"] = "tidewire"
	c.RuntimeParams["client_encoding"] = "UTF8"
	c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
}

// requireSession returns errPooler if conn shares its server session: its backend changes, or also
// serves a second connection. It leaves no setting or prepared statement behind.
func requireSession(ctx context.Context, conn *pgx.Conn) error {
	backend := func(c *pgx.Conn) (pid int64, err error) {
		err = c.QueryRow(ctx, "SELECT pg_catalog.pg_backend_pid()", pgx.QueryExecModeExec).Scan(&pid)
		return pid, err
	}
	own, err := backend(conn)
	if err != nil || own == int64(conn.PgConn().PID()) { // poolers announce an ID of their own
		return err
	}
	other, err := pgx.ConnectConfig(ctx, conn.Config())
	if err != nil {
		return err
	}
	defer func() { _ = other.Close(ctx) }()
	for range 8 { // other traffic can hide the sharing in one round
		for _, c := range []*pgx.Conn{conn, other, conn} {
			pid, err := backend(c)
			if err != nil {
				return err
			}
			if (pid == own) != (c == conn) {
				return errPooler
			}
		}
	}
	return nil
}
