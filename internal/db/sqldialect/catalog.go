package sqldialect

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// Catalog reads the schema of a database. Each read is at most one statement, and only Predicate,
// Defaults and the query of Fingerprint may lock the table.
type Catalog interface {
	// Locate returns the tables and views that a name in the application's own SQL may stand for.
	// The schema of that name may be empty.
	Locate(context.Context, Selector, row.Name) ([]Location, error)
	// Session returns what Tidewire's own session knows of other names.
	Session(context.Context, Selector) (Session, error)
	// Sketch returns the names, types and defaults of a table's columns, with only the first column
	// of its key. Without [Traits.DynamicTypes] nothing needs that, and it may fail with
	// [errors.ErrUnsupported].
	Sketch(ctx context.Context, s Selector, table string) (*row.Table, error)
	// Indexes returns those of a table. A rowid has none.
	Indexes(context.Context, Selector, row.Name) ([]sqlinfo.Index, error)
	// UniqueIndexes returns those of all tables.
	UniqueIndexes(context.Context, Selector) ([]sqlinfo.Index, error)
	// Predicate returns the condition of a partial index.
	Predicate(context.Context, Selector, sqlinfo.Index) (Predicate, error)
	// ForeignKeys returns those that some tables declare. A missing table has none.
	ForeignKeys(context.Context, Selector, []row.Name) (map[row.Name][]sqlinfo.ForeignKey, error)
	// Triggers returns the application's triggers and rewrite rules of a table, its partitions and
	// its children, in the order of their names. It may omit those that write nothing.
	Triggers(context.Context, Selector, row.Name) ([]Trigger, error)
	// Defaults returns one for each column of a table.
	Defaults(context.Context, Selector, *row.Table) ([]Default, error)
	// ReusesKeys reports whether the database may give the key of a deleted row to a new one.
	ReusesKeys(context.Context, Selector, *row.Table) (bool, error)
	// Fingerprint returns the query for one text that changes with a table or its triggers.
	Fingerprint(*row.Table, FingerprintParts) feed.Select
	// ReplacesRows reports whether a key of the table with that fingerprint resolves conflicts by
	// deleting the other row.
	ReplacesRows(fingerprint string) bool
}

// Predicate selects the rows of a partial index.
type Predicate struct {
	SQL     string
	MayLock bool // The database has row locks, and lets Tidewire take those of the table.
}

// Trigger is a trigger or a rewrite rule.
type Trigger struct {
	Name     string
	Disabled bool
	// OnInsert and OnUpdate say which statements on the table can fire it.
	OnInsert, OnUpdate bool
	// PerStatement means that it fires even if a statement finds no row.
	PerStatement bool
	// ReplacesRow means that it may change a row before that is stored. FillsInserts means that it
	// does so for inserts, before their NOT NULL is checked.
	ReplacesRow, FillsInserts bool
	// UpdatesTable means that it may change the table by a statement of its own.
	UpdatesTable bool
	// Source is the body of its function, if Readable says that it shows all assignments to NEW.
	Source   string
	Readable bool
}

// Default describes the value that the database gives a column.
type Default struct {
	// SQL is the default or the generation expression. It is empty if that is NULL, or if it cannot
	// be evaluated without an effect, like nextval().
	SQL string
	// Generated means that SQL reads other columns, and applies to updates too. ReadsGenerated
	// means that those may be generated themselves.
	Generated, ReadsGenerated bool
	// Varies means that the stored value may differ from the result of SQL.
	Varies bool
	// Partitions means that the column is in the partition key of a PostgreSQL table.
	Partitions bool
	// ReplacesNull means that the value may also take the place of a NULL that a statement gives.
	ReplacesNull bool
	// Cast is the PostgreSQL type with its modifier. It is empty if the role may not name it.
	Cast string
	// Convert is the format of an expression as the column stores it, if there is no Cast.
	Convert string
	// Declared is the type that a column needs to refer to this one, if its name does not suffice.
	Declared string
	// Counter means that the value is the one that [WriteForms.LastKey] returns afterwards.
	Counter bool
}

// Converted applies Convert to an expression.
func (d Default) Converted(sql string) string { return fmt.Sprintf(cmp.Or(d.Convert, "%s"), sql) }

// ConstantDefault matches a default that is a literal. Its groups are a string and any other one.
var ConstantDefault = regexp.MustCompile(`(?i)^\(*(?:'((?:[^']|'')*)'|(-?[0-9.]+|true|false|null))\)*(?:::[\w "\[\].]+)?$`)

// FingerprintParts names what a fingerprint must cover beside columns and triggers.
type FingerprintParts struct {
	Indexes bool
	// Written are the columns whose types must be current, even in an older snapshot.
	Written []int
}

// Selector is a snapshot or a transaction.
type Selector interface {
	Select(ctx context.Context, s feed.Select) ([]row.Row, error)
}

// Latest is a [Selector] that runs each statement in a new snapshot of a database.
type Latest struct{ DB feed.Database }

// Select implements [Selector].
func (l Latest) Select(ctx context.Context, q feed.Select) (rows []row.Row, err error) {
	err = l.DB.Read(ctx, func(s feed.Snapshot) (err error) {
		rows, err = s.Select(ctx, q)
		return err
	})
	return rows, err
}

// TextQuery returns a statement about a table whose result is one column of text.
func TextQuery(e row.Engine, about row.Name, sql string, args ...any) feed.Select {
	columns := []row.Column{{Name: "schema", Type: row.Type{Kind: row.Text, Engine: e}}}
	return feed.Select{Table: &row.Table{Name: about, Engine: e, Columns: columns}, SQL: sql, Args: args}
}

// selectJSON runs a [TextQuery], and decodes each of its rows.
func selectJSON[T any](ctx context.Context, s Selector, q feed.Select) ([]T, error) {
	rows, err := s.Select(ctx, q)
	if err != nil {
		return nil, err
	}
	all := make([]T, len(rows))
	for i, r := range rows {
		if err := json.Unmarshal([]byte(r[0].Text()), &all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// selectForeignKeys runs a query that takes a JSON array of names. Each of its rows is a foreign
// key, with the name of its table in From.
func selectForeignKeys(ctx context.Context, s Selector, e row.Engine, sql string, tables []row.Name) (map[row.Name][]sqlinfo.ForeignKey, error) {
	if len(tables) == 0 {
		return nil, nil
	}
	names, _ := json.Marshal(tables) // Strings always have an encoding.
	found, err := selectJSON[struct {
		From row.Name
		sqlinfo.ForeignKey
	}](ctx, s, TextQuery(e, tables[0], sql, string(names)))
	keys := map[row.Name][]sqlinfo.ForeignKey{}
	for _, key := range found {
		keys[key.From] = append(keys[key.From], key.ForeignKey)
	}
	return keys, err
}
