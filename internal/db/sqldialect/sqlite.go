package sqldialect

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

var sqlite = Dialect{
	Traits:         Traits{DynamicTypes: true, FoldsNames: true, LikeFoldsCase: true, NullsFirst: true, NamedIndexes: true, OneWriter: true, Embedded: true, JoinsCommits: true, OptionalCascades: true},
	Catalog:        sqliteCatalog{},
	Diagnosis:      sqliteDiagnosis{},
	GeneratedKey:   "INTEGER PRIMARY KEY",
	Binary:         "BLOB",
	WriteForms:     WriteForms{DefaultRow: " DEFAULT VALUES"},
	Title:          "SQLite",
	KeyAdvice:      "declare the key INTEGER PRIMARY KEY AUTOINCREMENT",
	ParamMark:      "?",
	OwnParams:      []string{"?", ":", "@", "#"},
	InBytes:        " COLLATE BINARY",
	AsKey:          " COLLATE BINARY",
	AsLiteral:      "quote(%s)",
	Fence:          " LIMIT -1 OFFSET 0",
	StatementClock: "round(unixepoch('subsec') * 1000)",
	SchemaVersion:  "SELECT CAST(schema_version AS TEXT) FROM pragma_schema_version",
	BareViolation:  "FOREIGN KEY constraint failed",
}

type sqliteCatalog struct{}

// about returns a [TextQuery] whose ?1 is the name of a table or an index.
func (sqliteCatalog) about(name row.Name, sql string) feed.Select {
	return TextQuery(row.SQLite, name, sql, name.Table)
}

func (sqliteCatalog) Sketch(ctx context.Context, s Selector, name string) (*row.Table, error) {
	const sql = "SELECT name, type, coalesce(dflt_value, ''), pk FROM pragma_table_info(?1)"
	anyValue := row.Column{Type: row.SQLiteType("", "", false)}
	result := &row.Table{Engine: row.SQLite, Columns: slices.Repeat([]row.Column{anyValue}, 4)}
	rows, err := s.Select(ctx, feed.Select{Table: result, SQL: sql, Args: []any{name}})
	table := &row.Table{Name: row.Name{Schema: "main", Table: name}, Engine: row.SQLite}
	for i, r := range rows {
		typ := row.SQLiteType(r[1].Text(), "", false)
		column := row.Column{Name: r[0].Text(), Type: typ, Default: r[2].Text()}
		table.Columns = append(table.Columns, column)
		if r[3].Int() == 1 {
			table.Key = []int{i}
		}
	}
	return table, err
}

// sqliteIndex describes the index l of the table t.
const sqliteIndex = `json_object('Name', l.name, 'Table', json_object('Schema', t.schema, 'Table', t.name),
	'Unique', json(iif(l."unique", 'true', 'false')), 'Partial', json(iif(l.partial, 'true', 'false')),
	'Columns', json((SELECT json_group_array(json_object('Name', c.name, 'Collation', nullif(lower(c.coll), 'binary')) ORDER BY c.seqno)
		FROM pragma_index_xinfo(l.name) c WHERE c.key)))`

func (c sqliteCatalog) Indexes(ctx context.Context, s Selector, table row.Name) ([]sqlinfo.Index, error) {
	const sql = "SELECT " + sqliteIndex + " FROM pragma_table_list(?1) t, pragma_index_list(t.name) l"
	return selectJSON[sqlinfo.Index](ctx, s, c.about(table, sql))
}

func (sqliteCatalog) UniqueIndexes(ctx context.Context, s Selector) ([]sqlinfo.Index, error) {
	const sql = "SELECT " + sqliteIndex + ` FROM (SELECT 'main' AS schema, name FROM main.sqlite_schema WHERE type = 'table') t,
		pragma_index_list(t.name) l WHERE l."unique"`
	return selectJSON[sqlinfo.Index](ctx, s, TextQuery(row.SQLite, row.Name{}, sql))
}

// definition returns the statement that has created a table or an index, or "".
func (c sqliteCatalog) definition(ctx context.Context, s Selector, name row.Name) (string, error) {
	const sql = "SELECT sql FROM main.sqlite_schema WHERE type IN ('table', 'index') AND name = ?1 COLLATE NOCASE"
	rows, err := s.Select(ctx, c.about(name, sql))
	if len(rows) == 0 {
		return "", err
	}
	return rows[0][0].Text(), err
}

func (c sqliteCatalog) Predicate(ctx context.Context, s Selector, x sqlinfo.Index) (Predicate, error) {
	ddl, err := c.definition(ctx, s, row.Name{Schema: x.Table.Schema, Table: x.Name})
	tokens := sqltext.Significant(ddl, sqltext.SQLite)
	where := tokens.Index("where")
	if where < 0 {
		return Predicate{}, cmp.Or(err, feed.ErrAltered)
	}
	return Predicate{SQL: ddl[tokens[where].End():tokens[len(tokens)-1].End()]}, nil
}

// sqliteForeignKeys accepts a reference that spells names in another case, or omits the columns of
// the primary key.
const sqliteForeignKeys = `SELECT json_object('From', json(w.value), 'Target', json_object('Schema', w.value ->> 'Schema', 'Table', t.name),
		'Columns', json_group_array(k."from" ORDER BY k.seq), 'Targets', json_group_array(a.name ORDER BY k.seq),
		'TargetKeys', json((SELECT json_group_array(` + sqliteIndex + `) FROM pragma_index_list(t.name) l WHERE l."unique" AND NOT l.partial)))
	FROM json_each(?1) w, pragma_foreign_key_list(w.value ->> 'Table') k, pragma_table_list(k."table") t, pragma_table_info(k."table") a
	WHERE coalesce(a.name = k."to" COLLATE NOCASE, a.pk = k.seq + 1)
	GROUP BY w.key, k.id ORDER BY w.key, k.id`

func (sqliteCatalog) ForeignKeys(ctx context.Context, s Selector, tables []row.Name) (map[row.Name][]sqlinfo.ForeignKey, error) {
	return selectForeignKeys(ctx, s, row.SQLite, sqliteForeignKeys, tables)
}

const sqliteOwnTrigger = `type = 'trigger' AND name NOT GLOB '_tidewire_*'`

func (c sqliteCatalog) Triggers(ctx context.Context, s Selector, table row.Name) ([]Trigger, error) {
	const sql = `SELECT json_object('Name', name, 'Source', sql) FROM main.sqlite_schema
		WHERE tbl_name = ?1 COLLATE NOCASE AND ` + sqliteOwnTrigger + ` ORDER BY name`
	triggers, err := selectJSON[Trigger](ctx, s, c.about(table, sql))
	for i := range triggers {
		t := &triggers[i]
		t.OnInsert = changesRowsOn(t.Source, "insert")
		t.OnUpdate = changesRowsOn(t.Source, "update")
		t.UpdatesTable = true
	}
	return slices.DeleteFunc(triggers, func(t Trigger) bool { return !t.OnInsert && !t.OnUpdate }), err
}

// changesRowsOn reports whether a SQLite trigger fires on an event and writes to any table, whose
// own triggers may write back. SQLite's triggers cannot assign to NEW.
func changesRowsOn(trigger, event string) bool {
	tokens := sqltext.Significant(trigger, sqltext.SQLite)
	first := tokens.Index("insert", "update", "delete")
	return first >= 0 && tokens[first].Is(event) && tokens[first+1:].Mentions("into", "update", "delete")
}

func (c sqliteCatalog) Defaults(ctx context.Context, s Selector, t *row.Table) ([]Default, error) {
	ddl, err := c.definition(ctx, s, t.Name)
	defaults := make([]Default, len(t.Columns))
	for i, column := range t.Columns {
		defaults[i] = sqliteDefault(column, ddl)
		// SQLite replaces NULL in a rowid, and under NOT NULL ON CONFLICT REPLACE.
		defaults[i].ReplacesNull = column.Default == "rowid" || column.NotNull && column.Default != ""
	}
	return defaults, err
}

func sqliteDefault(c row.Column, ddl string) Default {
	tokens := sqltext.Significant(c.Default, sqltext.SQLite)
	switch {
	case c.Computed: // the expression's operands lack their affinity and collation in a proposed row
		return Default{SQL: generationOf(ddl, c.Name), Generated: true, ReadsGenerated: true, Varies: true}
	case c.Default == "rowid":
		return Default{Varies: true}
	case c.Default == "" || ConstantDefault.MatchString(c.Default):
		return Default{SQL: c.Default}
	case len(tokens) == 1 && isBareDefault(tokens[0]):
		return Default{SQL: sqltext.Literal(tokens[0].Text)}
	}
	return Default{SQL: c.Default, Varies: true}
}

// isBareDefault reports whether SQLite reads a default as text although it is written as a name.
func isBareDefault(t sqltext.Token) bool {
	clock := t.Is("current_timestamp") || t.Is("current_date") || t.Is("current_time")
	return t.Kind == sqltext.QuotedName || t.Kind == sqltext.Word && !clock
}

// generationOf returns the expression of a generated column from SQLite's CREATE TABLE, or "".
func generationOf(ddl, column string) string {
	definitions := sqltext.Significant(ddl, sqltext.SQLite).After("(").Before(")")
	for _, definition := range definitions.Items() {
		expression := definition.After("as")
		if strings.EqualFold(definition.At(0).Text, column) && expression.At(0).Is("(") {
			return expression[:expression.Closing(0)+1].In(ddl)
		}
	}
	return ""
}

// ReusesKeys reports whether the key is a rowid without AUTOINCREMENT. SQLite records that keyword
// only in the table's definition.
func (c sqliteCatalog) ReusesKeys(ctx context.Context, s Selector, t *row.Table) (bool, error) {
	if len(t.Key) != 1 || t.Columns[t.Key[0]].Default != "rowid" {
		return false, nil
	}
	ddl, err := c.definition(ctx, s, t.Name)
	return ddl != "" && !sqltext.Significant(ddl, sqltext.SQLite).Mentions("autoincrement"), err
}

// Fingerprint returns the query for the table's DDL.
func (c sqliteCatalog) Fingerprint(t *row.Table, _ FingerprintParts) feed.Select {
	return c.about(t.Name, `SELECT group_concat(sql, ';') FROM main.sqlite_schema
			WHERE tbl_name = ?1 COLLATE NOCASE AND (type IN ('table', 'index') OR `+sqliteOwnTrigger+`)`)
}

var onConflictReplace = regexp.MustCompile(
	`(?is)(\bNULL\s+ON\s+)?\bCONFLICT(?:\s|/\*.*?\*/|--[^\n]*)+REPLACE\b`)

// ReplacesRows reports whether SQLite DDL has a key that resolves conflicts by deleting the other
// row. The same clause after NOT NULL only substitutes the default.
func (sqliteCatalog) ReplacesRows(ddl string) bool {
	return slices.ContainsFunc(onConflictReplace.FindAllStringSubmatch(ddl, -1),
		func(match []string) bool { return match[1] == "" })
}
