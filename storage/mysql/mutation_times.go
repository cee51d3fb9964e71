package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	protocol "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// A text such as 2027-06-01T12:00:00+02:00 is an instant where a statement takes a time, and must
// stay as it is elsewhere. MySQL would convert it to the session's zone, which may not be the
// application's, so it is asked which parameters are times. MariaDB cannot tell that. It drops the
// offset with a warning or an error, and the write is then refused.

// typesLifetime is how long a connection uses the types of a statement's parameters.
const typesLifetime = time.Minute

var timeWithOffset = regexp.MustCompile(`^\d{4}-\d\d-\d\d[T ][\d:.]+ ?(Z|[+-][\d:]+)$`)

func hasOffset(arg any) bool {
	text, _ := arg.(string)
	return timeWithOffset.MatchString(text)
}

// executeWithOffsets runs a prepared statement. args are in the order of its question marks.
func (tx *writeTx) executeWithOffsets(
	ctx context.Context, statement string, args []any,
) (sql.Result, error) {
	p := tx.conn.prepared[statement]
	if tx.d.maria {
		result, err := p.ExecContext(ctx, args...)
		warnings, failure := texts(ctx, tx.conn, "SHOW WARNINGS")
		for _, w := range warnings {
			// A value was cut, or is no valid time. Rounding a number is only a note.
			if w[0] != "Note" && (w[1] == "1265" || w[1] == "1292") {
				return nil, errOffset(args[slices.IndexFunc(args, hasOffset)])
			}
		}
		tx.overshadowed = result
		return result, cmp.Or(err, failure)
	}
	streams := tx.d.feed.streams.Load() // Each migration of a followed table begins a new one.
	if time.Since(p.typedAt) > typesLifetime || p.typedIn != streams {
		err := tx.d.whileDescribing(ctx, func() (err error) {
			p.takesTime, err = tx.d.timePlaces(ctx, statement)
			return err
		})
		if err != nil {
			return nil, mutation.Unavailable(fmt.Errorf("mysql: typing a statement: %w", err))
		}
		p.typedAt = time.Now()
		p.typedIn = streams
	}
	for i, takesTime := range p.takesTime {
		if !takesTime || !hasOffset(args[i]) {
			continue
		}
		at, isInstant := timeformat.ParseInstant(strings.Replace(args[i].(string), " ", "T", 1))
		if !isInstant {
			return nil, errOffset(args[i])
		}
		args[i] = tx.d.zones.argument(at)
	}
	return p.ExecContext(ctx, args...)
}

// withRowCount puts a result's number of rows in place of each ROW_COUNT() of a statement.
func withRowCount(statement string, previous sql.Result) string {
	count, _ := previous.RowsAffected() // The driver has it in memory.
	tokens := sqltext.Significant(statement, sqltext.SQLite)
	for i := len(tokens) - 3; i >= 0; i-- {
		if tokens[i].Is("row_count") && tokens[i+1].Is("(") {
			statement = fmt.Sprint(statement[:tokens[i].Pos], count, statement[tokens[i+2].End():])
		}
	}
	return statement
}

func errOffset(text any) error {
	const format = "the database cannot read %q as a time: declare that input with " +
		"type: timestamptz, and send it as in 2027-01-31T12:00:00Z"
	return &mutation.Refusal{Code: wire.CodeInputInvalid, Message: fmt.Sprintf(format, text)}
}

// timePlaces reports for each question mark whether MySQL takes it for a time. The driver discards
// those types, so the replication library prepares the statement on a connection of its own.
func (d *Database) timePlaces(ctx context.Context, statement string) (takesTime []bool, _ error) {
	ctx, hangUp := context.WithTimeout(ctx, connectTimeout)
	defer hangUp()
	secure := func(c *client.Conn) error {
		c.SetTLSConfig(d.negotiatedTLS())
		return nil
	}
	c, err := client.ConnectWithDialer(ctx, d.config.Net, d.config.Addr,
		d.config.User, d.config.Passwd, d.config.DBName, d.dialOnce(ctx), secure)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Quit() }()
	setup := "SET lock_wait_timeout = 1, sql_mode = " + sessionVariables["sql_mode"]
	if _, err := c.Execute(setup); err != nil {
		return nil, err
	}
	text, _ := rewrite(statement, d.config.DBName)
	prepared, err := c.Prepare(text)
	if err != nil {
		return nil, err
	}
	fields, err := prepared.GetParamFields()
	for _, f := range fields {
		takesTime = append(takesTime, slices.Contains(timeTypes, f.Type))
	}
	return takesTime, err
}

var timeTypes = []byte{
	protocol.MYSQL_TYPE_DATETIME, protocol.MYSQL_TYPE_TIMESTAMP,
	protocol.MYSQL_TYPE_DATE, protocol.MYSQL_TYPE_TIME,
}
