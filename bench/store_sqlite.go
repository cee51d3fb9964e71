package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// sqliteStore works on copies of a file. It is another process than the server, which therefore
// finds its commits by polling.
type sqliteStore struct {
	dir  string
	conn *sqlite3.Conn
}

func startSQLiteStore(ctx context.Context, schema string) (*sqliteStore, error) {
	if err := buildCurrent(ctx); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "tidewire-bench-")
	if err != nil {
		return nil, err
	}
	s := &sqliteStore{dir: dir}
	s.conn, err = sqlite3.Open("file:" + s.template() + "?_pragma=foreign_keys(off)&_pragma=synchronous(off)")
	if err == nil {
		err = s.conn.Exec("BEGIN; " + schema + "; ANALYZE; COMMIT")
	}
	if err != nil {
		s.stop()
		return nil, err
	}
	return s, nil
}

func (s *sqliteStore) template() string { return filepath.Join(s.dir, "template.db") }

func (s *sqliteStore) stop() {
	_ = s.conn.Close()
	_ = os.RemoveAll(s.dir)
}

func (s *sqliteStore) reset(context.Context) (string, error) {
	if err := s.conn.Close(); err != nil {
		return "", err
	}
	data, err := os.ReadFile(s.template())
	if err != nil {
		return "", err
	}
	// A new folder leaves behind the write-ahead log of the last copy.
	dir, err := os.MkdirTemp(s.dir, "copy")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "tracker.db")
	if err := os.WriteFile(path, data, 0o644); err != nil {
		return "", err
	}
	s.conn, err = sqlite3.Open("file:" + path + "?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_pragma=synchronous(off)")
	return "sqlite:" + path, err
}

func (s *sqliteStore) commit(_ context.Context, statements ...statement) (err error) {
	tx, err := s.conn.BeginImmediate()
	if err != nil {
		return err
	}
	defer tx.End(&err)
	for _, st := range statements {
		if err := s.exec(st); err != nil {
			return fmt.Errorf("%s: %w", st.sql, err)
		}
	}
	return nil
}

func (s *sqliteStore) exec(st statement) error {
	stmt, _, err := s.conn.Prepare(strings.ReplaceAll(st.sql, "$", "?"))
	if err != nil {
		return err
	}
	defer func() { _ = stmt.Close() }()
	for i, arg := range st.args {
		// The affinity of each column turns the text of a number back into one.
		if err := stmt.BindText(i+1, fmt.Sprint(arg)); err != nil {
			return err
		}
	}
	return stmt.Exec()
}

func (s *sqliteStore) query(_ context.Context, sql string) ([]record, error) {
	stmt, _, err := s.conn.Prepare(sql)
	if err != nil {
		return nil, err
	}
	defer func() { _ = stmt.Close() }()
	var records []record
	values := make([]any, stmt.ColumnCount())
	for stmt.Step() {
		if err := stmt.Columns(values...); err != nil {
			return nil, err
		}
		r := record{}
		for i, value := range values {
			r[stmt.ColumnName(i)] = value
		}
		records = append(records, r)
	}
	if err := stmt.Err(); err != nil {
		return nil, err
	}
	return asDecoded(records)
}

// work is not known. SQLite runs inside the server, whose CPU time includes it.
func (s *sqliteStore) work(context.Context) (databaseWork, error) {
	return databaseWork{math.NaN(), math.NaN(), math.NaN()}, nil
}
