package mysql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	driver "github.com/go-sql-driver/mysql"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// The numbers of the server's errors that only writes tell apart.
const (
	errDuplicate    = 1062
	errColumnDenied = 1143
	errOutOfRange   = 1264
	errWrongTime    = 1292
	errTooLong      = 1406
	errDeadlock     = 1213
	errSignal       = 1644
)

// constraintKinds has the errors whose SQLSTATE does not tell which kind of constraint has failed.
var constraintKinds = map[uint16]string{
	errDuplicate: mutation.Unique, 1586: mutation.Unique, 1761: mutation.Unique, 1762: mutation.Unique,
	1048: mutation.NotNull, 1364: mutation.NotNull,
	1216: mutation.ForeignKey, 1217: mutation.ForeignKey, 1451: mutation.ForeignKey, 1452: mutation.ForeignKey,
	3819: mutation.Check, 4025: mutation.Check,
	1265: mutation.Value, 1366: mutation.Value, // A value is malformed.
	1267: mutation.Value, 3988: mutation.Value, // The column's character set lacks a character.
	1118: mutation.Value, 1153: mutation.Value, 3157: mutation.Value, // A value is too large or too deep.
}

// passingErrors say nothing about the write, which may succeed later.
var passingErrors = []uint16{
	errLockTimeout, 3572, 3058, // A lock was not granted.
	1290, 1792, 1836, // The server is read-only, as after a failover.
	1053, 1317, 1927, 4031, // The statement or its session was ended.
	1021, 1041, 1114, errTooManyPrepared, // The server lacks space, memory or prepared statements.
}

// isOutage reports whether the server could not be reached, or could not write for now.
func isOutage(err error) bool {
	_, ofNetwork := errors.AsType[*net.OpError](err)
	marked, isMarked := errors.AsType[*wire.Error](err)
	return ofNetwork || isMarked && marked.Code == wire.CodeDatabaseUnavailable || slices.Contains(passingErrors, number(err)) ||
		errors.Is(err, driver.ErrInvalidConn) || errors.Is(err, sqldriver.ErrBadConn) || errors.Is(err, sql.ErrConnDone)
}

// explain says what an error means for the write.
func explain(err error) error {
	_, refused := errors.AsType[*mutation.Refusal](err)
	_, marked := errors.AsType[*wire.Error](err)
	raised, ofServer := errors.AsType[*driver.MySQLError](err)
	switch {
	case refused || marked:
		return err
	case isOutage(err):
		return mutation.Unavailable(fmt.Errorf("mysql: %w", err))
	case errors.Is(err, driver.ErrPktTooLarge):
		return mutation.Constraint(mutation.Value, err)
	case !ofServer:
		return err
	case raised.Number == errDeadlock:
		return fmt.Errorf("%w: %w", mutation.ErrAgain, err)
	case raised.Number == errSignal || string(raised.SQLState[:2]) == "45":
		return mutation.Raise(raised.Message, err)
	case constraintKinds[raised.Number] != "":
		return mutation.Constraint(constraintKinds[raised.Number], err)
	case sqlinfo.DependsOnData(string(raised.SQLState[:])):
		return mutation.Constraint(mutation.Value, err)
	}
	return err
}

// The protocol has no fields for the subject of an error, so these find it in the message. They
// rely only on quotes and SQL, which all languages of the server keep.
var (
	lastQuotedName  = regexp.MustCompile("['`\"]([^'`\"]+)['`\"][^'`\"]*$")
	firstQuotedName = regexp.MustCompile("['`\"]([^'`\"]+)['`\"]")
	violatedKey     = regexp.MustCompile("[`\"]([^`\"]+)[`\"], CONSTRAINT .* FOREIGN KEY (\\(.*?\\))")
)

// withColumns adds the columns to the error of a constraint, or of a value that does not fit.
func (tx *writeTx) withColumns(ctx context.Context, err error) error {
	raised, ofServer := errors.AsType[*driver.MySQLError](err)
	table := targetOf(tx.rejected)
	if !ofServer || table == "" {
		return err
	}
	// mentions is SQL that names the columns.
	var mentions string
	switch kind := constraintKinds[raised.Number]; {
	case kind == mutation.NotNull || raised.Number == errTooLong:
		mentions = sqltext.Quote(submatch(firstQuotedName, raised.Message))
	case raised.Number == errOutOfRange || raised.Number == errWrongTime:
		mentions = sqltext.Quote(submatch(lastQuotedName, raised.Message))
	case kind == mutation.ForeignKey:
		if key := violatedKey.FindStringSubmatch(raised.Message); key != nil {
			table, mentions = key[1], key[2]
		}
	case raised.Number == errDuplicate:
		const columns = `SELECT concat('"', column_name, '"') FROM information_schema.statistics
			WHERE table_schema = database() AND table_name = ? AND index_name = ?`
		index := strings.TrimPrefix(submatch(lastQuotedName, raised.Message), table+".") // MariaDB omits the table.
		mentions = tx.joined(ctx, columns, table, index)
	case kind == mutation.Check:
		const clause = `SELECT check_clause FROM information_schema.check_constraints
			WHERE constraint_schema = database() AND constraint_name = ?`
		mentions = tx.joined(ctx, clause, strings.TrimPrefix(submatch(firstQuotedName, raised.Message), table+"."))
	default:
		return err
	}
	return &sqltx.Violation{Err: err, Columns: tx.mentioned(ctx, table, mentions)}
}

func submatch(pattern *regexp.Regexp, message string) string {
	if found := pattern.FindStringSubmatch(message); found != nil {
		return found[1]
	}
	return ""
}

// joined returns the texts that a query selects. After a failure, the error only lacks its columns.
func (tx *writeTx) joined(ctx context.Context, query string, args ...any) (all string) {
	rows, _ := texts(ctx, tx.conn, query, args...)
	for _, r := range rows {
		all += r[0] + " "
	}
	return all
}

// mentioned returns the columns of a table whose names some SQL quotes.
func (tx *writeTx) mentioned(ctx context.Context, table, mentions string) (columns []sqltx.Column) {
	tokens := sqltext.Significant(mentions, sqltext.DialectOf(row.MySQL))
	all, _ := texts(ctx, tx.conn, `SELECT column_name, column_key FROM information_schema.columns
		WHERE table_schema = database() AND table_name = ? ORDER BY ordinal_position`, table)
	for _, c := range all {
		if slices.ContainsFunc(tokens, func(t sqltext.Token) bool { return t.Kind == sqltext.QuotedName && t.Names(c[0]) }) {
			columns = append(columns, sqltx.Column{Table: row.Name{Schema: "public", Table: table}, Origin: c[0], Key: c[1] == "PRI"})
		}
	}
	return columns
}

// targetOf returns the table that a plain INSERT, UPDATE or DELETE changes, and otherwise "".
func targetOf(statement string) string {
	tokens := sqltext.Significant(statement, sqltext.DialectOf(row.MySQL))
	switch {
	case len(tokens) > 2 && (tokens[1].Is("into") || tokens[1].Is("from")):
		tokens = tokens[2:]
	case len(tokens) > 2 && tokens[0].Is("update"):
		tokens = tokens[1:]
	default:
		return ""
	}
	if len(tokens) > 2 && tokens[1].Is(".") {
		return tokens[2].Text
	}
	return tokens[0].Text
}
