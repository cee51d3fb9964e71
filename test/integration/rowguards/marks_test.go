package rowguards_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// openedNotice opens page 7 as Ann, in the way of tidewire/yjs.
func (n *node) openedNotice() string { return n.noticeFor("ann/acme") }

func (n *node) noticeFor(token string) string {
	ctx, cancel := context.WithTimeout(n.t.Context(), testenv.Patience)
	defer cancel()
	conn, _, err := websocket.Dial(ctx, n.url+"/v1/hocuspocus?notices", nil)
	check(n.t, err)
	defer func() { _ = conn.CloseNow() }()
	check(n.t, conn.Write(ctx, websocket.MessageBinary, fmt.Appendf(nil, "\x06page.7\x02\x00%c%s", len(token), token)))
	_, notice, err := conn.Read(ctx)
	if err != nil || !strings.Contains(string(notice), `"opened"`) {
		n.t.Fatalf("got %q (error %v), want the notice opened", notice, err)
	}
	return string(notice)
}

func TestMarksSayNothingOfColumnsThatTheUserCannotRead(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct {
		entity    tidewire.Entity
		granted   string
		wantMarks bool
	}{
		"shown":       {tidewire.Entity{Visible: inOrg}, "id", true},
		"hidden":      {tidewire.Entity{Visible: inOrg, Columns: []string{"name"}}, "id", false},
		"granted":     {tidewire.Entity{RowSecurity: true}, "id, org, created_at", true},
		"not granted": {tidewire.Entity{RowSecurity: true}, "id, name", false},
	} {
		t.Run(name, func(t *testing.T) {
			db := openPostgres(t)
			createReader.Do(func() { db.Exec("CREATE ROLE reader") })
			db.Exec(`ALTER TABLE projects ADD created_at timestamptz DEFAULT now(), ENABLE ROW LEVEL SECURITY;
				CREATE POLICY reads ON projects USING (org = 'acme'); GRANT SELECT (` + c.granted + `) ON projects TO reader;
				CREATE TABLE edits (id serial PRIMARY KEY, page integer NOT NULL REFERENCES projects, data bytea)`)
			c.entity.Name = "project"
			c.entity.From = "projects"
			c.entity.Unfiltered = !c.entity.RowSecurity
			opts := tidewire.Options{RowSecurity: tidewire.RowSecurity{Role: "reader", AnonymousRole: "reader"}}
			n := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
				row := &tidewire.RowGuard{Entity: "project"}
				check(t, n.Entity(c.entity), n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: row, Updates: "edits"}))
			})
			if notice := n.openedNotice(); strings.Contains(notice, "marks") != c.wantMarks {
				t.Errorf("the notice is %q, want marks: %v", notice, c.wantMarks)
			}
		})
	}
}

// marksIn returns the marks that a new node gives to Ann, whose query hides their columns.
func marksIn(t *testing.T, db *app.Database, opts tidewire.Options) string {
	n := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
		names := tidewire.Query{Entity: "project", Guard: tidewire.Authenticated}
		names.Name = "names"
		names.Columns = []string{"id", "name"}
		check(t,
			n.Entity(tidewire.Entity{Name: "project", From: "projects", Visible: "org <> 'banned'"}), n.Query(names),
			n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project"}, Updates: "edits"}))
	})
	defer n.stop()
	return regexp.MustCompile(`"marks":{.*?}`).FindString(n.openedNotice())
}

func TestMarksCannotBeComputedFromAGuess(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for edits, open := range map[string]func(testing.TB) *app.Database{
		editsTable: openSQLite,
		"CREATE TABLE edits (id serial PRIMARY KEY, page integer NOT NULL REFERENCES projects, data bytea)": openPostgres,
	} {
		db, guessed := open(t), open(t)
		db.Exec(edits)
		guessed.Exec(edits)
		marks := marksIn(t, db, tidewire.Options{})
		if marksIn(t, guessed, tidewire.Options{}) == marks {
			t.Errorf("another database with the same values also gives %s", marks)
		}
		if later := marksIn(t, db, tidewire.Options{}); later != marks {
			t.Errorf("a restart changes %s to %s", marks, later)
		}
		db.Exec("UPDATE projects SET org = 'other'")
		if marksIn(t, db, tidewire.Options{}) == marks {
			t.Errorf("another audience also gives %s", marks)
		}
	}
}

func TestStoreKeepsTheSecretOfMarksIfTheDatabaseRefusesIt(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, opts := openPostgres(t), tidewire.Options{Streams: newRemoteStore()}
	db.Exec(`CREATE TABLE edits (id serial PRIMARY KEY, page integer NOT NULL REFERENCES projects, data bytea);
		CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE insufficient_privilege; END';
		CREATE EVENT TRIGGER refuse ON ddl_command_start WHEN TAG IN ('CREATE SCHEMA') EXECUTE FUNCTION refuse()`)
	marks, later, guessed := marksIn(t, db, opts), marksIn(t, db, opts), marksIn(t, db, tidewire.Options{})
	if marks != later || marks == guessed {
		t.Errorf("got %s, then %s, and %s with another store; want only the last to differ", marks, later, guessed)
	}
}

func TestOpeningBehindALockIsRecordedAfterwards(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec("ALTER TABLE projects ADD created_at timestamptz DEFAULT '2020-01-01 10:11:12';" + editsTable + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.request("GET", "/v1/documents/page.7", backendKey, "")
	locking := must(db.SQL.Begin())
	defer func() { _ = locking.Rollback() }()
	must(locking.Exec("UPDATE projects SET name = 'locked'"))
	began := time.Now()
	notice := n.openedNotice()
	t.Logf("the opening took %v", time.Since(began))
	check(t, locking.Rollback())
	awaitRowIn(t, db, "_tidewire_secret")
	awaitRowIn(t, db, "_tidewire_leftovers")
	n.stop()
	if later := startDocuments(t, db, tidewire.Options{}).openedNotice(); later != notice {
		t.Errorf("a restart changes %q to %q", notice, later)
	}
}
