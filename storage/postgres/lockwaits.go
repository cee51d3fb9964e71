package postgres

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/tidewire/tidewire/internal/base/activity"
)

// commandPattern takes known keywords from the start of a statement. Nothing else of another
// program's statement leaves the server, since any other part may be data.
const commandPattern = `(?i)^(?:\s|/\*[^*]*\*/|--[^\n]*\n|begin\s*;)*((?:select|insert|update|delete|merge|with|copy|call|do|lock|truncate|` +
	`alter|create|drop|vacuum|cluster|reindex|refresh)(?: (?:table|unique|index|materialized|view|trigger|policy))*)\M`

// lockWaitsSQL selects an [activity.LockWait] for each waiting session of Tidewire or of its role.
// It follows the chain of blockers to its end, and leaves out Tidewire's own waiting sessions. A
// session that waits for a row holds or wants a lock of the type tuple, which names the table.
const lockWaitsSQL = `WITH RECURSIVE locks AS MATERIALIZED (SELECT pid, relation, granted FROM pg_locks WHERE NOT granted OR locktype = 'tuple'),
	waiting AS MATERIALIZED (SELECT pid, pg_blocking_pids(pid) AS blockers FROM locks WHERE NOT granted),
	ours AS (SELECT pid, query FROM waiting JOIN pg_stat_activity USING (pid)
		WHERE datname = current_database() AND (application_name = $1 OR usename = session_user) ORDER BY application_name <> $1 LIMIT 200),
	chain (waiter, pid) AS (SELECT pid, pid FROM ours UNION SELECT waiter, unnest(blockers) FROM chain JOIN waiting USING (pid))
	SELECT json_build_object('process', o.pid, 'comment', substring(o.query FROM '^/\* tidewire [^*]*\*/ '), 'blockers', ARRAY(
		SELECT json_build_object('process', pid, 'role', usename, 'application', application_name, 'state', state,
			'command', upper(substring(a.query FROM $2::text)), 'seconds', extract(epoch FROM now() - xact_start)::int, 'waiting', blockers IS NOT NULL,
			'table', (SELECT min(relation::regclass::text) FROM locks WHERE locks.pid = o.pid))
		FROM chain LEFT JOIN waiting USING (pid) LEFT JOIN pg_stat_activity a USING (pid)
		WHERE waiter = o.pid AND pid <> o.pid AND (blockers IS NULL OR application_name <> $1)
		ORDER BY blockers IS NOT NULL, xact_start LIMIT 5))
	FROM ours o`

// LockWaits returns who waits for whom in the database. It uses the feed's connection, which
// blocked work never has.
func (d *Database) LockWaits(ctx context.Context) ([]activity.LockWait, error) {
	rows, err := d.query(ctx, lockWaitsSQL, applicationName, commandPattern)
	waits := make([]activity.LockWait, len(rows))
	for i := 0; err == nil && i < len(rows); i++ {
		err = json.Unmarshal([]byte(rows[i][0]), &waits[i])
	}
	if err != nil {
		return nil, fmt.Errorf("postgres: lock waits: %w", err)
	}
	return waits, nil
}

// labeled puts the name of the declaration before a statement, for pg_stat_activity.
func labeled(ctx context.Context, sql string) string { return activity.From(ctx).Comment() + sql }
