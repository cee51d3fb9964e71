package testdb

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// MySQL is a database of its own on a MySQL or MariaDB server.
type MySQL struct {
	url    string
	config *mysql.Config
}

// driverTLS has the driver's names of the modes that need no certificate files.
var driverTLS = map[dburl.TLSMode]string{
	dburl.TLSDisabled: "false", dburl.TLSPreferred: "preferred", dburl.TLSRequired: "skip-verify", dburl.TLSVerifyIdentity: "true",
}

// NewMySQL creates a database on the server of a URL, whose user must be allowed to do that.
func NewMySQL(ctx context.Context, serverURL string) (*MySQL, error) {
	address, err := url.Parse(serverURL)
	if err != nil || address.Host == "" || !dburl.IsMySQL(serverURL) {
		return nil, errors.New("mysql must be a URL such as mysql://root@localhost")
	}
	address.Path = "/" + namePrefix + strings.ToLower(rand.Text())
	parsed, err := dburl.ParseMySQL(address.String())
	if err != nil {
		return nil, fmt.Errorf("mysql: %w", err)
	}
	if driverTLS[parsed.TLS] == "" || parsed.CA+parsed.Key != "" {
		return nil, errors.New("mysql: a test server takes no certificate files and no VERIFY_CA")
	}
	config := mysql.NewConfig()
	config.User = parsed.User
	config.Passwd = parsed.Password
	config.Net = parsed.Network
	config.Addr = parsed.Address
	config.TLSConfig = driverTLS[parsed.TLS]
	config.MultiStatements = true
	db := &MySQL{url: address.String(), config: config}
	if _, err := db.Run(ctx, "CREATE DATABASE "+parsed.Database, nil); err != nil {
		return nil, fmt.Errorf("creating the test database: %w", err)
	}
	config.DBName = parsed.Database
	return db, nil
}

// URL implements [Database].
func (db *MySQL) URL() string { return db.url }

// Remove implements [Database].
func (db *MySQL) Remove(ctx context.Context) error {
	if _, err := db.Run(ctx, "DROP DATABASE "+db.config.DBName, nil); err != nil {
		return fmt.Errorf("dropping the database %s: %w", db.config.DBName, err)
	}
	return nil
}

// Run implements [Database], except that it returns the rows of the last statement that has a
// result. It uses a new session with the server's defaults, as a migration tool would.
func (db *MySQL) Run(ctx context.Context, text string, params []any) (rows []Row, err error) {
	text, args, err := positional(text, params)
	if err != nil {
		return nil, err
	}
	connector, err := mysql.NewConnector(db.config)
	if err != nil {
		return nil, err
	}
	session := sql.OpenDB(connector)
	defer func() { _ = session.Close() }()
	results, err := session.QueryContext(ctx, text, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = results.Close() }()
	for more := true; more; more = results.NextResultSet() {
		rows, err = mysqlRows(results)
		if err != nil {
			return nil, err
		}
	}
	return rows, results.Err()
}

// positional replaces each $n by a question mark, and returns the values in their order.
func positional(text string, params []any) (_ string, args []any, err error) {
	if len(params) == 0 {
		return text, nil, nil
	}
	var out strings.Builder
	from := 0
	for _, t := range sqltext.Significant(text, sqltext.SQLite) { // SQLite has backticks too.
		if t.Kind != sqltext.Param {
			continue
		}
		n, err := strconv.Atoi(t.Text)
		if err != nil || n < 1 || n > len(params) {
			return "", nil, fmt.Errorf("the statement has the parameter %s, but %d values were given", t.Raw, len(params))
		}
		args = append(args, mysqlArgument(params[n-1]))
		out.WriteString(text[from:t.Pos] + "?")
		from = t.End()
	}
	return out.String() + text[from:], args, nil
}

func mysqlArgument(value any) any {
	switch v := value.(type) {
	case nil, bool, string:
		return v
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
	}
	text, _ := json.Marshal(value) // It was decoded from JSON.
	return string(text)
}

func mysqlRows(results *sql.Rows) (rows []Row, err error) {
	columns, err := results.ColumnTypes()
	if err != nil {
		return nil, err
	}
	texts, targets := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range texts {
		targets[i] = &texts[i]
	}
	for results.Next() {
		if err := results.Scan(targets...); err != nil {
			return nil, err
		}
		row := Row{}
		for i, c := range columns {
			row[c.Name()] = mysqlValue(c.DatabaseTypeName(), texts[i])
		}
		rows = append(rows, row)
	}
	return rows, results.Err()
}

func mysqlValue(typeName string, text sql.NullString) any {
	switch {
	case !text.Valid:
		return nil
	case strings.HasSuffix(typeName, "INT"):
		if n, err := strconv.ParseInt(text.String, 10, 64); err == nil && isExact(n) {
			return n
		}
	case typeName == "FLOAT", typeName == "DOUBLE":
		return floatValue(text.String)
	case typeName == "JSON":
		return json.RawMessage(text.String)
	case strings.HasSuffix(typeName, "BLOB"), strings.HasSuffix(typeName, "BINARY"):
		return []byte(text.String)
	}
	return text.String
}
