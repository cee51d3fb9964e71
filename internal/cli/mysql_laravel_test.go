package cli

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
)

func TestMySQLInitReadsLaravelsVariablesAndPrefix(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, `
		CREATE TABLE app_migrations (id int PRIMARY KEY, migration text, batch int);
		CREATE TABLE app_jobs (id int PRIMARY KEY, payload text);
		CREATE TABLE app_users (id int AUTO_INCREMENT PRIMARY KEY, name text);
		CREATE TABLE app_pages (id int AUTO_INCREMENT PRIMARY KEY, title text, owned_by int, updated_by int);
		INSERT INTO app_pages VALUES (1, 'mine', 1, 1), (2, 'theirs', 2, 1)`)
	address := orPanic(url.Parse(db.readerURL()))
	user := address.User.Username()
	const password = "a#b/c^d %41$e"
	db.exec("ALTER USER " + user + " IDENTIFIED BY '" + password + "'; GRANT UPDATE ON " + db.name + ".* TO " + user)
	dir := t.TempDir()
	const variables = "DB_CONNECTION=mysql\nDB_HOST=%s\nDB_PORT=%s\nDB_DATABASE=%s\nDB_USERNAME=%s\nDB_PASSWORD='%s'\n"
	writeFiles(dir, ".env", fmt.Sprintf(variables, address.Hostname(), address.Port(), db.name, user, password))
	config := filepath.Join(dir, "tidewire.yaml")
	wantInText(t, mustRun(t, "init", "-c", config), "conventions of Laravel", "Using 2 of 4 tables")
	wantInText(t, fileText(config), "name: user\n", "for example: id = $actor.id", "writable: [title]")
	if text := fileText(config) + fileText(filepath.Join(dir, ownEnvFile)); strings.Contains(text, user) {
		t.Errorf("init has copied the credentials:\n%s", text)
	}
	withExamples(config)
	wantInText(t, mustRun(t, "types", "-c", config), "title")
	mustRun(t, "check", "-c", config)
}

func TestMySQLRunsTheIndexThatAnUpsertAsksFor(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, "CREATE TABLE watches (id int AUTO_INCREMENT PRIMARY KEY, `order` int NOT NULL)")
	yaml := "database: " + db.url + `
entities: [{name: watch, from: watches, visible: "TRUE", write: "TRUE", writable: [order]}]
mutations: [{name: watch, entity: watch, upsert: {order: $order}, on: [order], guard: public}]
` + openConfig
	out, _ := doctorSays(t, yaml)
	_, statement, _ := strings.Cut(out, "CREATE UNIQUE")
	statement, _, _ = strings.Cut(statement, ")")
	db.exec("CREATE UNIQUE" + statement + ")")
	if out, err := doctorSays(t, yaml); err != nil || strings.Contains(out, "DEFERRABLE") {
		t.Errorf("after the fix: %v\n%s", err, out)
	}
}
