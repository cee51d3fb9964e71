package keyreuse

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

// project returns the description of a result with some columns of a table, and their quoted names.
func project(t *row.Table, columns []int) (result *row.Table, names string) {
	result = &row.Table{Engine: t.Engine}
	var quoted []string
	for i, column := range columns {
		result.Columns = append(result.Columns, t.Columns[column])
		result.Key = append(result.Key, i)
		quoted = append(quoted, sqltext.Quote(t.Columns[column].Name))
	}
	return result, strings.Join(quoted, ", ")
}

// bind returns a placeholder and an argument for each value.
func bind(engine row.Engine, values []row.Value) (placeholders string, args []any) {
	var all []string
	for i, value := range values {
		all = append(all, "$"+strconv.Itoa(i+1))
		args = append(args, sqldialect.Arg(engine, value))
	}
	return strings.Join(all, ", "), args
}

// selectWithKey returns the statement for some columns of at most limit rows that have a key.
func selectWithKey(in rowcheck.Membership, key []row.Value, columns []int, limit int) feed.Select {
	result, selected := project(in.Table, columns)
	_, compared := project(in.Table, in.Key)
	placeholders, args := bind(in.Table.Engine, key)
	sql := fmt.Sprintf("SELECT %s FROM %s WHERE (%s) = (%s) LIMIT %d", selected, sqltext.QuoteTable(in.Table.Identity()), compared, placeholders, limit)
	return feed.Select{Table: result, SQL: sql, Args: args}
}

// maxSummed bounds the work for a key with very many rows.
const maxSummed = 500_000

// sumWithKey returns a hash of some columns of all rows that have a key. It does not depend on
// their order. With more than maxSummed rows, it equals no other.
func sumWithKey(ctx context.Context, s feed.Snapshot, in rowcheck.Membership, key []row.Value, columns []int) (string, error) {
	rows := selectWithKey(in, key, columns, maxSummed+1)
	_, names := project(in.Table, columns)
	aggregate := "sum(hashtextextended(ROW(" + names + ")::text, 0))::text"
	if in.Table.Engine == row.MySQL {
		hash := "conv(left(sha2(json_array(" + names + "), 256), 15), 16, 10)"
		aggregate = "CAST(sum(CAST(" + hash + " AS UNSIGNED)) AS CHAR)"
	}
	if in.Table.Engine == row.SQLite { // It has no hash function, so it returns a line for each row.
		var values []string
		for _, column := range rows.Table.Columns {
			values = append(values, "quote("+sqltext.Quote(column.Name)+")")
		}
		aggregate = "group_concat(json_array(" + strings.Join(values, ", ") + "), char(10))"
	}
	sql := fmt.Sprintf("SELECT %s FROM (%s) r HAVING count(*) BETWEEN 1 AND %d", aggregate, rows.SQL, maxSummed)
	result := &row.Table{Engine: in.Table.Engine, Columns: []row.Column{{Name: "sum", Type: row.Type{Kind: row.Text, Engine: in.Table.Engine}}}}
	found, err := s.Select(ctx, feed.Select{Table: result, SQL: sql, Args: rows.Args})
	if len(found) == 0 {
		return rand.Text(), err
	}
	var sum uint64
	for line := range strings.SplitSeq(found[0][0].Text(), "\n") {
		hash := sha256.Sum256([]byte(line))
		sum += binary.BigEndian.Uint64(hash[:])
	}
	return strconv.FormatUint(sum, 10), nil
}
