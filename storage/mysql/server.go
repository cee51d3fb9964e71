package mysql

import (
	"context"
	"fmt"
	"strings"
)

// server has the global variables that the adapter depends on, and Ssl_cipher of a session. One
// that the server lacks is empty.
type server struct{ variables map[string]string }

const serverVariables = `SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'version_comment', 'log_bin',
	'binlog_format', 'binlog_row_image', 'binlog_order_commits', 'read_only', 'innodb_read_only',
	'log_slave_updates', 'log_replica_updates', 'innodb_native_foreign_keys',
	'lower_case_table_names', 'wsrep_on');
	SHOW SESSION STATUS LIKE 'Ssl_cipher'`

func describeServer(ctx context.Context, db querier) (*server, error) {
	rows, err := texts(ctx, db, serverVariables)
	if err != nil {
		return nil, err
	}
	s := &server{variables: map[string]string{}}
	for _, r := range rows {
		s.variables[r[0]] = r[1]
	}
	return s, nil
}

func (s *server) isMaria() bool { return strings.Contains(s.variables["version"], "MariaDB") }

// isAtLeast compares the version of the server.
func (s *server) isAtLeast(major, minor int) bool {
	var ownMajor, ownMinor int
	_, _ = fmt.Sscanf(s.variables["version"], "%d.%d", &ownMajor, &ownMinor) // Another form counts as old.
	return ownMajor > major || ownMajor == major && ownMinor >= minor
}

// logsCascades reports whether the log has the changes that foreign keys make.
func (s *server) logsCascades() bool { return s.variables["innodb_native_foreign_keys"] == "OFF" }

// fold returns the form of a table's or a database's name in which equal names are identical.
func (s *server) fold(name string) string {
	if s.variables["lower_case_table_names"] == "0" {
		return name
	}
	return strings.ToLower(name)
}

// statusSQL shows the end of the log, and the databases that the log includes and omits.
func (s *server) statusSQL() string {
	if s.isMaria() || !s.isAtLeast(8, 2) {
		return "SHOW MASTER STATUS"
	}
	return "SHOW BINARY LOG STATUS"
}

// identitySQL is an expression that tells the server from one that has taken over its address.
func (s *server) identitySQL() string {
	if s.isMaria() {
		return "concat(@@server_id, ' ', @@hostname, ':', @@port)"
	}
	return "@@server_uuid"
}

// readSetup prepares a session for snapshots. MySQL sorts whole rows, and fails if one large JSON
// value exceeds its sort buffer. It allocates only as much of that as it needs.
func (s *server) readSetup() string {
	const isolation = "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"
	if s.isMaria() {
		return isolation
	}
	return isolation + "; SET SESSION sort_buffer_size = greatest(@@sort_buffer_size, 32 << 20)"
}
