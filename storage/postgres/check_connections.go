package postgres

import (
	"context"
	"fmt"
	"strconv"
)

// roomSQL selects the tightest connection limit that applies to Tidewire, and how many of its
// connections other programs have. Without pg_read_all_stats, backend_type is NULL for the sessions
// of other roles, so a session counts if it has a database and a role.
const roomSQL = `WITH others AS (
		SELECT usename, datname FROM pg_stat_activity WHERE datname IS NOT NULL AND usename IS NOT NULL AND application_name <> $1
			AND coalesce(backend_type, 'client backend') = 'client backend'
	), limits (what, most, taken) AS (
		SELECT 'max_connections, without the reserved ones,',
			current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
				- coalesce(current_setting('reserved_connections', true)::int, 0),
			(SELECT count(*) FROM others)
		UNION ALL SELECT 'the connection limit of the role', rolconnlimit, (SELECT count(*) FROM others WHERE usename = rolname)
			FROM pg_roles WHERE rolname = session_user AND rolconnlimit >= 0
		UNION ALL SELECT 'the connection limit of the database', datconnlimit, (SELECT count(*) FROM others WHERE others.datname = d.datname)
			FROM pg_database d WHERE datname = current_database() AND datconnlimit >= 0
	)
	SELECT what, most, taken FROM limits ORDER BY most - taken LIMIT 1`

// CheckConnections looks whether the server has room for a number of nodes with up to each
// connections, beside those that other programs have now. It changes nothing. Behind a pooler it
// finds nothing, since the pooler decides how many connections the server gets.
func (d *Database) CheckConnections(ctx context.Context, nodes, each int) []Finding {
	c := &check{d: d}
	c.connections(ctx, nodes, each)
	return c.found
}

func (c *check) connections(ctx context.Context, nodes, each int) {
	if c.d.pooled && !c.d.proxied {
		return
	}
	rows := c.ask(ctx, roomSQL, applicationName)
	if len(rows) == 0 {
		return
	}
	limit := rows[0][0]
	most, _ := strconv.Atoi(rows[0][1])
	taken, _ := strconv.Atoi(rows[0][2])
	room := max(most-taken, 0)
	if nodes*each <= room {
		return
	}
	need := fmt.Sprintf("a node uses up to %d connections", each)
	if nodes > 1 {
		need = fmt.Sprintf("%d nodes, counting one for a rollout, use up to %d × %d = %d connections", nodes, nodes, each, nodes*each)
	}
	c.add(CodeConnections, false,
		fmt.Sprintf("%s, but only %d are left: %s is %d, and other programs have %d", need, room, limit, most, taken),
		fmt.Sprintf("raise the limit, or lower postgres.connections (read_connections and write_connections raise it): there is room for %d a node", room/nodes))
}
