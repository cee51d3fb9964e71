package sqlite

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// AnalyzeSelect implements [sqlinfo.Analyzer].
func (d *Database) AnalyzeSelect(ctx context.Context, sql string) (*sqlinfo.Select, error) {
	a := &analysis{sql: sqlinfo.Fill(sql, func(i int) string { return "?" + strconv.Itoa(i+1) }), named: map[string][]string{}, opened: map[int64]bool{}}
	err := d.read(ctx, func(r *feedReader) error {
		for _, step := range []func(*conn) error{(*conn).loadSchema, a.prepare, a.program, a.relations} {
			if err := step(r.conn); err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, sqlite3.ERROR) {
		err = fmt.Errorf("%w: %s", sqlinfo.ErrRejected, strings.TrimPrefix(err.Error(), "sqlite3: SQL logic error: "))
	}
	return &a.Select, err
}

type analysis struct {
	sqlinfo.Select
	sql    string
	named  map[string][]string // the columns read of tables, views and CTEs, by their names in lower case
	opened map[int64]bool      // the root pages of tables and indexes
}

func (a *analysis) prepare(c *conn) error {
	if err := c.SetAuthorizer(a.authorize); err != nil {
		return err
	}
	stmt, _, err := c.Prepare(a.sql)
	if err == nil {
		for i := range stmt.ColumnCount() {
			a.Columns = append(a.Columns, row.Column{Name: stmt.ColumnName(i), Type: row.SQLiteType(stmt.ColumnDeclType(i), "", false)})
		}
		err = stmt.Close()
	}
	return errors.Join(err, c.SetAuthorizer(nil))
}

func (a *analysis) authorize(action sqlite3.AuthorizerActionCode, table, name, _, view string) sqlite3.AuthorizerReturnCode {
	if view = strings.ToLower(view); a.named[view] == nil {
		a.named[view] = []string{}
	}
	switch table = strings.ToLower(table); {
	case action == sqlite3.AUTH_READ && name != "":
		a.named[table] = append(a.named[table], name)
	case action != sqlite3.AUTH_FUNCTION:
	case strings.HasPrefix(name, "current_"):
		a.Clock = name
	case slices.Contains([]string{"random", "randomblob", "changes", "total_changes", "last_insert_rowid"}, name):
		a.Volatile = name + "()"
	}
	return sqlite3.AUTH_OK
}

// program finds the tables in the bytecode. The authorizer does not report the columns of USING,
// and cannot tell a table whose rows are only counted from a CTE.
func (a *analysis) program(c *conn) error {
	stmt, _, err := c.Prepare("EXPLAIN " + a.sql)
	if err != nil {
		return err
	}
	for stmt.Step() {
		if op := stmt.ColumnText(1); op == "OpenRead" || op == "ReopenIdx" {
			a.opened[stmt.ColumnInt64(3)] = true
		}
	}
	return stmt.Close()
}

var (
	implicitJoin = regexp.MustCompile(`(?i)\b(using|natural)\b`)
	readsClock   = regexp.MustCompile(`(?i)\b(date|time|datetime|julianday|unixepoch|timediff|strftime)\s*\((\s*\)|[^()]*'now'|\s*'(subsec\w*|[^']*%[^']*)'\s*\))`)
	viewHead     = regexp.MustCompile("^(?i)CREATE VIEW\\s+((\"[^\"]*\")+|(`[^`]*`)+|('[^']*')+|\\[[^]]*]|[^\\s(]+)")
	jsonTable    = regexp.MustCompile(`^jsonb?_(each|tree)$`)
)

func (a *analysis) relations(c *conn) error {
	objects, err := c.all(`SELECT tbl_name, type, rootpage, sql FROM main.sqlite_schema WHERE type = 'view' OR rootpage > 0 ORDER BY tbl_name, type DESC`)
	text := a.sql
	for _, o := range objects {
		r := sqlinfo.Relation{Name: row.Name{Schema: "main", Table: o[0].Text()}}
		r.Columns = a.named[strings.ToLower(r.Table)]
		delete(a.named, strings.ToLower(r.Table))
		if o[1].Text() == "view" && r.Columns != nil {
			r.View = viewHead.ReplaceAllString(o[3].Text(), "")
			text += "\n" + r.View
		}
		known := slices.ContainsFunc(a.Relations, func(k sqlinfo.Relation) bool { return k.Name == r.Name })
		if !known && (r.View != "" || len(r.Columns) > 0 || a.opened[o[2].Int()]) {
			a.Relations = append(a.Relations, r)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a.named)) {
		if len(a.named[name]) > 0 && !jsonTable.MatchString(name) {
			a.Opaque = name // a virtual table
		}
	}
	for i := range a.Relations {
		a.Relations[i].Whole = implicitJoin.MatchString(text)
	}
	if m := readsClock.FindStringSubmatch(text); m != nil {
		a.Clock = m[1] + "()"
	}
	return err
}
