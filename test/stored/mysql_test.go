package stored_test

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/testenv/player"
)

// The archive has idempotency keys, waiting committed events, a document, and the log and the
// stream of a row.
func TestMySQLTablesOpen(t *testing.T) {
	db := app.NewDatabase(t, app.MySQL)
	dir := fixture(t, "b492de07/mysql-tables", writeMySQLTables)
	p := restoreMySQL(t, db, dir).serve()
	recorded := player.Decode(player.ReadText(t, filepath.Join(dir, "want.json")))
	current := p.PlayAll(mysqlFormats.read(t, "read.script"))
	for _, d := range (player.Bindings{}).Compare("", recorded, current, false) {
		t.Errorf("%s was %s, and is %s", d.Path, d.Recorded, d.Current)
	}
	wantSecrets(p, "ann", "1", "log", "stream", "document")
	wantSecrets(p, "eve", "1")
}

func writeMySQLTables(t *testing.T, dir string) {
	if !player.HasGivenBinary() {
		t.Fatal("recording needs the binary of the release: pass -binary")
	}
	db := app.NewDatabase(t, app.MySQL)
	d := mysqlDeployment(t, db, dir)
	d.exec(mysqlFormats.read(t, "schema.sql"))
	p := d.serve()
	p.Server.Backend.Failing.Store(true)
	p.PlayAll(mysqlFormats.read(t, "write.script"))
	p.PlayAll(strings.ReplaceAll(rowFormats.read(t, "secrets.script"), "<id>", "1"))
	wantSecrets(p, "ann", "1", "log", "stream", "document")
	p.Server.Stop()
	check(t, os.WriteFile(filepath.Join(dir, "dump.sql"), []byte(dumpMySQL(t, db.SQL)), 0o644))

	copied := t.TempDir()
	check(t, os.CopyFS(copied, os.DirFS(dir)))
	reader := restoreMySQL(t, app.NewDatabase(t, app.MySQL), copied).serve()
	saveWant(t, dir, player.Bindings{}.Normalize("", reader.PlayAll(mysqlFormats.read(t, "read.script"))))
}

func mysqlDeployment(t *testing.T, db *app.Database, dir string) deployment {
	exec := func(statements string) {
		_, err := db.SQL.Exec(statements)
		check(t, err)
	}
	return deployment{t, mysqlFormats, dir, db.Source, exec}
}

func restoreMySQL(t *testing.T, db *app.Database, dir string) deployment {
	d := mysqlDeployment(t, db, dir)
	d.exec(player.ReadText(t, filepath.Join(dir, "dump.sql")))
	// The events must be due, in their order, even if the clock is behind that of the recording.
	d.exec("UPDATE _tidewire_events SET due = due DIV 2")
	return d
}

// dumpMySQL returns the statements that create all tables with their rows. The server's package has
// no mysqldump.
func dumpMySQL(t *testing.T, db *sql.DB) string {
	var dump strings.Builder
	dump.WriteString("SET foreign_key_checks = 0;\n")
	tables, _ := selectAll(t, db, "SHOW TABLES")
	for _, table := range tables {
		name := table[0].String
		definition, _ := selectAll(t, db, "SHOW CREATE TABLE "+name)
		fmt.Fprintf(&dump, "%s;\n", definition[0][1].String)
		rows, types := selectAll(t, db, "SELECT * FROM "+name)
		for _, row := range rows {
			var literals []string
			for i, value := range row {
				literals = append(literals, mysqlLiteral(value, types[i].DatabaseTypeName()))
			}
			fmt.Fprintf(&dump, "INSERT INTO %s VALUES (%s);\n", name, strings.Join(literals, ", "))
		}
	}
	dump.WriteString("SET foreign_key_checks = 1;\n")
	return dump.String()
}

func mysqlLiteral(value sql.NullString, typeName string) string {
	switch {
	case !value.Valid:
		return "NULL"
	case strings.HasSuffix(typeName, "BINARY"), strings.HasSuffix(typeName, "BLOB"):
		return fmt.Sprintf("x'%x'", value.String)
	}
	return "'" + strings.ReplaceAll(value.String, "'", "''") + "'"
}

func selectAll(t *testing.T, db *sql.DB, query string) (all [][]sql.NullString, types []*sql.ColumnType) {
	rows, err := db.Query(query)
	check(t, err)
	defer func() { check(t, rows.Close()) }()
	types, err = rows.ColumnTypes()
	check(t, err)
	for rows.Next() {
		values := make([]sql.NullString, len(types))
		targets := make([]any, len(types))
		for i := range values {
			targets[i] = &values[i]
		}
		check(t, rows.Scan(targets...))
		all = append(all, values)
	}
	check(t, rows.Err())
	return all, types
}
