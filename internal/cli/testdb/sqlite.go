package testdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/ext/fts5"
)

const busyTimeout = 30 * time.Second

// SQLite is a file in a temporary folder.
type SQLite struct{ path string }

// NewSQLite creates an empty file.
func NewSQLite() (*SQLite, error) {
	folder, err := os.MkdirTemp("", "tidewire-test-")
	if err != nil {
		return nil, err
	}
	db := &SQLite{filepath.Join(folder, "test.db")}
	if err := os.WriteFile(db.path, nil, 0o600); err != nil {
		return nil, errors.Join(err, os.RemoveAll(folder))
	}
	return db, nil
}

// URL implements [Database].
func (db *SQLite) URL() string { return "sqlite:" + db.path }

// Remove implements [Database].
func (db *SQLite) Remove(context.Context) error { return os.RemoveAll(filepath.Dir(db.path)) }

// Run implements [Database].
func (db *SQLite) Run(ctx context.Context, sql string, params []any) (rows []Row, err error) {
	conn, err := sqlite3.OpenFlags(db.path, sqlite3.OPEN_READWRITE)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	conn.SetInterrupt(ctx)
	if err := errors.Join(fts5.Register(conn), conn.BusyTimeout(busyTimeout), conn.Exec("PRAGMA synchronous = OFF")); err != nil {
		return nil, err
	}
	for sql != "" {
		var stmt *sqlite3.Stmt
		stmt, sql, err = conn.Prepare(sql)
		if err != nil || stmt == nil { // Only comments and spaces are left if there is no statement.
			return rows, err
		}
		rows, err = runStatement(stmt, params)
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

func runStatement(stmt *sqlite3.Stmt, params []any) (rows []Row, err error) {
	defer func() { _ = stmt.Close() }() // It only repeats the error of the last step.
	if stmt.BindCount() != len(params) {
		return nil, fmt.Errorf("the statement has %d parameters, but %d values were given", stmt.BindCount(), len(params))
	}
	for i, value := range params {
		index := stmt.BindIndex(fmt.Sprint("$", i+1))
		if index == 0 {
			return nil, fmt.Errorf("the statement has no parameter $%d", i+1)
		}
		if err := bind(stmt, index, value); err != nil {
			return nil, err
		}
	}
	for stmt.Step() {
		row := Row{}
		for i := range stmt.ColumnCount() {
			row[stmt.ColumnName(i)] = columnValue(stmt, i)
		}
		rows = append(rows, row)
	}
	return rows, stmt.Err()
}

func bind(stmt *sqlite3.Stmt, index int, value any) error {
	switch v := value.(type) {
	case nil:
		return stmt.BindNull(index)
	case bool:
		return stmt.BindBool(index, v)
	case string:
		return stmt.BindText(index, v)
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return stmt.BindInt64(index, n)
		}
		f, err := v.Float64()
		return errors.Join(err, stmt.BindFloat(index, f))
	}
	return stmt.BindJSON(index, value)
}

func columnValue(stmt *sqlite3.Stmt, i int) any {
	switch stmt.ColumnType(i) {
	case sqlite3.NULL:
		return nil
	case sqlite3.INTEGER:
		if n := stmt.ColumnInt64(i); isExact(n) {
			return n
		}
	case sqlite3.FLOAT:
		return floatValue(strconv.FormatFloat(stmt.ColumnFloat(i), 'g', -1, 64))
	case sqlite3.BLOB:
		return stmt.ColumnBlob(i, nil)
	}
	return stmt.ColumnText(i)
}

// floatValue returns a number, or the text of an infinity or NaN, which JSON does not have.
func floatValue(text string) any {
	if json.Valid([]byte(text)) {
		return json.Number(text)
	}
	return text
}
