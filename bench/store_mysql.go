package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"

	_ "github.com/go-sql-driver/mysql" // The driver "mysql".
)

// mysqlStore works in a database of its own. MySQL cannot copy one, so each reset loads the rows.
type mysqlStore struct {
	addr, name string
	schema     string
	pool       *sql.DB
	conn       *sql.Conn
}

func startMySQLStore(ctx context.Context, schema string) (*mysqlStore, error) {
	if err := buildCurrent(ctx); err != nil {
		return nil, err
	}
	s := &mysqlStore{addr: os.Getenv("TIDEWIRE_TEST_MYSQL"), name: fmt.Sprint("tracker_", os.Getpid()), schema: schema}
	if s.addr == "" {
		return nil, errors.New("-database mysql needs the server of scripts/test-mysql, as in: scripts/test-mysql mysql-8.4 go -C bench run . …")
	}
	var err error
	s.pool, err = sql.Open("mysql", "root@tcp("+s.addr+")/?multiStatements=true&interpolateParams=true")
	if err != nil {
		return nil, err
	}
	s.conn, err = s.pool.Conn(ctx)
	return s, err
}

func (s *mysqlStore) stop() {
	_, _ = s.conn.ExecContext(context.Background(), "DROP DATABASE IF EXISTS "+s.name)
	_ = s.conn.Close()
	_ = s.pool.Close()
}

func (s *mysqlStore) reset(ctx context.Context) (string, error) {
	// Only MySQL runs the first comment, and only MariaDB the second.
	const deepRecursion = "/*!80000 cte_max_recursion_depth = 200000, */ /*M! max_recursive_iterations = 200000, */"
	_, err := s.conn.ExecContext(ctx, strings.Join([]string{
		"DROP DATABASE IF EXISTS " + s.name,
		"CREATE DATABASE " + s.name + " COLLATE utf8mb4_unicode_ci",
		"USE " + s.name,
		"SET " + deepRecursion + " sql_mode = 'PIPES_AS_CONCAT,STRICT_ALL_TABLES', foreign_key_checks = 0, sql_log_bin = 0",
		s.schema,
		"SET foreign_key_checks = 1, sql_log_bin = 1",
	}, ";\n"))
	return "mysql://root@" + s.addr + "/" + s.name, err
}

var numberedParameter = regexp.MustCompile(`\$\d+`)

// commit takes one round trip, as it does on PostgreSQL.
func (s *mysqlStore) commit(ctx context.Context, statements ...statement) error {
	script := "BEGIN; "
	var args []any
	for _, st := range statements {
		text, ignoresConflicts := strings.CutSuffix(st.sql, " ON CONFLICT DO NOTHING")
		if ignoresConflicts {
			text = strings.Replace(text, "INSERT", "INSERT IGNORE", 1)
		}
		script += numberedParameter.ReplaceAllStringFunc(text, func(parameter string) string {
			n, _ := strconv.Atoi(parameter[1:]) // The pattern has matched digits.
			args = append(args, st.args[n-1])
			return "?"
		}) + "; "
	}
	_, err := s.conn.ExecContext(ctx, script+"COMMIT", args...)
	return err
}

func (s *mysqlStore) query(ctx context.Context, text string) ([]record, error) {
	rows, err := s.conn.QueryContext(ctx, text)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	cells, targets := make([]any, len(names)), make([]any, len(names))
	for i := range cells {
		targets[i] = &cells[i]
	}
	var records []record
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		r := record{}
		for i, name := range names {
			r[name] = cells[i]
			if bytes, isText := cells[i].([]byte); isText {
				r[name] = string(bytes)
			}
		}
		records = append(records, r)
	}
	if err := rows.Err(); err != nil {
		return nil, err
	}
	return asDecoded(records)
}

// work counts the executions of prepared statements, which are Tidewire's reads and writes of rows.
// The application prepares none. CPU and rows are not known, because one process serves both.
func (s *mysqlStore) work(ctx context.Context) (databaseWork, error) {
	work := databaseWork{cpuMs: math.NaN(), rows: math.NaN()}
	counter := s.conn.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'Com_stmt_execute'")
	err := counter.Scan(new(string), &work.statements)
	return work, err
}
