package write

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// origins says where the values of a stored row come from, apart from the statement that writes it.
type origins struct {
	columns []origin // in the order of the table
	// triggers names the triggers and rewrite rules that may change the row before it is checked.
	triggers []string
	// hasTriggers also counts those that change it only afterwards.
	hasTriggers bool
	// perStatement means that an UPDATE fires a trigger or a rewrite rule even if it finds no row.
	perStatement bool
}

// origin describes the value that the database gives a column.
type origin struct {
	// sql is the default or the generation expression. It is empty if that is NULL, or if it cannot
	// be evaluated without an effect, like nextval().
	sql string
	// generated means that sql reads other columns, and applies to updates too.
	generated bool
	// varies means that the stored value may differ from the result of sql.
	varies bool
	// cast is the PostgreSQL type with its modifier. It is empty if the role may not name it.
	cast string
}

// selector is a transaction or a snapshot.
type selector interface {
	Select(ctx context.Context, s feed.Select) ([]row.Row, error)
}

// textRows runs a query of the catalog whose n columns are text.
func (p *plan) textRows(ctx context.Context, db selector, n int, sql string) ([]row.Row, error) {
	q := p.fingerprint // it has the table's name as its argument
	q.SQL = sql
	q.Table = &row.Table{Name: q.Table.Name, Engine: q.Table.Engine, Columns: slices.Repeat(q.Table.Columns, n)}
	return db.Select(ctx, q)
}

// readOrigins reads the catalog. The plan's fingerprint covers all that it reads.
func (w *Write) readOrigins(ctx context.Context, db selector, p *plan) (*origins, error) {
	if p.table.Engine == row.SQLite {
		return w.sqliteOrigins(ctx, db, p)
	}
	return w.postgresOrigins(ctx, db, p)
}

// checksAfterTriggers reports whether an AFTER trigger can make a row acceptable. Rules with
// subqueries must already hold for the row that the statement returns.
func (w *Write) checksAfterTriggers(p *plan) bool {
	return p.allows == nil || w.entity.Policy != nil
}

// tableFamily selects a table with its partitions and children. Unlike pg_partition_tree, it does
// not lock them.
const tableFamily = `ARRAY(WITH RECURSIVE family (oid) AS (SELECT $1::regclass::oid
	UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN family ON inhparent = family.oid) SELECT oid FROM family)`

// postgresColumns finds the functions of an expression in its parse tree, because pg_depend omits
// the built-in ones.
const postgresColumns = `SELECT a.attname::text,
		CASE WHEN has_schema_privilege(t.typnamespace, 'USAGE') THEN format_type(a.atttypid, a.atttypmod) END,
		pg_get_expr(e.tree, a.attrelid),
		(a.attgenerated <> '')::text,
		(a.attidentity <> '' OR e.tree IS NOT NULL AND NOT has_schema_privilege(t.typnamespace, 'USAGE') OR EXISTS (
			SELECT FROM regexp_matches(e.tree::text, ':(?:op)?funcid (\d+)', 'g') AS m
			JOIN pg_catalog.pg_proc f ON f.oid = m[1]::oid
			WHERE f.provolatile = 'v' OR NOT has_schema_privilege(f.pronamespace, 'USAGE')))::text
	FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type t ON t.oid = a.atttypid
	LEFT JOIN pg_catalog.pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum,
	LATERAL (SELECT coalesce(d.adbin, t.typdefaultbin)) AS e (tree)
	WHERE a.attrelid = $1::regclass AND a.attnum > 0 AND NOT a.attisdropped`

// postgresTriggers selects the name and the source of each trigger and rule for an event. The
// source is NULL for those that replace the row: BEFORE ... FOR EACH ROW triggers, and rules. An
// update that moves a row to another partition also fires the insert triggers there.
const postgresTriggers = `SELECT DISTINCT tgname::text, CASE WHEN tgtype & 3 <> 3 THEN prosrc END
	FROM pg_catalog.pg_trigger JOIN pg_catalog.pg_proc f ON f.oid = tgfoid
	WHERE tgrelid = ANY (` + tableFamily + `) AND NOT tgisinternal AND tgenabled <> 'D'
		AND (tgtype & %d <> 0 OR tgrelid <> $1::regclass AND tgtype & 4 <> 0)
	UNION SELECT rulename::text, NULL FROM pg_catalog.pg_rewrite WHERE ev_class = $1::regclass AND ev_type = '%d'
	ORDER BY 1`

// postgresStatementTriggers selects the FOR EACH STATEMENT triggers and the rules of an UPDATE.
const postgresStatementTriggers = `SELECT tgname::text FROM pg_catalog.pg_trigger
	WHERE tgrelid = $1::regclass AND tgtype & 17 = 16 AND tgenabled <> 'D'
	UNION ALL SELECT rulename::text FROM pg_catalog.pg_rewrite WHERE ev_class = $1::regclass AND ev_type = '2'`

func (w *Write) postgresOrigins(ctx context.Context, db selector, p *plan) (*origins, error) {
	columns, err := p.textRows(ctx, db, 5, postgresColumns)
	if err != nil {
		return nil, err
	}
	o := &origins{columns: make([]origin, len(p.table.Columns))}
	for _, c := range columns {
		i := p.table.Column(c[0].Text())
		if i < 0 {
			continue
		}
		o.columns[i] = origin{cast: c[1].Text(), generated: c[3].Text() == "true", varies: c[4].Text() == "true"}
		if !o.columns[i].varies {
			o.columns[i].sql = c[2].Text()
		}
	}
	triggerEvent, ruleEvent := 4, 3 // the catalog's codes for INSERT
	if w.def.Update != nil {
		triggerEvent, ruleEvent = 16, 2
		perStatement, err := p.textRows(ctx, db, 1, postgresStatementTriggers)
		if err != nil {
			return nil, err
		}
		o.perStatement = len(perStatement) > 0
	}
	triggers, err := p.textRows(ctx, db, 2, fmt.Sprintf(postgresTriggers, triggerEvent, ruleEvent))
	o.hasTriggers = len(triggers) > 0
	for _, t := range triggers {
		if t[1].IsNull() || w.checksAfterTriggers(p) && mayUpdate(t[1].Text(), p.table.Identity().Table) {
			o.triggers = append(o.triggers, t[0].Text())
		}
	}
	return o, err
}

// mayUpdate reports whether the source of a PostgreSQL function updates a table or runs dynamic
// SQL. The catalog has no compiled form to ask. A wrong false rejects a row that the function would
// have repaired, and never allows one.
func mayUpdate(source, table string) bool {
	tokens := significant(source, sqltext.PostgreSQL)
	for i, t := range tokens {
		if t.Is("execute") {
			return true
		}
		if !t.Is("update") {
			continue
		}
		target := tokens[i+1 : min(i+5, len(tokens))] // at most ONLY schema . table
		if slices.ContainsFunc(target, func(t sqltext.Token) bool { return isNameOf(t, table) }) {
			return true
		}
	}
	return false
}

// sqliteObjects selects the definitions of a table and of the application's triggers on it.
const sqliteObjects = `SELECT type, name, sql FROM main.sqlite_schema
	WHERE tbl_name = ?1 COLLATE NOCASE AND (type = 'table' OR ` + sqliteOwnTrigger + `) ORDER BY name`

const sqliteOwnTrigger = `type = 'trigger' AND name NOT GLOB '_tidewire_*'`

func (w *Write) sqliteOrigins(ctx context.Context, db selector, p *plan) (*origins, error) {
	objects, err := p.textRows(ctx, db, 3, sqliteObjects)
	if err != nil {
		return nil, err
	}
	event := "insert"
	if w.def.Update != nil {
		event = "update"
	}
	o := &origins{}
	var ddl string
	for _, object := range objects {
		switch {
		case object[0].Text() == "table":
			ddl = object[2].Text()
		case changesRowsOn(object[2].Text(), event):
			o.hasTriggers = true
			if w.checksAfterTriggers(p) {
				o.triggers = append(o.triggers, object[1].Text())
			}
		}
	}
	for _, c := range p.table.Columns {
		o.columns = append(o.columns, sqliteOrigin(c, ddl))
	}
	return o, nil
}

// changesRowsOn reports whether a SQLite trigger fires on an event and writes to any table, whose
// own triggers may write back. SQLite's triggers cannot assign to NEW.
func changesRowsOn(trigger, event string) bool {
	tokens := significant(trigger, sqltext.SQLite)
	first := slices.IndexFunc(tokens, func(t sqltext.Token) bool { return t.Is("insert") || t.Is("update") || t.Is("delete") })
	return first >= 0 && tokens[first].Is(event) &&
		slices.ContainsFunc(tokens[first+1:], func(t sqltext.Token) bool { return t.Is("into") || t.Is("update") || t.Is("delete") })
}

func sqliteOrigin(c row.Column, ddl string) origin {
	tokens := significant(c.Default, sqltext.SQLite)
	switch {
	case c.Computed: // the expression's operands lack their affinity and collation in a proposed row
		return origin{sql: generationOf(ddl, c.Name), generated: true, varies: true}
	case c.Default == "rowid":
		return origin{varies: true}
	case c.Default == "" || constant.MatchString(c.Default):
		return origin{sql: c.Default}
	case len(tokens) == 1 && isBareDefault(tokens[0]):
		return origin{sql: sqltext.Literal(tokens[0].Text)}
	}
	return origin{sql: c.Default, varies: true}
}

// isBareDefault reports whether SQLite reads a default as text although it is written as a name.
func isBareDefault(t sqltext.Token) bool {
	clock := t.Is("current_timestamp") || t.Is("current_date") || t.Is("current_time")
	return t.Kind == sqltext.QuotedName || t.Kind == sqltext.Word && !clock
}

// generationOf returns the expression of a generated column from SQLite's CREATE TABLE, or "".
func generationOf(ddl, column string) string {
	tokens := significant(ddl, sqltext.SQLite)
	depth, start := 0, -1
	inColumn := false
	for i, t := range tokens {
		switch {
		case t.Is("("):
			depth++
			if depth == 2 && inColumn && tokens[i-1].Is("as") {
				start = t.Pos
			}
		case t.Is(")"):
			depth--
			if depth == 1 && start >= 0 {
				return ddl[start:t.End()]
			}
		case depth == 1 && (tokens[i-1].Is("(") || tokens[i-1].Is(",")):
			inColumn = strings.EqualFold(t.Text, column)
		}
	}
	return ""
}

// significant returns the tokens of SQL without its comments, as far as they can be read.
func significant(sql string, dialect sqltext.Dialect) []sqltext.Token {
	tokens, _ := sqltext.Lex(sql, dialect)
	return slices.DeleteFunc(tokens, func(t sqltext.Token) bool { return t.Kind == sqltext.Comment })
}

func isNameOf(t sqltext.Token, name string) bool {
	return (t.Kind == sqltext.Word || t.Kind == sqltext.QuotedName) && strings.EqualFold(t.Text, name)
}
