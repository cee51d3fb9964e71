package query_test

import (
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// indexedCatalog creates three tables with the indexed columns id, up and down.
func indexedCatalog(t *testing.T) (sqliteDatabase, query.Catalog) {
	conn, err := sqlite3.Open(":memory:")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	catalog := query.Catalog{Entities: map[string]query.Visibility{}}
	for _, name := range []string{"a", "b", "c"} {
		const ddl = "CREATE TABLE # (id INTEGER PRIMARY KEY, up INTEGER, down INTEGER); CREATE INDEX #1 ON # (up); CREATE INDEX #2 ON # (down)"
		if err := conn.Exec(strings.ReplaceAll(ddl, "#", name)); err != nil {
			t.Fatal(err)
		}
		catalog.Entities[name] = query.Visibility{From: name}
	}
	catalog.Table = func(name row.Name) (*row.Table, error) {
		number := row.SQLiteType("INTEGER", "", false)
		columns := []row.Column{{Name: "id", Type: number}, {Name: "up", Type: number}, {Name: "down", Type: number}}
		return &row.Table{Name: name, Engine: row.SQLite, Key: []int{0}, Columns: columns}, nil
	}
	return sqliteDatabase{conn}, catalog
}

func TestAnAdmissionScansNoIndexedTable(t *testing.T) {
	db, catalog := indexedCatalog(t)
	including := func(inc query.Include) map[string]query.Include { return map[string]query.Include{"x": inc} }
	children := including(query.Include{Many: "c", By: "up", Limit: 5})
	for name, def := range map[string]query.Definition{
		"a subquery":      {Where: "id IN (SELECT up FROM b WHERE down = $code)"},
		"two subqueries":  {Where: "id IN (SELECT up FROM b WHERE id IN (SELECT up FROM c WHERE down = $code))"},
		"an include":      {Where: "id = $id", Include: children},
		"a junction":      {Where: "id = $id", Include: including(query.Include{Many: "c", Through: "b (up, down)", Limit: 5})},
		"an author":       {Include: including(query.Include{Many: "b", By: "up", Limit: 5, Include: including(query.Include{One: "c", On: map[string]string{"id": "down"}})})},
		"nested includes": {Where: "id = $id", Include: including(query.Include{Many: "b", By: "up", Limit: 5, Include: children})},
	} {
		request := &query.AdmissionRequest{GuardReads: func(string) bool { return false }}
		for includes := def.Include; includes != nil; includes = includes["x"].Include {
			request.Path = append(request.Path, "x")
		}
		catalog.Admission = request
		def.Name, def.Entity = "q", "a"
		table, _ := catalog.Table(row.ParseName(row.SQLite, "a"))
		q, err := query.CompileWith(def, table, catalog)
		if err != nil {
			t.Fatal(name, err)
		}
		in, err := q.Input([]byte(`{"`+query.KeyParam+`0": 1}`), nil)
		if err != nil {
			t.Fatal(name, err)
		}
		b, err := q.Bind(in)
		if err != nil {
			t.Fatal(name, err)
		}
		statement := b.Guarded().SQL(query.Read{Limit: 1})
		statement.SQL = "EXPLAIN QUERY PLAN " + statement.SQL
		db.run(t, statement, func(plan *sqlite3.Stmt) {
			// SQLite reads IS NOT NULL as a range.
			if step := plan.ColumnText(3); strings.HasPrefix(step, "SCAN") || strings.Contains(step, ">?") && !strings.Contains(step, "=?") {
				t.Errorf("%s: %s in %s", name, step, statement.SQL)
			}
		})
	}
}
