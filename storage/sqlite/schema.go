package sqlite

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/secrets"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// shape is a table of the file: a [row.Table] and what its triggers need.
type shape struct {
	table   *row.Table
	key     []operand // the primary key, in the order of the table's Key
	uniques []unique  // the other unique indexes
	alias   bool      // the key is the rowid

	defined    []string // the default of each column in SQL, "" if there is none
	generated  []bool   // by column: it is computed from others
	collations []string // the name of each column's collation
}

// unique is a unique index.
type unique struct {
	operands []operand
	where    string // the condition of a partial index, "" if it is not one
}

// operand is one part of a key.
type operand struct {
	column    int    // negative for an expression
	expr      string // in SQL, over the columns of the table
	collation string
}

// plain reports whether only an update of its own columns can change the index.
func (u unique) plain() bool {
	return u.where == "" && !slices.ContainsFunc(u.operands, func(o operand) bool { return o.column < 0 })
}

func unfit(table, reason, fix string) error {
	return fmt.Errorf("sqlite: %w: %s %s; %s", feed.ErrTableUnfit, table, reason, fix)
}

// describe reads the shape of a table. Like SQLite, it ignores the case of the name.
func (c *conn) describe(name string) (*shape, error) {
	found, err := c.all(`SELECT name, type, wr, strict FROM pragma_table_list(?) WHERE schema = 'main'`, name)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 || ours(name) {
		return nil, fmt.Errorf("sqlite: %w: %s", feed.ErrNoTable, name)
	}
	name = found[0][0].Text()
	switch kind := found[0][1].Text(); kind {
	case "view":
		return nil, unfit(name, "is a view", "query the tables that it reads")
	case "virtual", "shadow":
		return nil, unfit(name, "is a virtual table or a part of one, which has no triggers", "query a table that holds the rows")
	}
	if strings.EqualFold(name, "new") || strings.EqualFold(name, "old") {
		return nil, unfit(name, "is what triggers call rows", "give the table another name")
	}
	s := &shape{table: &row.Table{Name: row.Name{Schema: "main", Table: name}, Engine: row.SQLite}}
	withoutRowid, strict := found[0][2].Int() != 0, found[0][3].Int() != 0
	if err := c.describeColumns(s, strict); err != nil {
		return nil, err
	}
	if len(s.table.Columns) > maxColumns {
		return nil, unfit(name, fmt.Sprintf("has %d columns", len(s.table.Columns)), fmt.Sprintf("%d is the most", maxColumns))
	}
	if err := c.describeKeys(s); err != nil {
		return nil, err
	}
	for _, o := range s.key {
		if !builtin(o.collation) {
			return nil, unfit(name, fmt.Sprintf("has the collation %s in its primary key, which only the application defines", o.collation), "use BINARY, NOCASE or RTRIM there")
		}
		if withoutRowid || s.alias {
			s.table.Columns[o.column].NotNull = true
		}
		if s.alias { // the database numbers the rows
			s.table.Columns[o.column].Default = "rowid"
		}
	}
	s.table.ExactKey = s.exactKey()
	return s, c.markSecrets(s.table)
}

func (c *conn) markSecrets(t *row.Table) error {
	found, err := c.all(`SELECT "from" FROM pragma_foreign_key_list(?, 'main')`, t.Table)
	if err != nil {
		return err
	}
	var foreignKeys []string
	for _, r := range found {
		foreignKeys = append(foreignKeys, r[0].Text())
	}
	secrets.Mark(t, foreignKeys)
	return nil
}

// exactKey returns the columns in which the primary key may tell apart values that are equal under
// the column's own collation.
func (s *shape) exactKey() (columns row.ExactKey) {
	if s.alias {
		return nil
	}
	for _, o := range s.key {
		own := s.collations[o.column]
		if !strings.EqualFold(own, "BINARY") && !strings.EqualFold(own, o.collation) {
			columns = append(columns, o.column)
		}
	}
	return columns
}

// nullKey returns an error if a row has a NULL in its primary key.
func (c *conn) nullKey(s *shape) error {
	name := s.table.Table
	for _, k := range s.table.Key {
		column := s.table.Columns[k]
		if column.NotNull {
			continue
		}
		null, err := c.all(fmt.Sprintf(`SELECT 1 FROM main.%s WHERE %s IS NULL LIMIT 1`, sqltext.Quote(name), sqltext.Quote(column.Name)))
		if err != nil {
			return err
		}
		if len(null) > 0 {
			return unfit(name, "has a row with NULL in its primary key", fmt.Sprintf("give it one, and declare %s NOT NULL", column.Name))
		}
	}
	return nil
}

func (c *conn) describeColumns(s *shape, strict bool) error {
	encoding, err := c.all("PRAGMA encoding")
	if err != nil {
		return err
	}
	columns, err := c.all(`SELECT name, "notnull", coalesce(dflt_value, ''), pk, hidden FROM pragma_table_xinfo(?, 'main') WHERE hidden <> 1 ORDER BY cid`, s.table.Table)
	if err != nil {
		return err
	}
	key := map[int64]int{}
	for i, r := range columns {
		name := r[0].Text()
		declared, collation, _, _, _, err := c.TableColumnMetadata("main", s.table.Table, name)
		if err != nil {
			return err
		}
		s.collations = append(s.collations, collation)
		if strings.EqualFold(collation, "BINARY") && encoding[0][0].Text() != "UTF-8" {
			// SQLite compares the bytes of this encoding, but rows are received in UTF-8
			collation = encoding[0][0].Text()
		}
		computed := r[4].Int() != 0
		s.table.Columns = append(s.table.Columns, row.Column{
			Name: name, Type: row.SQLiteType(declared, collation, strict), NotNull: r[1].Int() != 0,
			Default: r[2].Text(), Computed: computed,
		})
		s.defined, s.generated = append(s.defined, r[2].Text()), append(s.generated, computed)
		if pk := r[3].Int(); pk > 0 {
			key[pk] = i
		}
	}
	for pk := range int64(len(key)) {
		s.table.Key = append(s.table.Key, key[pk+1])
	}
	return nil
}

// describeKeys reads the unique indexes.
func (c *conn) describeKeys(s *shape) error {
	indexes, err := c.all(`SELECT i.name, origin, sql FROM pragma_index_list(?, 'main') AS i LEFT JOIN main.sqlite_schema AS s ON s.type = 'index' AND s.name = i.name
		WHERE "unique" ORDER BY i.name`, s.table.Table)
	if err != nil {
		return err
	}
	for _, index := range indexes {
		parts, err := c.all(`SELECT cid, coll FROM pragma_index_xinfo(?, 'main') WHERE key ORDER BY seqno`, index[0])
		if err != nil {
			return err
		}
		var exprs []string
		var u unique
		if sql := index[2]; !sql.IsNull() {
			if exprs, u.where, err = parseIndex(sql.Text()); err != nil {
				return unfit(s.table.Table, fmt.Sprintf("has the unique index %s, which cannot be read (%v)", index[0], err), "declare it with simpler SQL")
			}
		}
		for i, p := range parts {
			o := operand{column: int(p[0].Int()), collation: p[1].Text()}
			if o.column < 0 {
				if i >= len(exprs) {
					return unfit(s.table.Table, fmt.Sprintf("has the unique index %s, which cannot be read", index[0]), "declare it with simpler SQL")
				}
				o.expr = exprs[i]
			}
			u.operands = append(u.operands, o)
		}
		if index[1].Text() == "pk" {
			s.key = u.operands
		} else {
			s.uniques = append(s.uniques, u)
		}
	}
	if len(s.table.Key) == 0 {
		return s.useUniqueKey()
	}
	if s.key == nil {
		s.alias = true
		s.key = []operand{{column: s.table.Key[0], collation: "BINARY"}}
	}
	return nil
}

// useUniqueKey identifies rows by a unique index, for a table without a primary key. Of several, it
// takes the one with the earliest columns, so that the choice does not depend on their names.
func (s *shape) useUniqueKey() error {
	best := -1
	for i, u := range s.uniques {
		if !u.plain() {
			continue
		}
		var key []int
		for _, o := range u.operands {
			c, collation := s.table.Columns[o.column], row.SQLiteType("", o.collation, false).Collation
			if c.NotNull && !c.Computed && builtin(o.collation) && c.Type.Collation == collation {
				key = append(key, o.column)
			}
		}
		if len(key) == len(u.operands) && (best < 0 || slices.Compare(key, s.table.Key) < 0) {
			best, s.table.Key = i, key
		}
	}
	if best < 0 {
		return unfit(s.table.Table, "has no primary key",
			"declare one, or create a unique index on NOT NULL columns")
	}
	s.key = s.uniques[best].operands
	s.uniques = slices.Delete(s.uniques, best, best+1)
	return nil
}

func builtin(collation string) bool {
	switch strings.ToUpper(collation) {
	case "BINARY", "NOCASE", "RTRIM":
		return true
	}
	return false
}

// ours reports whether a name belongs to the feed.
func ours(name string) bool {
	return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
}

// parseIndex returns the operands, without ASC or DESC, and the condition of a CREATE INDEX
// statement as they were written.
func parseIndex(sql string) (operands []string, where string, err error) {
	tokens := sqltext.Significant(sql, sqltext.SQLite)
	open := tokens.Index("(")
	if open < 0 || tokens.Closing(open) == len(tokens) {
		return nil, "", errors.New("it ends early")
	}
	list, rest := tokens[open:].CutParentheses()
	for _, operand := range list.Items() {
		if last := len(operand) - 1; operand.Has(last, "asc", "desc") {
			operand = operand[:last]
		}
		operands = append(operands, operand.In(sql))
	}
	if rest.Has(0, "where") {
		where = strings.TrimSpace(sql[rest[0].End():])
	}
	return operands, where, nil
}

// isAfter reports whether a CREATE TRIGGER statement creates a trigger that fires after the change.
func isAfter(sql string) bool {
	tokens := sqltext.Significant(sql, sqltext.SQLite)
	event := tokens.Index("insert", "update", "delete")
	// The schema stores CREATE TRIGGER and then the name, which may itself be "after".
	const name = 2
	return event-1 > name && tokens[event-1].Is("after")
}
