package mysql

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/secrets"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// schema is the name that shared code has for the database of the URL.
const schema = "public"

// table describes a table at one time. It is not changed once it is in a [tableSet].
type table struct {
	*row.Table
	// definition is the result of SHOW CREATE TABLE. It tells whether the description is current.
	definition string
	// created is the time of its creation, which tells it from an equal table that replaces it.
	created string
	stored  []storedColumn // one for each column
	// parents are the foreign keys by which changes of other tables change this one.
	parents []foreignKey
}

var nextKey = regexp.MustCompile(` AUTO_INCREMENT=\d+`)

// definition returns a text that changes when a table is altered. It waits for an ALTER TABLE that
// is being committed, so it shows each one that is in the log.
func (d *Database) definition(ctx context.Context, name string) (string, error) {
	rows, err := texts(ctx, d.pool, "SHOW CREATE TABLE "+sqltext.Quote(name))
	switch {
	case number(err) == errNoTable:
		return "", fmt.Errorf("%w: %s", feed.ErrNoTable, name)
	case number(err) == errTableDenied:
		return "", d.unreadable(ctx, name)
	case err != nil:
		return "", err
	}
	return nextKey.ReplaceAllString(rows[0][1], ""), nil
}

// isCurrent reports whether a table has been neither altered nor created again.
func (d *Database) isCurrent(ctx context.Context, t *table) (bool, error) {
	definition, err := d.definition(ctx, t.Name.Table)
	if err != nil || definition != t.definition {
		return false, err
	}
	rows, err := texts(ctx, d.pool, `SELECT create_time FROM information_schema.tables
		WHERE table_schema = database() AND table_name = ?`, t.Name.Table)
	return len(rows) > 0 && rows[0][0] == t.created, err
}

// unreadable returns the error for a table without a grant. The server does not say whether such a
// table exists.
func (d *Database) unreadable(ctx context.Context, name string) error {
	return fmt.Errorf("%w: %s does not exist, is a view, or may not be read; run: GRANT SELECT ON %s.%s TO %s;",
		feed.ErrTableUnfit, name, backticked(d.config.DBName), backticked(name), d.account(ctx))
}

func unfit(format string, args ...any) error {
	return fmt.Errorf("%w: %s", feed.ErrTableUnfit, fmt.Sprintf(format, args...))
}

// describe reads the description of a table, without following it.
func (d *Database) describe(ctx context.Context, name string) (*table, error) {
	return d.describeWith(ctx, name, d.describeAs)
}

// describeAttempts is how often a table is described while migrations keep interfering.
const describeAttempts = 5

// describeWith reads the definition of a table, and passes it to describeAs. The catalog has no
// snapshots, so a migration in between can look like a fault, such as a missing grant. It then
// starts over, and fails with [feed.ErrAltered] after describeAttempts.
func (d *Database) describeWith(
	ctx context.Context, name string, describeAs func(ctx context.Context, name, definition string) (*table, error),
) (*table, error) {
	definition, err := d.definition(ctx, name)
	if err != nil {
		return nil, err
	}
	for range describeAttempts {
		t, err := describeAs(ctx, name, definition)
		if err == nil {
			return t, nil
		}
		present, readErr := d.definition(ctx, name)
		if readErr != nil || present == definition {
			return nil, err
		}
		definition = present
	}
	return nil, fmt.Errorf("%w: the definition of %s changed during each of %d attempts to read it",
		feed.ErrAltered, name, describeAttempts)
}

// describeAs reads from the catalog what the definition of a table does not say.
func (d *Database) describeAs(ctx context.Context, name, definition string) (*table, error) {
	rows, err := texts(ctx, d.pool, `SELECT table_name, table_type, engine, create_time
		FROM information_schema.tables WHERE table_schema = database() AND table_name = ?`, name)
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, fmt.Errorf("%w: %s", feed.ErrNoTable, name)
	}
	name, kind, engine := rows[0][0], rows[0][1], rows[0][2]
	switch {
	case kind == "VIEW":
		return nil, unfit("%s is a view; views need PostgreSQL or SQLite: use its tables", name)
	case kind != "BASE TABLE":
		return nil, unfit("%s is %s; it must be an ordinary table", name, strings.ToLower(kind))
	case engine != "InnoDB":
		return nil, unfit("%s uses %s; it needs InnoDB: run: ALTER TABLE %s ENGINE=InnoDB;", name, engine, backticked(name))
	}
	t := &table{Table: &row.Table{Name: row.Name{Schema: schema, Table: name}, Engine: row.MySQL}, definition: definition}
	t.created = rows[0][3]
	if err := d.describeColumns(ctx, t); err != nil {
		return nil, err
	}
	if err := d.describeKey(ctx, t); err != nil {
		return nil, err
	}
	t.parents = actingForeignKeys(definition)
	var referring []string
	for _, key := range foreignKeysIn(definition) {
		referring = append(referring, key.columns...)
	}
	secrets.Mark(t.Table, referring)
	return t, nil
}

func (d *Database) describeColumns(ctx context.Context, t *table) error {
	name := t.Name.Table
	rows, err := texts(ctx, d.pool, `SELECT column_name, data_type, column_type, character_set_name, is_nullable,
			column_default IS NOT NULL, column_default, extra, privileges, ordinal_position, collation_name
		FROM information_schema.columns WHERE table_schema = database() AND table_name = ? ORDER BY ordinal_position`, name)
	if err != nil {
		return err
	}
	if len(rows) < countColumns(t.definition) {
		return d.unreadable(ctx, name)
	}
	// The log has a row's cells by position. Only the key that MySQL generates is in neither list.
	if len(rows) > 0 && rows[len(rows)-1][9] != strconv.Itoa(len(rows)) {
		return unfit("%s has a column that the server hides; run: SET PERSIST %s = ON; %s", name,
			"show_gipk_in_create_table_and_information_schema", "Then restart Tidewire.")
	}
	for _, r := range rows {
		column, kind, declared, charset := r[0], r[1], r[2], r[3]
		isNullable, hasDefault, initial, extra, privileges := r[4] == "YES", r[5] == "1", r[6], r[7], r[8]
		// MariaDB's JSON is a text with this check.
		if d.maria && kind == "longtext" && strings.Contains(t.definition, "CHECK (json_valid("+sqltext.Quote(column)+"))") {
			kind = "json"
		}
		c := row.Column{Name: column, Type: typeOf(kind, declared), NotNull: !isNullable}
		if c.Type.Kind == row.Text {
			c.Type.CollationName = r[10]
			c.Type.Folding = foldingOf(r[10])
		}
		switch {
		case !strings.Contains(privileges, "select"):
			return d.unreadable(ctx, name)
		case strings.HasSuffix(declared, "COMPRESSED*/"):
			return unfit("%s.%s is COMPRESSED, which the binary log does not expand", name, column)
		case !slices.Contains(charsets, charset) && kind != "enum":
			return unfit("%s.%s has the character set %s; it needs utf8mb4, utf8mb3, latin1 or ascii", name, column, charset)
		case strings.Contains(extra, "auto_increment"):
			c.Default = "auto_increment"
		case strings.Contains(extra, " GENERATED"):
			c.Computed = true
		case hasDefault:
			c.Default = d.defaultSQL(kind, initial, extra)
		}
		d.zones.describe(&c)
		if kind == "datetime" || kind == "timestamp" {
			digits, _ := strconv.Atoi(strings.Trim(declared, kind+"()")) // Without a number, it has none.
			c.TimeStep = row.TimeStepOf(digits)
		}
		t.Columns = append(t.Columns, c)
		stored := storedAs(kind, declared, charset)
		stored.isVirtual = strings.Contains(extra, "VIRTUAL GENERATED")
		t.stored = append(t.stored, stored)
	}
	return nil
}

// countColumns returns the number of columns in a definition. Unlike information_schema, that also
// has those for which the user lacks a grant.
func countColumns(definition string) int { return strings.Count(definition, "\n  \"") }

// defaultSQL returns a column's default as an expression. MariaDB reports one, and MySQL reports a
// constant without its quotes.
func (d *Database) defaultSQL(kind, reported, extra string) string {
	switch {
	case d.maria && reported == "NULL":
		return ""
	case d.maria, kind == "bit", strings.Contains(extra, "DEFAULT_GENERATED"):
		return reported
	}
	return sqltext.Literal(reported)
}

// describeKey finds the primary key. As in InnoDB, a unique index of NOT NULL columns can stand in
// for it, which Prisma's tables for many-to-many relations rely on.
func (d *Database) describeKey(ctx context.Context, t *table) error {
	rows, err := texts(ctx, d.pool, `SELECT index_name, column_name FROM information_schema.statistics
		WHERE table_schema = database() AND table_name = ? AND non_unique = 0
		ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index`, t.Name.Table)
	if err != nil {
		return err
	}
	var key []int
	for i, r := range rows {
		key = append(key, t.Column(r[1]))
		if i+1 < len(rows) && rows[i+1][0] == r[0] {
			continue
		}
		if !slices.ContainsFunc(key, func(c int) bool { return c < 0 || !t.Columns[c].NotNull }) {
			t.Key = key
			return nil
		}
		key = nil
	}
	return t.useWholeRowAsKey()
}

const schemaVersionSQL = `SELECT count(*), sum(crc32(concat_ws(' ', table_name, ordinal_position, column_name, column_type,
		collation_name, is_nullable, column_default, extra))) FROM information_schema.columns WHERE table_schema = database();
	SELECT count(*), sum(crc32(concat_ws(' ', table_name, constraint_name, ordinal_position, column_name, referenced_table_name,
		referenced_column_name))) FROM information_schema.key_column_usage WHERE table_schema = database();
	SELECT count(*), sum(crc32(concat_ws(' ', table_name, index_name, seq_in_index, column_name)))
		FROM information_schema.statistics WHERE table_schema = database()`

// CatalogVersion returns a text that changes with the columns, keys and indexes of the database.
func (d *Database) CatalogVersion(ctx context.Context) (string, error) {
	rows, err := texts(ctx, d.pool, schemaVersionSQL)
	return strings.Join(slices.Concat(rows...), " "), err
}
