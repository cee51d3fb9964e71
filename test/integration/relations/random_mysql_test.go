package relations_test

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/query/syntax"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// On MySQL, the oracle of a [world] is the application's own SQL in its own session. It compares
// bytes only where the manual says that Tidewire does.

var applicationZone = time.FixedZone("+09:00", 9*3600)

// inOtherZone replaces a database of MySQL with one whose application does not run in UTC.
func inOtherZone(db *database) *database {
	if db.Engine() != row.MySQL {
		return db
	}
	return open(db.t, app.NewMySQLInZone(db.t, applicationZone.String()))
}

// asApplication returns a database whose reads are plain statements of the application.
func (db *database) asApplication() *database {
	session := applicationSession{Database: db.Database, pool: db.application.SQL}
	return &database{Database: session, t: db.t}
}

type applicationSession struct {
	feed.Database
	feed.Snapshot
	pool *sql.DB
}

func (s applicationSession) Read(_ context.Context, f func(feed.Snapshot) error) error { return f(s) }

func (s applicationSession) Select(ctx context.Context, q feed.Select) (all []row.Row, _ error) {
	// MariaDB's cache would give a comparison of bytes the result for another spelling.
	const uncached = "/*M! SET STATEMENT optimizer_switch='subquery_cache=off' FOR */ "
	rows, err := s.pool.QueryContext(ctx, uncached+q.SQL)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var cells []any
		for range must(rows.Columns()) {
			cells = append(cells, new(sql.NullString))
		}
		must(0, rows.Scan(cells...))
		r := make(row.Row, len(cells))
		for i, cell := range cells {
			switch text, t := cell.(*sql.NullString), q.Table.Columns[i].Type; {
			case !text.Valid:
			case t.Kind == row.TimestampTZ:
				r[i] = row.TimeValue(must(time.ParseInLocation(time.DateTime, text.String, applicationZone)))
			default:
				r[i] = must(row.ParseText(t, text.String))
			}
		}
		all = append(all, r)
	}
	return all, rows.Err()
}

// compareReadsOnOneConnection has several actors execute the same prepared statement in turn.
func (w *world) compareReadsOnOneConnection(db *database, q *query.Query) {
	db.t.Helper()
	def := query.Definition{From: q.Table.Table, Where: q.Definition.Where, Limit: q.Definition.Limit}
	for actor, got := range db.readTogether(q, claimsOf(0), claimsOf(1), claimsOf(2)) {
		oracle := w.oracle(def, actor)
		if want := w.reference.rows(q.Table, oracle); ids(got) != ids(want) {
			db.t.Fatalf("%s\n%s\ngot %s, want %s", def.Where, oracle.SQL, ids(got), ids(want))
		}
	}
}

// exactly returns an expression in the form that tells all spellings apart.
func (w *world) exactly(sql string) string {
	if !w.loose {
		return sql
	}
	return "CAST(" + sql + " AS BINARY)"
}

// position says what kind of text a condition is in.
type position int

const (
	inWhere position = iota
	inRule
)

// plainSQL returns a condition on a table, which may be empty, as SQL that needs no compiler.
func (w *world) plainSQL(table, condition string, at position) string {
	if condition == "" {
		return "TRUE"
	}
	if w.tables[table].Engine != row.MySQL {
		return "(" + w.expand(condition) + ")"
	}
	tables := map[string]string{"": table, "self": table, table: table}
	return restating{world: w, tables: tables, at: at}.text(condition)
}

// restating writes a condition for the application's session.
type restating struct {
	*world
	tables  map[string]string // by alias
	at      position
	negated bool
}

func (s restating) text(condition string) string {
	return s.expression(must(syntax.ParseCondition(condition)))
}

func (s restating) expression(e syntax.Expr) string {
	if l, isLogical := e.(syntax.Logical); isLogical {
		if l.Op == "not" {
			s.negated = !s.negated
			return "(NOT " + s.expression(l.Args[0]) + ")"
		}
		var parts []string
		for _, arg := range l.Args {
			parts = append(parts, s.expression(arg))
		}
		return "(" + strings.Join(parts, " "+l.Op+" ") + ")"
	}
	t := e.(syntax.Test)
	if t.Op == "<>" {
		t.Op = "="
		t.Not = !t.Not
	}
	if t.Not {
		t.Not = false
		return s.expression(syntax.Logical{Op: "not", Args: []syntax.Expr{t}})
	}
	return "(" + s.test(t) + ")"
}

func (s restating) test(t syntax.Test) string {
	var parts []string
	switch {
	case t.Op == "": // the call of the world's named rule
		s.at = inRule
		return s.text(s.memberRule(s.operand(t.Left.Call.Args[0])))
	case t.Op == "null":
		return s.operand(t.Left) + " IS NULL"
	case t.Selects != nil:
		for _, selection := range t.Selects {
			parts = append(parts, s.quantified(t, selection))
		}
	case t.Op == "<", t.Op == ">":
		return s.operand(t.Left) + t.Op + s.operand(t.Args[0])
	case t.Op == "like" && s.at == inRule && !s.negated:
		return s.operand(t.Left) + " COLLATE utf8mb4_bin LIKE " + s.operand(t.Args[0])
	case t.Op == "like":
		return s.operand(t.Left) + " LIKE " + s.operand(t.Args[0])
	default:
		for _, arg := range t.Args {
			form := s.formOf(t.Left, arg)
			parts = append(parts, form(s.operand(t.Left))+" = "+form(s.operand(arg)))
		}
	}
	return strings.Join(parts, " OR ")
}

func (w *world) memberRule(of string) string {
	return "EXISTS (SELECT 1 FROM " + w.names[3] + " m WHERE m.a = " + of + " AND m.u = $actor.id)"
}

// formOf states the manual's rule for the two sides of an equality. No column is hidden.
func (s restating) formOf(sides ...syntax.Operand) func(string) string {
	isActor := func(o syntax.Operand) bool { return o.Kind == syntax.IsParam }
	isKey := func(o syntax.Operand) bool {
		table := s.world.tables[s.tables[o.Table]]
		return o.Kind == syntax.IsColumn && slices.Contains(table.Key, table.Column(o.Text))
	}
	isExact := slices.ContainsFunc(sides, isKey)
	if s.at == inRule || slices.ContainsFunc(sides, isActor) {
		isExact = !s.negated
	}
	if isExact {
		return s.exactly
	}
	return func(sql string) string { return sql }
}

func (s restating) quantified(t syntax.Test, selection *syntax.Selection) string {
	s, from := s.enter(selection)
	if t.Op == "exists" {
		return "EXISTS (SELECT 1" + from + ")"
	}
	result := syntax.Operand{Kind: syntax.IsColumn, Table: "entity", Text: "id"}
	if !selection.ByKey {
		result = *selection.Result
	}
	form := s.formOf(t.Left, result)
	return form(s.operand(t.Left)) + " IN (SELECT " + form(s.operand(result)) + from + ")"
}

// enter returns the state within a subquery, and the SQL from its FROM on.
func (s restating) enter(selection *syntax.Selection) (restating, string) {
	s.tables = maps.Clone(s.tables)
	if name := selection.From[0].Name.Text; selection.ByKey {
		s.tables["entity"] = name
		// An entity has the same rows in every where, negated or not.
		rule := restating{s.world, map[string]string{"self": name}, inRule, s.negated && s.at == inRule}
		const format = " FROM (SELECT id FROM %s self WHERE %s) entity"
		return s, fmt.Sprintf(format, name, rule.text(s.rules[name]))
	}
	var tables, conditions []string
	for _, item := range selection.From {
		s.tables[item.Alias.Text] = item.Name.Text
		tables = append(tables, item.Name.Text+" "+item.Alias.Text)
		if item.On != nil {
			conditions = append(conditions, s.expression(item.On))
		}
	}
	conditions = append(conditions, s.expression(selection.Where))
	return s, " FROM " + strings.Join(tables, ", ") + " WHERE " + strings.Join(conditions, " AND ")
}

func (s restating) operand(o syntax.Operand) string {
	switch {
	case o.IsNow():
		return "now()"
	case o.Calls("select"): // It is a count that has to exceed a number.
		_, from := s.enter(o.Call.Scalar)
		return "(SELECT count(*)" + from + ")"
	case o.Call != nil:
		return o.Call.Name + "(" + s.operand(o.Call.Args[0]) + ", " + s.operand(o.Call.Args[1]) + ")"
	case o.Kind == syntax.IsParam:
		return "$" + o.Text
	case o.Kind == syntax.IsString:
		return "'" + o.Text + "'"
	}
	return strings.TrimPrefix(o.Table+"."+o.Text, ".")
}
