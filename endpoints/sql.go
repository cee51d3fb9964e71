package endpoints

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net/url"
	"strings"
)

// Open is [sql.Open] for a database whose statements are recorded. Open only the database that
// Tidewire follows this way.
func Open(driverName, dataSourceName string) (*sql.DB, error) {
	plain, err := sql.Open(driverName, dataSourceName)
	if err != nil {
		return nil, err
	}
	defer func() { _ = plain.Close() }() // It has made no connection.
	var inner driver.Connector = sourceConnector{plain.Driver(), dataSourceName}
	if d, ok := plain.Driver().(driver.DriverContext); ok {
		if inner, err = d.OpenConnector(dataSourceName); err != nil {
			return nil, err
		}
	}
	return sql.OpenDB(connector{inner, databaseOf(driverName, dataSourceName)}), nil
}

// databaseOf returns the percent-encoded database of a MySQL source, such as user@/shop?tls=true.
// Another database of that server may have tables of the same names.
func databaseOf(driverName, source string) string {
	if driverName != "mysql" {
		return ""
	}
	escaped, _, _ := strings.Cut(source[strings.LastIndex(source, "/")+1:], "?")
	name, _ := url.PathUnescape(escaped) // The driver rejects a name that is not valid.
	return url.PathEscape(name)
}

// Connector returns a connector for [sql.OpenDB] that records the statements of another. In
// [sql.Conn.Raw], its connections have a method Unwrap() driver.Conn, which returns the driver's.
func Connector(inner driver.Connector) driver.Connector { return connector{Connector: inner} }

type sourceConnector struct {
	driver driver.Driver
	source string
}

func (c sourceConnector) Driver() driver.Driver { return c.driver }
func (c sourceConnector) Connect(context.Context) (driver.Conn, error) {
	return c.driver.Open(c.source)
}

type connector struct {
	driver.Connector
	database string // see databaseOf
}

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	full, ok := inner.(contextConn)
	if !ok {
		return nil, errors.Join(errors.New("tidewire: the database driver does not take contexts"), inner.Close())
	}
	return &conn{contextConn: full, database: c.database}, nil
}

func (c connector) Close() error {
	if closer, ok := c.Connector.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}

// contextConn and contextStmt are what a driver needs for statements to reach their requests.
type (
	contextConn interface {
		driver.Conn
		driver.ConnBeginTx
		driver.ConnPrepareContext
	}
	contextStmt interface {
		driver.Stmt
		driver.StmtExecContext
		driver.StmtQueryContext
	}
)

// conn has every optional method. Where the driver lacks one, it does what database/sql would.
type conn struct {
	contextConn
	database string
	// txContext is that of the open transaction, whose statements often get none of their own.
	txContext context.Context
}

func (c *conn) Unwrap() driver.Conn { return c.contextConn }

func (c *conn) record(ctx context.Context, query call, named []driver.NamedValue) {
	if ctx.Value(recordingKey{}) == nil && c.txContext != nil {
		ctx = c.txContext
	}
	args := make([]any, len(named))
	for i, arg := range named {
		args[i] = arg.Value
		if arg.Name != "" { // Its position says nothing.
			args[i] = anyValue
		}
	}
	query.args = args
	query.database = c.database
	record(ctx, query)
}

func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	queryer, ok := c.contextConn.(driver.QueryerContext)
	if !ok {
		return nil, driver.ErrSkip
	}
	c.record(ctx, call{sql: query, returnsRows: true}, args)
	return queryer.QueryContext(ctx, query, args)
}

func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	execer, ok := c.contextConn.(driver.ExecerContext)
	if !ok {
		return nil, driver.ErrSkip
	}
	c.record(ctx, call{sql: query}, args)
	return execer.ExecContext(ctx, query, args)
}

func (c *conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	inner, err := c.contextConn.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	full, ok := inner.(contextStmt)
	if !ok {
		return nil, errors.Join(errors.New("tidewire: the driver's statements do not take contexts"), inner.Close())
	}
	return stmt{full, c, query}, nil
}

func (c *conn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	inner, err := c.contextConn.BeginTx(ctx, opts)
	if err != nil {
		return nil, err
	}
	c.txContext = ctx
	return tx{inner, c}, nil
}

func (c *conn) CheckNamedValue(value *driver.NamedValue) error {
	if checker, ok := c.contextConn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(value)
	}
	return driver.ErrSkip
}

func (c *conn) Ping(ctx context.Context) error {
	if pinger, ok := c.contextConn.(driver.Pinger); ok {
		return pinger.Ping(ctx)
	}
	return nil
}

func (c *conn) ResetSession(ctx context.Context) error {
	if resetter, ok := c.contextConn.(driver.SessionResetter); ok {
		return resetter.ResetSession(ctx)
	}
	return nil
}

func (c *conn) IsValid() bool {
	validator, ok := c.contextConn.(driver.Validator)
	return !ok || validator.IsValid()
}

type tx struct {
	driver.Tx
	conn *conn
}

func (t tx) Commit() error {
	t.conn.txContext = nil
	return t.Tx.Commit()
}

func (t tx) Rollback() error {
	t.conn.txContext = nil
	return t.Tx.Rollback()
}

type stmt struct {
	contextStmt
	conn  *conn
	query string
}

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	s.conn.record(ctx, call{sql: s.query, returnsRows: true}, args)
	return s.contextStmt.QueryContext(ctx, args)
}

func (s stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	s.conn.record(ctx, call{sql: s.query}, args)
	return s.contextStmt.ExecContext(ctx, args)
}

func (s stmt) CheckNamedValue(value *driver.NamedValue) error {
	if checker, ok := s.contextStmt.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(value)
	}
	return s.conn.CheckNamedValue(value)
}
