//go:build unix

package cli

import (
	"crypto/rand"
	"strings"
	"testing"
)

// mysqlPage has examples that only MySQL can run.
const mysqlPage = "docs/operations/mysql.md"

// A reader follows the page, with other names for the user and the database.
func TestMySQLPageWorksAsPrinted(t *testing.T) {
	t.Parallel()
	db := newMySQLApp(t, fileText("testdata/mysql/laravel.sql")+
		"CREATE TABLE bans (email varchar(255) PRIMARY KEY); INSERT INTO bans VALUES ('Bob@example.com')")
	user := "u" + strings.ToLower(rand.Text()[:12])
	t.Cleanup(func() { db.exec("DROP USER IF EXISTS " + user) })
	rename := strings.NewReplacer(" tidewire", " "+user, " shop.", " "+db.name+".",
		"mysql://tidewire:secret@localhost/shop", strings.Replace(db.url, "root@", user+":secret@", 1))
	blocks := map[string][]string{}
	for _, e := range examples(t) {
		if e.page == mysqlPage && notRun[e.String()] == "" {
			blocks[e.language] = append(blocks[e.language], rename.Replace(e.text))
		}
	}
	if len(blocks) != 2 || len(blocks["sql"]) != 2 || len(blocks["yaml"]) != 2 {
		t.Fatalf("this test does not know all of %q", blocks)
	}
	e := env{"JWT_SECRET": jwtSecret}
	wantTasks := func(yaml, email string, want int) {
		t.Helper()
		wantStrictPass(t, e, mysqlPage, writeConfig(t, yaml), "doctor")
		rows, err := queryOnce(t, serve(t, yaml, e), "tasks", token(t, "1", map[string]any{"email": email}))
		if err != nil || strings.Count(rows, `"title"`) != want {
			t.Errorf("%s got %q, %v; want %d tasks", email, rows, err, want)
		}
	}
	db.exec(blocks["sql"][0])
	first := blocks["yaml"][0]
	wantTasks(first, "ann@example.com", 1)
	withBans := first[:strings.Index(first, "entities:")] + blocks["yaml"][1] + "\n" + first[strings.Index(first, "queries:"):]
	wantTasks(withBans, "ann@example.com", 2)
	wantTasks(withBans, "bob@example.com", 0)

	db.exec(blocks["sql"][1])
	writing := strings.Replace(first, "\nqueries:", "\n    write: \"TRUE\"\n    writable: [title]\nqueries:", 1) +
		"\nmutations: [{name: rename, entity: task, update: {title: $title}, guard: authenticated}]"
	url := serve(t, writing, e).url + "/v1/mutations/rename"
	if code, body := callAPI(t, "POST", url, token(t, "1", nil), "key", `{"input":{"id":1,"title":"new"}}`); code != 200 {
		t.Errorf("rename = %d %s", code, body)
	}
}
