// Package sqlitelog searches the change log of an SQLite database for deletions.
//
// Triggers write that log also while no node runs, so it has changes that no feed has delivered.
// Package storage/sqlite describes its tables. Entries from before a table's last migration cannot
// be read, and neither can those that have been pruned.
package sqlitelog

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// The kinds of entries, as the column op stores them.
const (
	OpCut = iota
	OpInsert
	OpUpdate
	OpDelete
	OpReplaced
)

// UndoneMigration is the reason of a cut that leaves the definitions of all tables as they were.
const UndoneMigration = "the schema was altered and altered back"

const (
	// recentDeletions is how many of the newest deletions are never minor.
	recentDeletions = 10_000
	pageSize        = 256
)

// Position returns the position behind an entry.
func Position(id int64) feed.Position { return feed.Position(fmt.Sprintf("%016x", id)) }

// idOf returns zero for the empty position.
func idOf(p feed.Position) int64 {
	id, _ := strconv.ParseInt(string(p), 16, 64)
	return id
}

// entriesOfTable selects, as c, the entries of the table that the first argument names.
const entriesOfTable = `FROM main._tidewire_changes c WHERE c.def = (SELECT def FROM main._tidewire_tables WHERE name = ?1)`

// freesKey returns the condition that the entry c leaves its key without a row. Beside a DELETE,
// that is an update of the key, or an OR REPLACE by a row with another key.
func freesKey(t *row.Table) string {
	var keptByUpdate, keptByInsert []string
	for _, k := range t.Key {
		keptByUpdate = append(keptByUpdate, fmt.Sprintf("c.v%d IS c.v%d", k, len(t.Columns)+k))
		keptByInsert = append(keptByInsert, fmt.Sprintf("cause.v%d IS c.v%d", k, k))
	}
	isUpsert := fmt.Sprintf(
		"SELECT cause.op = %d AND %s FROM main._tidewire_changes cause WHERE cause.id > c.id AND cause.op <> %d ORDER BY cause.id LIMIT 1",
		OpInsert, strings.Join(keptByInsert, " AND "), OpReplaced)
	return fmt.Sprintf("CASE c.op WHEN %d THEN 1 WHEN %d THEN NOT (%s) WHEN %d THEN (%s) IS NOT 1 ELSE 0 END",
		OpDelete, OpUpdate, strings.Join(keptByUpdate, " AND "), OpReplaced, isUpsert)
}

// hasRow returns the condition that the table now has a row with the key of the entry c.
func hasRow(t *row.Table) string {
	var sameKey []string
	for _, k := range t.Key {
		sameKey = append(sameKey, fmt.Sprintf("present.%s = c.v%d", sqltext.Quote(t.Columns[k].Name), k))
	}
	return fmt.Sprintf("EXISTS (SELECT 1 FROM %s present WHERE %s)", sqltext.QuoteTable(t.Name), strings.Join(sameKey, " AND "))
}

var integer = row.Column{Name: "number", Type: row.Type{Kind: row.Int, Engine: row.SQLite}}

// number runs a statement that returns one integer. It returns zero for NULL.
func number(ctx context.Context, s feed.Snapshot, sql string, args ...any) (int64, error) {
	rows, err := s.Select(ctx, feed.Select{Table: &row.Table{Engine: row.SQLite, Columns: []row.Column{integer}}, SQL: sql, Args: args})
	if err != nil {
		return 0, err
	}
	return rows[0][0].Int(), nil
}

// Entry is the deletion or the insert of a row.
type Entry struct {
	Position feed.Position
	Op       feed.Op
	Row      row.Row
	// IsMinor marks a deletion that many others have followed, and whose key has no row now.
	IsMinor bool
}

// Reuses visits, in their order, the deletions from a table between two positions, and the inserts
// that take the keys of those that are not minor.
func Reuses(ctx context.Context, s feed.Snapshot, t *row.Table, after, upTo feed.Position, visit func(Entry) error) error {
	const inRange = entriesOfTable + " AND c.id >= ?2 AND c.id <= ?3"
	recentSQL := fmt.Sprintf("SELECT min(id) FROM (SELECT c.id %s AND %s ORDER BY c.id DESC LIMIT %d)", inRange, freesKey(t), recentDeletions)
	recent, err := number(ctx, s, recentSQL, t.Table, idOf(after)+1, idOf(upTo))
	if err != nil || recent == 0 {
		return err
	}
	next, err := number(ctx, s, fmt.Sprintf("SELECT c.id %s AND %s ORDER BY c.id LIMIT 1", inRange, freesKey(t)), t.Table, idOf(after)+1, idOf(upTo))
	if err != nil {
		return err
	}
	cells := make([]string, len(t.Columns))
	for i := range cells {
		cells[i] = "c.v" + strconv.Itoa(i)
	}
	page := feed.Select{
		Table: &row.Table{Engine: row.SQLite, Columns: slices.Concat([]row.Column{integer, integer, integer}, t.Columns)},
		SQL: fmt.Sprintf("SELECT c.id, c.op, %s, %s %s AND (c.op = %d OR %s) ORDER BY c.id LIMIT %d",
			hasRow(t), strings.Join(cells, ", "), inRange, OpInsert, freesKey(t), pageSize),
	}
	free := map[row.Value]bool{}
	for {
		page.Args = []any{t.Table, next, idOf(upTo)}
		entries, err := s.Select(ctx, page)
		if err != nil || len(entries) == 0 {
			return err
		}
		for _, entry := range entries {
			id, op, isTaken, r := entry[0].Int(), entry[1].Int(), entry[2].Int() != 0, entry[3:]
			switch key := t.KeyOf(r); {
			case op != OpInsert && id < recent && !isTaken:
				err = visit(Entry{Position: Position(id), Op: feed.Delete, Row: r, IsMinor: true})
			case op != OpInsert:
				free[key] = true
				err = visit(Entry{Position: Position(id), Op: feed.Delete, Row: r})
			case free[key]:
				delete(free, key)
				err = visit(Entry{Position: Position(id), Op: feed.Insert, Row: r})
			}
			if err != nil {
				return err
			}
			next = id + 1
		}
	}
}

// LastDeletion returns the number of the last entry behind a position that frees a key, or zero.
func LastDeletion(ctx context.Context, s feed.Snapshot, t *row.Table, key []row.Value, after feed.Position) (int64, error) {
	sql := fmt.Sprintf("SELECT max(c.id) %s AND c.id > ?2", entriesOfTable)
	args := []any{t.Table, idOf(after)}
	for i, value := range key {
		args = append(args, query.Arg(row.SQLite, value))
		sql += fmt.Sprintf(" AND c.v%d = ?%d", t.Key[i], len(args))
	}
	return number(ctx, s, sql+" AND "+freesKey(t), args...)
}

// Exchanges returns the values of some columns for which the log both adds a row to a table, and
// removes one for good. Rows are told apart by the compared columns.
func Exchanges(ctx context.Context, s feed.Snapshot, t *row.Table, columns, compared []int) ([]row.Row, error) {
	if followed, err := number(ctx, s, "SELECT count(*) FROM main._tidewire_tables WHERE name = ?1", t.Table); followed == 0 {
		return nil, err
	}
	result := &row.Table{Engine: row.SQLite}
	var cells, names []string
	for i, column := range slices.Concat(columns, compared) {
		cells = append(cells, fmt.Sprintf("c.v%d AS x%d", column, i))
		names = append(names, "x"+strconv.Itoa(i))
	}
	for _, column := range columns {
		result.Columns = append(result.Columns, t.Columns[column])
	}
	last := fmt.Sprintf(`SELECT %s, max(c.id * (c.op = %[2]d)) AS added, max(c.id * (c.op = %[3]d)) AS removed
		%[4]s AND c.op IN (%[2]d, %[3]d) GROUP BY %[5]s`, strings.Join(cells, ", "), OpInsert, OpDelete, entriesOfTable, strings.Join(names, ", "))
	sql := fmt.Sprintf("SELECT %[1]s FROM (%[2]s) GROUP BY %[1]s HAVING max(removed = 0) AND max(removed > added)",
		strings.Join(names[:len(columns)], ", "), last)
	return s.Select(ctx, feed.Select{Table: result, SQL: sql, Args: []any{t.Table}})
}

// Marks returns the times of the marks before and behind the entry at a position. One that the log
// does not have is zero.
func Marks(ctx context.Context, s feed.Snapshot, p feed.Position) (before, behind time.Time, err error) {
	before, err = second(ctx, s, "SELECT max(at) FROM main._tidewire_marks WHERE id < ?1", idOf(p))
	if err != nil {
		return before, behind, err
	}
	behind, err = second(ctx, s, "SELECT min(at) + 1 FROM main._tidewire_marks WHERE id >= ?1", idOf(p))
	return before, behind, err
}

// second runs a statement that returns one Unix time. It returns zero for NULL.
func second(ctx context.Context, s feed.Snapshot, sql string, args ...any) (time.Time, error) {
	unix, err := number(ctx, s, sql, args...)
	if unix == 0 {
		return time.Time{}, err
	}
	return time.Unix(unix, 0), nil
}

// Age says how rows stand to the last deletion of the key that they refer to.
type Age uint8

const (
	// Unknown means that the log lacks the deletion, or some of what followed.
	Unknown Age = iota
	// Older means that at least one row has outlived the deletion.
	Older
	// Newer means that all rows were written after it.
	Newer
)

// Children are the rows of a table that refer to one row of another.
type Children struct {
	Table    *row.Table // has a key of one column
	Operands [][]string // for each value of Key, the SQL expressions that equal it
	Parent   *row.Table
	Key      []row.Value
}

// Age compares the children with the last deletion of their parent's key.
func (c Children) Age(ctx context.Context, s feed.Snapshot) (Age, error) {
	var isChild []string
	var key []any
	for i, value := range c.Key {
		for _, operand := range c.Operands[i] {
			isChild = append(isChild, fmt.Sprintf("%s = ?%d", operand, i+3))
		}
		key = append(key, query.Arg(row.SQLite, value))
	}
	deletion, err := LastDeletion(ctx, s, c.Parent, c.Key, "")
	if err != nil || deletion == 0 {
		return Unknown, err
	}
	id := c.Table.Key[0]
	olderSQL := fmt.Sprintf("SELECT count(*) FROM %s WHERE %s AND %s NOT IN (SELECT c.v%d %s AND c.id > ?2 AND c.op = %d)",
		sqltext.QuoteTable(c.Table.Name), strings.Join(isChild, " AND "), sqltext.Quote(c.Table.Columns[id].Name), id, entriesOfTable, OpInsert)
	older, err := number(ctx, s, olderSQL, append([]any{c.Table.Table, deletion}, key...)...)
	if err != nil {
		return Unknown, err
	}
	if older == 0 {
		return Newer, nil
	}
	cuts, err := number(ctx, s, "SELECT count(*) FROM main._tidewire_changes WHERE id > ?1 AND op = ?2", deletion, int64(OpCut))
	if err != nil || cuts > 0 {
		return Unknown, err
	}
	return Older, nil
}
