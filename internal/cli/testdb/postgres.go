package testdb

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/tidewire/tidewire/internal/db/dburl"
)

const (
	namePrefix = "tidewire_test_"
	// objectInUse is the error for a database whose replication slot is still active.
	objectInUse = "55006"
	dropRetry   = 20 * time.Millisecond
)

// Postgres is a database of its own on a PostgreSQL server.
type Postgres struct{ serverURL, url, name string }

// NewPostgres creates a database on the server of a URL, whose role needs CREATEDB.
func NewPostgres(ctx context.Context, serverURL string) (*Postgres, error) {
	serverURL = dburl.Postgres(serverURL)
	address, err := url.Parse(serverURL)
	if err != nil || address.Scheme != "postgres" && address.Scheme != "postgresql" {
		return nil, errors.New("postgres must be a URL such as postgres://postgres@localhost/postgres")
	}
	name := namePrefix + strings.ToLower(rand.Text())
	address.Path = "/" + name
	db := &Postgres{serverURL: serverURL, url: address.String(), name: name}
	// An option such as dbname would lead the tests to an existing database.
	if cfg, err := pgconn.ParseConfig(db.url); err == nil && cfg.Database != name {
		return nil, errors.New("postgres must name its database in the URL's path, not in an option")
	}
	if _, err := runOn(ctx, serverURL, "CREATE DATABASE "+name, nil); err != nil {
		return nil, fmt.Errorf("creating the test database: %w", err)
	}
	return db, nil
}

// URL implements [Database].
func (db *Postgres) URL() string { return db.url }

// Run implements [Database].
func (db *Postgres) Run(ctx context.Context, sql string, params []any) ([]Row, error) {
	return runOn(ctx, db.url, sql, params)
}

// Remove implements [Database]. It ends the connections that tests have left open.
func (db *Postgres) Remove(ctx context.Context) error {
	for {
		_, err := runOn(ctx, db.serverURL, "DROP DATABASE "+db.name+" WITH (FORCE)", nil)
		if err == nil {
			return nil
		}
		if refused, ok := errors.AsType[*pgconn.PgError](err); !ok || refused.Code != objectInUse {
			return fmt.Errorf("dropping the database %s: %w", db.name, err)
		}
		time.Sleep(dropRetry)
	}
}

// runOn uses a new connection, so that a script's SET does not reach later statements.
func runOn(ctx context.Context, address, sql string, params []any) ([]Row, error) {
	cfg, err := pgconn.ParseConfig(address)
	if err != nil {
		return nil, err
	}
	dburl.DropClientOptions(cfg.RuntimeParams)
	conn, err := pgconn.ConnectConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(ctx) }()
	if len(params) > 0 {
		result := conn.ExecParams(ctx, sql, textsOf(params), nil, nil, nil).Read()
		return rowsOf(result), result.Err
	}
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 {
		return nil, err
	}
	return rowsOf(results[len(results)-1]), nil
}

func textsOf(params []any) [][]byte {
	texts := make([][]byte, len(params))
	for i, value := range params {
		switch v := value.(type) {
		case nil:
		case string:
			texts[i] = []byte(v)
		default:
			texts[i], _ = json.Marshal(v) // It was decoded from JSON.
		}
	}
	return texts
}

func rowsOf(result *pgconn.Result) (rows []Row) {
	for _, texts := range result.Rows {
		row := Row{}
		for i, field := range result.FieldDescriptions {
			row[field.Name] = valueOf(field.DataTypeOID, texts[i])
		}
		rows = append(rows, row)
	}
	return rows
}

func valueOf(oid uint32, text []byte) any {
	if text == nil {
		return nil
	}
	switch oid {
	case pgtype.BoolOID:
		return string(text) == "t"
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID:
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && isExact(n) {
			return n
		}
	case pgtype.Float4OID, pgtype.Float8OID:
		return floatValue(string(text))
	case pgtype.JSONOID, pgtype.JSONBOID:
		return json.RawMessage(text)
	}
	return string(text)
}
