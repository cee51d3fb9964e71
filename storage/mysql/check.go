package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Code names a finding. Codes are stable.
type Code string

// The codes, in the order of the checks.
const (
	CodeUnreachable Code = "MYSQL_UNREACHABLE" // no connection
	CodeVersion     Code = "MYSQL_VERSION"     // the server is too old, or has no binary log
	CodeReplica     Code = "MYSQL_REPLICA"     // the server is not the primary
	CodeBinaryLog   Code = "MYSQL_BINARY_LOG"  // a setting of the binary log is wrong
	CodePrivileges  Code = "MYSQL_PRIVILEGES"  // the user may not read the binary log
)

// Finding is one problem of the configuration.
type Finding struct {
	Code Code
	// Fatal reports whether Open fails because of it. Other findings are warnings.
	Fatal bool
	Cause string // one line
	Fix   string // what to do: statements, or settings
}

func (f Finding) String() string { return fmt.Sprintf("%s: %s: %s", f.Code, f.Cause, f.Fix) }

func refusal(code Code, cause, fix string) Finding {
	return Finding{Code: code, Fatal: true, Cause: cause, Fix: fix}
}

// Check looks for the settings and grants that prevent the feed from working. It changes nothing.
func (d *Database) Check(ctx context.Context) []Finding {
	findings, err := d.check(ctx)
	if err != nil {
		findings = append(findings, refusal(CodeUnreachable, err.Error(), "check the URL, and that the server is running"))
	}
	return findings
}

// check is [Database.checkSettings] with a trial of the replication connection.
func (d *Database) check(ctx context.Context) ([]Finding, error) {
	findings, err := d.checkSettings(ctx)
	if err != nil || slices.ContainsFunc(findings, func(f Finding) bool { return f.Code == CodePrivileges }) {
		return findings, err
	}
	mayReplicate, err := d.mayReplicate(ctx)
	if err != nil || mayReplicate {
		return findings, err
	}
	return append(findings, d.missingGrant(ctx)), nil
}

// checkSettings describes the server again, and checks it.
func (d *Database) checkSettings(ctx context.Context) ([]Finding, error) {
	s, err := describeServer(ctx, d.pool)
	if err != nil {
		return nil, connectError(d.config, err)
	}
	d.server.Store(s)
	findings := slices.Concat(s.checkVersion(), s.checkPrimary(ctx, d.pool), s.checkLog())
	status, err := texts(ctx, d.pool, s.statusSQL())
	if number(err) == errPrivilege {
		return append(findings, d.missingGrant(ctx)), nil
	}
	if len(status) > 0 && s.omits(d.config.DBName, status[0][2], status[0][3]) {
		const fix = "remove binlog_do_db and binlog_ignore_db from the server's configuration, and restart it"
		findings = append(findings, refusal(CodeBinaryLog, "the binary log omits "+d.config.DBName, fix))
	}
	return findings, err
}

func (s *server) checkVersion() []Finding {
	version := s.variables["version"]
	for _, product := range []string{"Vitess", "PlanetScale", "TiDB"} {
		if strings.Contains(version+s.variables["version_comment"], product) {
			return []Finding{refusal(CodeVersion, "this server offers no binary log: it is "+product, "use MySQL or MariaDB")}
		}
	}
	if s.isMaria() && s.isAtLeast(10, 11) || !s.isMaria() && s.isAtLeast(8, 0) {
		return nil
	}
	return []Finding{refusal(CodeVersion, "MySQL 8.0 or MariaDB 10.11 is needed, and the server has version "+version, "upgrade the server")}
}

// checkPrimary refuses a replica. A writable server that also replicates from another one serves
// if it logs what it receives.
func (s *server) checkPrimary(ctx context.Context, db querier) []Finding {
	isOn := func(name string) bool { return s.variables[name] == "ON" }
	const cause = "the server is a replica, or read-only"
	switch {
	case isOn("read_only"), isOn("innodb_read_only"):
		return []Finding{refusal(CodeReplica, cause, "connect to the primary")}
	case isOn("log_slave_updates"), isOn("log_replica_updates"):
		return nil
	case isOn("wsrep_on"):
		const fix = "add log_slave_updates to [mysqld] in my.cnf, and restart the server"
		return []Finding{refusal(CodeBinaryLog, "the log omits the writes of other Galera nodes", fix)}
	}
	// MariaDB shows the first only with a further grant. The second counts its appliers that run.
	sources, _ := texts(ctx, db, "SHOW REPLICA STATUS")
	appliers, _ := texts(ctx, db, "SHOW GLOBAL STATUS LIKE 'Slaves_running'")
	if len(sources) > 0 || len(appliers) > 0 && appliers[0][1] != "0" {
		return []Finding{refusal(CodeReplica, cause, "connect to the primary")}
	}
	return nil
}

func (s *server) checkLog() (findings []Finding) {
	need := func(name, want, fix string) {
		if has := s.variables[name]; has != want {
			cause := fmt.Sprintf("live queries need %s=%s, and it is %s", name, want, has)
			findings = append(findings, refusal(CodeBinaryLog, cause, fix))
		}
	}
	if s.isMaria() {
		need("log_bin", "ON", "add the lines log_bin and binlog_format=ROW to [mysqld] in my.cnf, and restart the server")
		need("binlog_format", "ROW", "add binlog_format=ROW to [mysqld] in my.cnf, and restart the server")
		need("binlog_row_image", "FULL", "add binlog_row_image=FULL to [mysqld] in my.cnf, and restart the server")
		return findings
	}
	const reconnect = " Then let the application connect again."
	need("log_bin", "ON", "remove skip-log-bin and disable-log-bin from my.cnf, and restart the server")
	need("binlog_format", "ROW", "run: SET PERSIST binlog_format = 'ROW';"+reconnect)
	need("binlog_row_image", "FULL", "run: SET PERSIST binlog_row_image = 'FULL';"+reconnect)
	need("binlog_order_commits", "ON", "run: SET PERSIST binlog_order_commits = ON;")
	return findings
}

// omits reports whether the lists of binlog_do_db and binlog_ignore_db keep a database from the
// log.
func (s *server) omits(database, included, ignored string) bool {
	lists := func(list string) bool { return slices.Contains(strings.Split(s.fold(list), ","), s.fold(database)) }
	if included != "" {
		return !lists(included)
	}
	return lists(ignored)
}

func (d *Database) missingGrant(ctx context.Context) Finding {
	account := d.account(ctx)
	return refusal(CodePrivileges, account+" may not read the binary log", "run: GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+account+";")
}

// account returns the user as GRANT names it.
func (d *Database) account(ctx context.Context) string {
	rows, err := texts(ctx, d.pool, "SELECT current_user()")
	if err != nil {
		return sqltext.Literal(d.config.User)
	}
	account := rows[0][0]
	at := strings.LastIndex(account, "@")
	return sqltext.Literal(account[:at]) + "@" + sqltext.Literal(account[at+1:])
}

// backticked quotes a name for a statement that people run in a session of their own.
func backticked(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
