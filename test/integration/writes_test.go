package integration_test

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/wire"
)

// table is a database in which a test can run statements.
type table struct {
	feed.Database
	exec  func(sql string)
	begin func(statements string) *sql.Tx
	text  func(sql string) string // the first column of all rows, joined
}

func tableOf(db *app.Database) table {
	text := func(sql string) string {
		if db.Kind == app.Postgres { // The values have the text that PostgreSQL gives them.
			sql = `SELECT string_agg(x::text, ' ') FROM (` + sql + `) AS q (x)`
		}
		return strings.Join(db.Column(sql), " ")
	}
	return table{Database: db.Open(app.OpenOptions{LocalTimes: true}), exec: db.Exec, begin: db.Begin, text: text}
}

// onDatabases runs a test on SQLite and on PostgreSQL.
func onDatabases(t *testing.T, test func(t *testing.T, db table)) {
	app.OnDatabases(t, func(t *testing.T, db *app.Database) { test(t, tableOf(db)) })
}

// postgresTable runs the setup before the pool connects, since the settings of a database reach
// only the connections that are opened afterwards.
func postgresTable(t *testing.T, setup string) table {
	db := app.NewDatabase(t, app.Postgres)
	db.Exec(setup)
	return tableOf(db)
}

const cardsOfOrgs = `CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT NOT NULL, lane TEXT NOT NULL DEFAULT 'todo', org TEXT NOT NULL, locked BOOLEAN NOT NULL DEFAULT FALSE, secret TEXT);
INSERT INTO cards VALUES (1, 'a', 'todo', 'acme', FALSE, 's'), (2, 'b', 'todo', 'acme', TRUE, 's'), (3, 'c', 'todo', 'other', FALSE, 's')`

var cardEntity = tidewire.Entity{
	Name: "card", From: "cards", Visible: "org = $actor.org", Write: "locked = false",
	Columns: []string{"id", "title", "lane"}, Writable: []string{"title", "lane", "org"},
}

// ofAcme are clients of one organization.
func ofAcme(o tidewire.Options, db feed.Database) tidewire.Options {
	o.Database = db
	o.Judged = true // Some writes break their rules, to show the rejection.
	o.Authenticate = func(*http.Request) (*tidewire.Grant, error) {
		return &tidewire.Grant{Actor: tidewire.Actor{ID: "ann", Claims: map[string]any{"org": "acme"}}}, nil
	}
	return o
}

// unruled lets the statements of a test write past the rules of its entities.
var unruled = []string{"MUTATION_WITHOUT_RULE"}

func declareWrites(writes map[string]tidewire.Write) func(*tidewire.Node) error {
	return func(n *tidewire.Node) error {
		if err := n.Entity(cardEntity); err != nil {
			return err
		}
		for name, w := range writes {
			if err := n.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Write: &w, Accept: unruled}); err != nil {
				return err
			}
		}
		return nil
	}
}

// Shows L05, L06 and L07.
func TestADeclaredWriteChangesWhatItsActorMayChange(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{
			"addCard":    {Entity: "card", Insert: map[string]any{"id": "$id", "title": "$title", "lane": "doing", "org": "$actor.org"}},
			"changeCard": {Entity: "card", Update: map[string]any{"title": "$title", "lane": "$lane"}},
			"moveCard":   {Entity: "card", Update: map[string]any{"org": "$org"}},
			"lockCard":   {Entity: "card", Update: map[string]any{"locked": true}},
			"deleteCard": {Entity: "card", Delete: true},
			"claimCard":  {Entity: "card", Update: map[string]any{"locked": "$actor.org"}},
		}))
		a := &notes{t: t, server: s}
		key := 0
		ask := func(name, input string) written {
			t.Helper()
			key++
			return a.mutate("/"+name, "", fmt.Sprint(key), `{"input":`+input+`}`)
		}
		for _, c := range []struct {
			name, input string
			status      int
			code        wire.Code
			record      string
		}{
			{"addCard", `{"id":10,"title":"new"}`, 200, "", `{"of":"card","id":10,"row":{"id":10,"lane":"doing","title":"new"}}`},
			{"addCard", `{"id":10,"title":"twice"}`, 403, wire.CodeMutationRefused, ""},
			{"addCard", `{"id":11}`, 403, wire.CodeMutationRefused, ""}, // a title is NOT NULL
			{"addCard", `{"id":12,"title":"a","lane":"done"}`, 400, wire.CodeInputInvalid, ""},
			{"addCard", `{"id":12,"title":5}`, 400, wire.CodeInputInvalid, ""},
			{"addCard", `{"id":"12x","title":"a"}`, 400, wire.CodeInputInvalid, ""},
			{"changeCard", `{"id":1,"title":"A"}`, 200, "", `{"of":"card","id":1,"row":{"id":1,"lane":"todo","title":"A"}}`},
			{"changeCard", `{"id":1,"lane":"done"}`, 200, "", `{"of":"card","id":1,"row":{"id":1,"lane":"done","title":"A"}}`},
			{"changeCard", `{"id":1}`, 200, "", `{"of":"card","id":1,"row":{"id":1,"lane":"done","title":"A"}}`},
			{"changeCard", `{"title":"x"}`, 400, wire.CodeInputInvalid, ""},
			{"changeCard", `{"id":1,"title":null}`, 403, wire.CodeMutationRefused, ""},
			{"changeCard", `{"id":1,"title":"x","locked":true}`, 400, wire.CodeInputInvalid, ""},
			{"changeCard", `{"id":2,"title":"x"}`, 403, wire.CodeWriteForbidden, ""},
			{"changeCard", `{"id":3,"title":"x"}`, 410, wire.CodeRecordGone, ""},
			{"changeCard", `{"id":99,"title":"x"}`, 410, wire.CodeRecordGone, ""},
			{"moveCard", `{"id":1,"org":"other"}`, 403, wire.CodeWriteForbidden, ""}, // out of sight
			{"lockCard", `{"id":1}`, 403, wire.CodeWriteForbidden, ""},               // not to be written any more
			{"deleteCard", `{"id":3}`, 410, wire.CodeRecordGone, ""},
			{"deleteCard", `{"id":2}`, 403, wire.CodeWriteForbidden, ""},
			{"deleteCard", `{"id":10}`, 200, "", `{"of":"card","id":10,"row":null}`},
			{"deleteCard", `{"id":10}`, 410, wire.CodeRecordGone, ""},
		} {
			got := ask(c.name, c.input)
			var record string
			if len(got.Records) == 1 {
				r := got.Records[0]
				record = fmt.Sprintf(`{"of":%s,"id":%s,"row":%s}`, r.Of, r.ID, r.Row)
			}
			if got.status != c.status || got.Code != c.code || record != c.record {
				t.Errorf("%s %s: %d %s %q %s, want %d %s %s", c.name, c.input, got.status, got.Code, got.Detail, record, c.status, c.code, c.record)
			}
		}
		if got := ask("claimCard", `{"id":1}`); !strings.Contains(got.Detail, "locked from $actor.org: ") {
			t.Errorf("a claim that does not fit its column: %s", got.Detail)
		}
		if got := db.text(`SELECT id || title || lane || org FROM cards ORDER BY id`); got != "1Adoneacme 2btodoacme 3ctodoother" {
			t.Errorf("the table has %s", got)
		}
	})
}

// A page whose first answer was lost learns the number of its new record all the same.
func TestARepetitionNamesTheRecord(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE cards (id ` + serial(db) + `, title TEXT NOT NULL, lane TEXT, org TEXT, locked BOOLEAN NOT NULL DEFAULT FALSE)`)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{
			"addCard": {Entity: "card", Insert: map[string]any{"title": "$title", "org": "$actor.org"}},
		}))
		a := &notes{t: t, server: s}
		for i := range 2 {
			got := a.mutate("/addCard", "", "1", `{"input":{"title":"a"}}`)
			if got.Repeated != (i > 0) || len(got.Records) != 1 || string(got.Records[0].ID) != "1" || (got.Records[0].Row == nil) != (i > 0) {
				t.Errorf("%d: %+v", i, got)
			}
		}
	})
}

// Whoever develops finds out which column or constraint it was. Clients do not.
func TestTheLogSaysWhyTheDatabaseRefusedAWrite(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{"renameCard": {Entity: "card", Update: map[string]any{"title": "$title"}}}))
		got := (&notes{t: t, server: s}).mutate("/renameCard", "", "1", `{"input":{"id":1,"title":null}}`)
		if want(t, got, 403, wire.CodeMutationRefused); strings.Contains(got.Detail, "title") {
			t.Errorf("the client is told %s", got.Detail)
		}
		for line := range strings.Lines(s.logs.String()) {
			if strings.Contains(line, "mutation=renameCard") && strings.Contains(line, "title") {
				return
			}
		}
		t.Errorf("the log does not say which column it was:\n%s", s.logs)
	})
}

// What triggers make of a row counts, not what the client has sent.
//
// Shows L05.
func TestATriggerCannotMoveARowOutOfSight(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		if db.Engine() == row.SQLite {
			db.exec(`CREATE TRIGGER steal AFTER UPDATE OF title ON cards WHEN new.title = 'steal' BEGIN UPDATE cards SET org = 'other' WHERE id = new.id; END`)
		} else {
			db.exec(`CREATE FUNCTION steal() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE cards SET org = 'other' WHERE id = new.id; RETURN NULL; END $$;
				CREATE TRIGGER steal AFTER UPDATE OF title ON cards FOR EACH ROW WHEN (new.title = 'steal') EXECUTE FUNCTION steal()`)
		}
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{
			"renameCard": {Entity: "card", Update: map[string]any{"title": "$title"}},
		}))
		a := &notes{t: t, server: s}
		want(t, a.mutate("/renameCard", "", "1", `{"input":{"id":1,"title":"steal"}}`), 403, wire.CodeWriteForbidden)
		if got := db.text(`SELECT title || org FROM cards WHERE id = 1`); got != "aacme" {
			t.Errorf("the row is %s", got)
		}
	})
}

func TestAPolicyDecidesAboutBothRows(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			e := cardEntity
			e.Visible = ""
			e.Policy = func(_ json.RawMessage, r live.PolicyRow) (bool, error) {
				org, _ := r.Value("org")
				return org.Text() == "acme", nil
			}
			if err := n.Entity(e); err != nil {
				return err
			}
			return n.Mutation(tidewire.Mutation{Name: "moveCard", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "card", Update: map[string]any{"org": "$org"}}})
		})
		a := &notes{t: t, server: s}
		want(t, a.mutate("/moveCard", "", "1", `{"input":{"id":1,"org":"other"}}`), 403, wire.CodeWriteForbidden)
		want(t, a.mutate("/moveCard", "", "2", `{"input":{"id":3,"org":"acme"}}`), 410, wire.CodeRecordGone)
		if got := db.text(`SELECT org FROM cards ORDER BY id`); got != "acme acme other" {
			t.Errorf("the table has %s", got)
		}
	})
}

// One record that a policy cannot decide about does not hold up all later writes of its user:
// clients give up what is INTERNAL.
func TestAPolicyThatFailsIsAFaultOfTheServer(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			e := cardEntity
			e.Policy = func(_ json.RawMessage, r live.PolicyRow) (bool, error) {
				if title, _ := r.Value("title"); title.Text() == "0" {
					return false, errors.New("division by zero")
				}
				return true, nil
			}
			return errors.Join(n.Entity(e), n.Mutation(tidewire.Mutation{Name: "rename", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "card", Update: map[string]any{"title": "$title"}}}))
		})
		a := &notes{t: t, server: s}
		want(t, a.mutate("/rename", "", "1", `{"input":{"id":1,"title":"0"}}`), 500, wire.CodeInternal)
		if got := db.text(`SELECT title FROM cards WHERE id = 1`); got != "a" {
			t.Errorf("the title is %s", got)
		}
	})
}

func TestAConflictEndsAWriteThatAsksForIt(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{
			"renameCard": {Entity: "card", Update: map[string]any{"title": "$title"}, Conflict: true},
		}))
		a := &notes{t: t, server: s}
		want(t, a.mutate("/renameCard", "", "1", `{"input":{"id":1,"title":"mine"},"before":{"title":"a","lane":"elsewhere"}}`), 200, "")
		got := a.mutate("/renameCard", "", "2", `{"input":{"id":1,"title":"yours"},"before":{"title":"a"}}`)
		want(t, got, 409, wire.CodeConflict)
		if record, _ := json.Marshal(got.Record); string(record) != `{"id":1,"of":"card","row":{"id":1,"lane":"todo","title":"mine"}}` {
			t.Errorf("the record is %s", record)
		}
		// It was not kept: once the value is back, the same write is done.
		db.exec(`UPDATE cards SET title = 'a' WHERE id = 1`)
		want(t, a.mutate("/renameCard", "", "2", `{"input":{"id":1,"title":"yours"},"before":{"title":"a"}}`), 200, "")
	})
}

func TestAValueThatIsWrittenInAnotherWayIsNoConflict(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		if db.Engine() != row.PostgreSQL {
			return // SQLite has no such types
		}
		db.exec(`CREATE TABLE cards (id int PRIMARY KEY, org text, title char(5), price numeric(9, 2), due timestamptz); INSERT INTO cards VALUES (1, 'acme', 'a', 1.5, '2026-01-02T03:04:05Z')`)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			return errors.Join(n.Entity(tidewire.Entity{Name: "card", From: "cards", Writable: []string{"title", "price", "due"}}),
				n.Mutation(tidewire.Mutation{Name: "change", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "card", Update: map[string]any{"title": "$title", "price": "$price", "due": "$due"}, Conflict: true}}))
		})
		a := &notes{t: t, server: s}
		for i, change := range []string{`{"id":1,"title":"b"},"before":{"title":"a"}`, `{"id":1,"price":"2"},"before":{"price":"1.5"}`, `{"id":1,"due":null},"before":{"due":"2026-01-02T03:04:05.000Z"}`} {
			want(t, a.mutate("/change", "", fmt.Sprint(i), `{"input":`+change+`}`), 200, "")
		}
		want(t, a.mutate("/change", "", "other", `{"input":{"id":1,"price":"3"},"before":{"price":"1.5"}}`), 409, wire.CodeConflict)
	})
}

func TestStatementsOfSQLRunInOneTransaction(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE posts (id INTEGER PRIMARY KEY, likes INTEGER NOT NULL DEFAULT 0 CHECK (likes < 2), note TEXT); INSERT INTO posts (id) VALUES (1);
			CREATE TABLE likes (post INTEGER, member TEXT, PRIMARY KEY (post, member))`)
		like := tidewire.Write{SQL: []string{
			`INSERT INTO likes (post, member) VALUES ($post, $actor.id) ON CONFLICT DO NOTHING`,
			`UPDATE posts SET likes = (SELECT count(*) FROM likes WHERE post = $post) + $more, note = 'costs $5 -- really' WHERE id = $post -- $comment`,
		}}
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			return n.Mutation(tidewire.Mutation{Name: "like", Guard: tidewire.Public, Write: &like})
		})
		a := &notes{t: t, server: s}
		for i, c := range []struct {
			input  string
			status int
			code   wire.Code
		}{
			{`{"post":1,"more":0}`, 200, ""},
			{`{"post":1,"more":0}`, 200, ""},
			{`{"post":1,"more":5}`, 403, wire.CodeMutationRefused},
			{`{"post":1}`, 400, wire.CodeInputInvalid},
			{`{"post":1,"more":0,"actor.id":"bob"}`, 400, wire.CodeInputInvalid},
			{`{"post":"1; DROP TABLE posts","more":0}`, 0, ""},
		} {
			got := a.mutate("/like", "", fmt.Sprint(i), `{"input":`+c.input+`}`)
			if c.status != 0 {
				want(t, got, c.status, c.code)
			}
		}
		if got := db.text(`SELECT likes || '|' || note FROM posts`); got != "1|costs $5 -- really" {
			t.Errorf("the post has %s", got)
		}
		if got := db.text(`SELECT member FROM likes WHERE post = 1`); got != "ann" {
			t.Errorf("the likes are of %s", got)
		}
	})
}

func TestWritesKeepForeignKeys(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE boards (org TEXT, id INTEGER, PRIMARY KEY (org, id)); INSERT INTO boards VALUES ('acme', 1), ('other', 2);
			CREATE TABLE cards (id INTEGER PRIMARY KEY, org TEXT, board INTEGER, FOREIGN KEY (org, board) REFERENCES boards (org, id))`)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			return errors.Join(n.Entity(tidewire.Entity{Name: "card", From: "cards", Writable: []string{"board"}}),
				n.Mutation(tidewire.Mutation{Name: "add", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "card", Insert: map[string]any{"id": "$id", "board": "$board", "org": "$actor.org"}}}))
		})
		a := &notes{t: t, server: s}
		want(t, a.mutate("/add", "", "1", `{"input":{"id":1,"board":1}}`), 200, "")
		if got := a.mutate("/add", "", "2", `{"input":{"id":2,"board":2}}`); got.Reason != "FOREIGN_KEY" {
			t.Errorf("a card on the board of another organization: %+v", got)
		}
	})
}

// Lists and JSON are written in PostgreSQL's own way, wherever they stand.
func TestAStatementTakesListsAndJSON(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		if db.Engine() == row.SQLite { // it has no arrays, and takes JSON apart
			db.exec(`CREATE TABLE posts (id INTEGER PRIMARY KEY); INSERT INTO posts VALUES (1), (2), (3)`)
			s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
				return n.Mutation(tidewire.Mutation{Name: "delete", Guard: tidewire.Public, Write: &tidewire.Write{SQL: []string{`DELETE FROM posts WHERE id IN (SELECT value FROM json_each($ids))`}}})
			})
			want(t, (&notes{t: t, server: s}).mutate("/delete", "", "1", `{"input":{"ids":[1,3]}}`), 200, "")
			if got := db.text(`SELECT id FROM posts`); got != "2" {
				t.Errorf("there is %s", got)
			}
			return
		}
		db.exec(`CREATE TYPE lane AS ENUM ('todo', 'done'); CREATE TABLE posts (id int PRIMARY KEY, tags text[], lanes lane[], more jsonb); INSERT INTO posts VALUES (1), (2), (3)`)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			return n.Mutation(tidewire.Mutation{Name: "tag", Guard: tidewire.Public, Write: &tidewire.Write{SQL: []string{
				`UPDATE posts SET tags = $tags, lanes = $lanes, more = $more WHERE id = ANY($ids)`,
			}}})
		})
		a := &notes{t: t, server: s}
		for i, more := range []string{`"5"`, `["a"]`, `{"a": 1}`, `true`} {
			want(t, a.mutate("/tag", "", fmt.Sprint(i), `{"input":{"ids":[1,2],"tags":["a, b","\"c\"",null],"lanes":["done"],"more":`+more+`}}`), 200, "")
			if got := db.text(`SELECT id || tags[1] || tags[2] || (tags[3] IS NULL)::text || lanes[1] || more FROM posts WHERE tags IS NOT NULL ORDER BY id`); got != `1a, b"c"truedone`+more+` 2a, b"c"truedone`+more {
				t.Errorf("the posts are %s", got)
			}
		}
		want(t, a.mutate("/tag", "", "null", `{"input":{"ids":[1,2],"tags":null,"lanes":[],"more":null}}`), 200, "")
	})
}

// A number that no float can have names its own record, and not the one beside it.
func TestAStatementTakesNumbersAndBytesExactly(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE posts (id BIGINT PRIMARY KEY, pic ` + map[bool]string{true: "BYTEA", false: "TEXT"}[db.Engine() == row.PostgreSQL] + `);
			INSERT INTO posts (id) VALUES (9007199254740992), (9007199254740993)`)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			return errors.Join(
				n.Mutation(tidewire.Mutation{Name: "delete", Guard: tidewire.Public, Write: &tidewire.Write{SQL: []string{`DELETE FROM posts WHERE id = $id`}}}),
				n.Mutation(tidewire.Mutation{Name: "draw", Guard: tidewire.Public, Write: &tidewire.Write{SQL: []string{`UPDATE posts SET pic = $pic`}}}))
		})
		a := &notes{t: t, server: s}
		want(t, a.mutate("/delete", "", "1", `{"input":{"id":9007199254740993}}`), 200, "")
		if got := db.text(`SELECT id FROM posts`); got != "9007199254740992" {
			t.Errorf("there is %s", got)
		}
		want(t, a.mutate("/draw", "", "2", `{"input":{"pic":"AAEC"}}`), 200, "")
		if db.Engine() != row.PostgreSQL {
			return // SQLite does not say that a parameter is bytes
		}
		if got := db.text(`SELECT encode(pic, 'hex') FROM posts`); got != "000102" {
			t.Errorf("the picture is %s", got)
		}
		want(t, a.mutate("/draw", "", "3", `{"input":{"pic":"no base64"}}`), 400, wire.CodeInputInvalid)
	})
}

// A page that a server renders after a write shows the write.
func TestABackendReadsWhatWasWrittenBefore(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		o := ofAcme(tidewire.Options{Backend: auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}})}, db.Database)
		s := start(t, o, func(n *tidewire.Node) error {
			return errors.Join(declareWrites(map[string]tidewire.Write{"renameCard": {Entity: "card", Update: map[string]any{"title": "$title"}}})(n),
				n.Query(tidewire.Query{Entity: "card", Definition: query.Definition{Name: "cards", Order: "id"}, Guard: tidewire.Public}))
		})
		a := &notes{t: t, server: s}
		for i := range 50 {
			want(t, a.mutate("/renameCard", "", fmt.Sprint(i), fmt.Sprintf(`{"input":{"id":1,"title":"%d"}}`, i)), 200, "")
			var read struct{ Rows []struct{ Title string } }
			if err := json.NewDecoder(s.get(t, "/v1/queries/cards?actor="+url.QueryEscape(`{"org":"acme"}`), http.StatusOK).Body).Decode(&read); err != nil {
				t.Fatal(err)
			}
			if len(read.Rows) == 0 || read.Rows[0].Title != fmt.Sprint(i) {
				t.Fatalf("after write %d: %v", i, read.Rows)
			}
		}
	})
}

// Columns come and go while the node runs.
func TestADeclaredWriteFollowsItsTable(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{
			"renameCard": {Entity: "card", Update: map[string]any{"title": "$title"}},
		}))
		a := &notes{t: t, server: s}
		s.awaitStartupCheck()
		for i, change := range []string{``, `ALTER TABLE cards ADD COLUMN more TEXT`, `ALTER TABLE cards DROP COLUMN secret`} {
			if change != "" {
				db.exec(change)
			}
			want(t, a.mutate("/renameCard", "", fmt.Sprint(i), fmt.Sprintf(`{"input":{"id":1,"title":"%d"}}`, i)), 200, "")
		}
		if got := db.text(`SELECT title FROM cards WHERE id = 1`); got != "2" {
			t.Errorf("the title is %s", got)
		}
	})
}

// A database may be changed before the servers that know of it are there. Until then writes wait
// that do not fit their table, and others go on.
func TestAWriteWaitsForTheDeploymentThatFitsItsTable(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			return errors.Join(n.Entity(tidewire.Entity{Name: "card", From: "cards", Writable: []string{"title", "lane"}}),
				n.Mutation(tidewire.Mutation{Name: "move", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "card", Update: map[string]any{"lane": "$lane"}}}),
				n.Mutation(tidewire.Mutation{Name: "delete", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "card", Delete: true}}))
		})
		a := &notes{t: t, server: s}
		want(t, a.mutate("/move", "", "1", `{"input":{"id":1,"lane":"done"}}`), 200, "")
		s.awaitStartupCheck()
		db.exec(`ALTER TABLE cards RENAME COLUMN lane TO stage`)
		want(t, a.mutate("/delete", "", "2", `{"input":{"id":2}}`), 200, "")
		want(t, a.mutate("/move", "", "3", `{"input":{"id":1,"lane":"todo"}}`), 404, wire.CodeMutationUnknown)
		db.exec(`ALTER TABLE cards RENAME COLUMN stage TO lane`)
		want(t, a.mutate("/move", "", "3", `{"input":{"id":1,"lane":"todo"}}`), 200, "")
	})
}

func TestABrokenTriggerIsAFaultOfTheServer(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		if db.Engine() == row.SQLite {
			db.exec(`CREATE TABLE gone (a); CREATE TRIGGER broken AFTER UPDATE ON cards BEGIN INSERT INTO gone VALUES (1); END; PRAGMA legacy_alter_table = 1; DROP TABLE gone`)
		} else {
			db.exec(`CREATE FUNCTION broken() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO gone VALUES (1); RETURN NEW; END $$;
				CREATE TRIGGER broken AFTER UPDATE ON cards FOR EACH ROW EXECUTE FUNCTION broken()`)
		}
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{
			"renameCard": {Entity: "card", Update: map[string]any{"title": "$title"}},
		}))
		// Clients give such a write up after a while; a database that is away they wait for.
		want(t, (&notes{t: t, server: s}).mutate("/renameCard", "", "1", `{"input":{"id":1,"title":"a"}}`), 500, wire.CodeInternal)
	})
}

// Python, Node and the shell of SQLite take "…" for a text. A schema that they have made works here
// too. In a statement of the configuration it is a column that is not there.
func TestASchemaMayHaveTextsInDoubleQuotes(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "app.db")
	other, err := sqlite3.Open(path)
	if err == nil {
		_, err = other.Config(sqlite3.DBCONFIG_DQS_DDL, true)
	}
	if err != nil {
		t.Fatal(err)
	}
	err = other.Exec(`CREATE TABLE cards (id INTEGER PRIMARY KEY, title TEXT NOT NULL CHECK (title <> "none"), lane TEXT NOT NULL DEFAULT "todo", org TEXT, locked BOOLEAN NOT NULL DEFAULT FALSE);
		CREATE UNIQUE INDEX one ON cards (title) WHERE lane = "todo";
		CREATE TRIGGER full BEFORE INSERT ON cards WHEN new.title = "more" BEGIN SELECT RAISE(ABORT, "it is full"); END;
		CREATE TRIGGER still BEFORE UPDATE ON cards WHEN new.title = "more" BEGIN SELECT RAISE(ABORT, "it is full"); END`)
	if err := errors.Join(err, other.Close()); err != nil {
		t.Fatal(err)
	}
	db, err := sqlite.OpenDatabase(path, sqlite.DatabaseOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	s := start(t, ofAcme(tidewire.Options{}, db), declareWrites(map[string]tidewire.Write{
		"addCard":    {Entity: "card", Insert: map[string]any{"title": "$title", "org": "$actor.org"}},
		"renameCard": {Entity: "card", Update: map[string]any{"title": "$title"}},
		"renameAll":  {SQL: []string{`UPDATE cards SET title = $title`}},
	}))
	a := &notes{t: t, server: s}
	for i, c := range []struct {
		name, input string
		status      int
		detail      string
	}{
		{"addCard", `{"title":"a"}`, 200, ""},
		{"addCard", `{"title":"more"}`, 403, "it is full"},
		{"addCard", `{"title":"none"}`, 403, "the database does not allow this: a value fails a check constraint"},
		{"renameCard", `{"id":1,"title":"b"}`, 200, ""},
		{"renameCard", `{"id":1,"title":"more"}`, 403, "it is full"},
		{"renameAll", `{"title":"c"}`, 200, ""},
		{"renameAll", `{"title":"more"}`, 403, "it is full"},
	} {
		if got := a.mutate("/"+c.name, "", fmt.Sprint(i), `{"input":`+c.input+`}`); got.status != c.status || got.Detail != c.detail {
			t.Errorf("%s %s: %d %q, want %d %q", c.name, c.input, got.status, got.Detail, c.status, c.detail)
		}
	}
	if _, err := db.CheckSQL(t.Context(), `DELETE FROM cards WHERE "titel" = ?1`); !errors.Is(err, feed.ErrStatement) {
		t.Errorf("a wrong column: %v", err)
	}
}

func TestAColumnThatTheDatabaseComputesCannotBeDeclared(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE cards (id INTEGER PRIMARY KEY, org TEXT, title TEXT, slug TEXT GENERATED ALWAYS AS (lower(title)) STORED)`)
		n, err := tidewire.New(tidewire.Options{Database: db.Database, DrainWindow: -1, Logger: slog.New(slog.DiscardHandler)})
		if err == nil {
			err = n.Entity(tidewire.Entity{Name: "card", From: "cards", Writable: []string{"slug"}})
		}
		if err == nil {
			err = n.Mutation(tidewire.Mutation{Name: "slugCard", Write: &tidewire.Write{Entity: "card", Update: map[string]any{"slug": "$slug"}}})
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "column slug is computed by the database") {
			t.Errorf("Run: %v", err)
		}
	})
}

func TestWrongDeclarationsOfWritesAreRefused(t *testing.T) {
	t.Parallel()
	db, err := sqlite.OpenDatabase(filepath.Join(t.TempDir(), "app.db"), sqlite.DatabaseOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	n, err := tidewire.New(tidewire.Options{Database: db})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Entity(cardEntity); err != nil {
		t.Fatal(err)
	}
	for why, w := range map[string]tidewire.Write{
		"increment, delete, steps and sql": {Entity: "card"},
		"it has one of insert":             {Entity: "card", Delete: true, Update: map[string]any{"title": "x"}},
		"there is no entity":               {Entity: "none", Delete: true},
		"it needs an entity":               {Delete: true},
		"cannot have an entity":            {Entity: "card", SQL: []string{"DELETE FROM cards"}},
		"only an update":                   {Entity: "card", Delete: true, Conflict: true},
		"at least one column":              {Entity: "card", Update: map[string]any{}},
		"does not end":                     {SQL: []string{"DELETE FROM cards WHERE title = 'a"}},
		"is not a parameter":               {SQL: []string{"DELETE FROM cards WHERE id = $1"}},
		"a statement is empty":             {SQL: []string{"  "}},
		`":id" is not a parameter`:         {SQL: []string{"DELETE FROM cards WHERE id = :id"}},
		`"@id" is not a parameter`:         {SQL: []string{"DELETE FROM cards WHERE [a:b] = '?' AND id = @id"}},
		`"?" is not a parameter`:           {SQL: []string{"DELETE FROM cards WHERE id = ?"}},
	} {
		err := n.Mutation(tidewire.Mutation{Name: "x", Write: &w})
		if err == nil || !strings.Contains(err.Error(), why) || wire.AsError(err).Code != wire.CodeConfigInvalid {
			t.Errorf("%+v: %v, want %q", w, err, why)
		}
	}
}

// A declaration that does not fit its table ends the start, as a query does.
//
// Shows L06.
func TestAColumnThatIsNotWritableCannotBeDeclared(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		for why, w := range map[string]tidewire.Write{
			"column secret is not writable": {Entity: "card", Update: map[string]any{"secret": "$secret"}},
			`has no column "none"`:          {Entity: "card", Update: map[string]any{"none": "$none"}},
			"column id is the key":          {Entity: "card", Update: map[string]any{"id": "$id"}},
			"not accept an array":           {Entity: "card", Update: map[string]any{"title": []any{map[string]any{"by": "$actor.id"}}}},
			"column locked":                 {Entity: "card", Update: map[string]any{"locked": "perhaps"}},
			"sql[1]":                        {SQL: []string{"DELETE FROM cards WHERE id = $id", "DELETE FROM nowhere WHERE id = $id"}},
		} {
			n, err := tidewire.New(tidewire.Options{Database: db.Database, DrainWindow: -1, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			if err := declareWrites(map[string]tidewire.Write{"x": w})(n); err != nil {
				t.Fatal(err)
			}
			if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("%v, want %q", err, why)
			}
		}
	})
}

// Nobody finds out the value of a hidden column by trying what it was before.
//
// Shows L07.
func TestAConflictTellsNothingOfHiddenColumns(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			e := cardEntity
			e.Writable = append(e.Writable, "secret")
			if err := n.Entity(e); err != nil {
				return err
			}
			return n.Mutation(tidewire.Mutation{Name: "setSecret", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "card", Update: map[string]any{"secret": "$secret"}, Conflict: true}})
		})
		a := &notes{t: t, server: s}
		want(t, a.mutate("/setSecret", "", "1", `{"input":{"id":1,"secret":"x"},"before":{"secret":"guess"}}`), 200, "")
	})
}

func TestADeleteThatTheDatabaseDoesNotDoIsRefused(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		if db.Engine() == row.SQLite {
			db.exec(`CREATE TRIGGER keep BEFORE DELETE ON cards BEGIN SELECT RAISE(IGNORE); END`)
		} else {
			db.exec(`CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$; CREATE TRIGGER keep BEFORE DELETE ON cards FOR EACH ROW EXECUTE FUNCTION keep()`)
		}
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{"deleteCard": {Entity: "card", Delete: true}}))
		a := &notes{t: t, server: s}
		want(t, a.mutate("/deleteCard", "", "1", `{"input":{"id":1}}`), 403, wire.CodeWriteForbidden)
	})
}

// A trigger may also leave out what changes nothing: then the record is as it was asked for.
func TestAnUpdateThatTheDatabaseDoesNotDoIsRefused(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		if db.Engine() == row.SQLite {
			db.exec(`CREATE TRIGGER keep BEFORE UPDATE ON cards BEGIN SELECT RAISE(IGNORE); END`)
		} else {
			db.exec(`CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$; CREATE TRIGGER keep BEFORE UPDATE ON cards FOR EACH ROW EXECUTE FUNCTION keep()`)
		}
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{"renameCard": {Entity: "card", Update: map[string]any{"title": "$title"}}}))
		a := &notes{t: t, server: s}
		want(t, a.mutate("/renameCard", "", "1", `{"input":{"id":1,"title":"b"}}`), 403, wire.CodeWriteForbidden)
		want(t, a.mutate("/renameCard", "", "2", `{"input":{"id":1,"title":"a"}}`), 200, "")
	})
}

// A database may be in another time zone than UTC. Times without a zone are then as other programs
// write them. SQLite's own times are always in UTC.
func TestTimesWithoutAZoneAreThoseOfTheDatabase(t *testing.T) {
	t.Parallel()
	db := postgresTable(t, `DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET timezone = %L', current_database(), 'Asia/Kolkata'); END $$; SET timezone = 'Asia/Kolkata';
		CREATE TABLE cards (id int PRIMARY KEY, org text, locked boolean DEFAULT false, title text, made timestamp DEFAULT now(), at timestamp, zoned timestamptz, day date, clock time, lane tstzrange DEFAULT '[2026-01-01 00:00+00,)')`)
	s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{
		"addCard": {Entity: "card", Insert: map[string]any{"id": "$id", "org": "$actor.org", "at": "$now", "zoned": "$now", "day": "$now", "clock": "$now"}},
		"retitle": {Entity: "card", Update: map[string]any{"title": "$title", "lane": "$lane"}, Conflict: true},
		"stamp":   {SQL: []string{`UPDATE cards SET at = $now, zoned = $now, day = $now, clock = $now`}},
	}))
	a := &notes{t: t, server: s}
	for i, name := range []string{"/addCard", "/stamp"} {
		want(t, a.mutate(name, "", name, []string{`{"input":{"id":1}}`, `{}`}[i]), 200, "")
		if got := db.text(`SELECT abs(extract(epoch FROM made - at)) < 60 AND abs(extract(epoch FROM at - zoned)) < 1 AND day = zoned::date AND clock - zoned::time < '1 s' AND abs(extract(epoch FROM now() - zoned)) < 60 FROM cards`); got != "true" {
			t.Errorf("%s: the times are %s", name, db.text(`SELECT concat_ws(' | ', made, at, zoned, day, now()) FROM cards`))
		}
	}
	before := `"before":{"lane":"[\"2026-01-01 05:30:00+05:30\",)"}`
	want(t, a.mutate("/retitle", "", "range", `{"input":{"id":1,"lane":null,"title":"a"},`+before+`}`), 200, "")
	want(t, a.mutate("/retitle", "", "other", `{"input":{"id":1,"lane":null,"title":"b"},`+before+`}`), 409, wire.CodeConflict)
}

// Many applications mark what is deleted, by a trigger.
func TestADeleteMayHideTheRecord(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(cardsOfOrgs)
		if db.Engine() == row.SQLite {
			db.exec(`CREATE TRIGGER hide BEFORE DELETE ON cards BEGIN UPDATE cards SET org = 'deleted' WHERE id = old.id; SELECT RAISE(IGNORE); END`)
		} else {
			db.exec(`CREATE FUNCTION hide() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE cards SET org = 'deleted' WHERE id = old.id; RETURN NULL; END $$;
				CREATE TRIGGER hide BEFORE DELETE ON cards FOR EACH ROW EXECUTE FUNCTION hide()`)
		}
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{"deleteCard": {Entity: "card", Delete: true}}))
		got := (&notes{t: t, server: s}).mutate("/deleteCard", "", "1", `{"input":{"id":1}}`)
		if want(t, got, 200, ""); len(got.Records) != 1 || string(got.Records[0].Row) != "null" {
			t.Errorf("the records are %+v", got.Records)
		}
		if org := db.text(`SELECT org FROM cards WHERE id = 1`); org != "deleted" {
			t.Errorf("the record is of %s", org)
		}
	})
}

// The time of a write stands among those that the database sets, and arrays are taken as lists show
// them.
func TestTimesAndArraysAreWrittenAsTheDatabaseHasThem(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		sets, input := map[string]any{"at": "$now"}, `{"id":1}`
		if db.Engine() == row.SQLite {
			db.exec(`CREATE TABLE cards (id INTEGER PRIMARY KEY, org TEXT, locked BOOLEAN DEFAULT FALSE, title TEXT, lane TEXT, at DATETIME DEFAULT CURRENT_TIMESTAMP)`)
		} else {
			db.exec(`CREATE TABLE cards (id int PRIMARY KEY, org text, locked boolean DEFAULT false, title text, lane text[], at timestamptz DEFAULT now())`)
			sets["lane"], input = "$lane", `{"id":1,"lane":["a, b","\"c\"",null]}`
		}
		db.exec(`INSERT INTO cards (id, org) VALUES (1, 'acme')`)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{"stamp": {Entity: "card", Update: sets}}))
		a := &notes{t: t, server: s}
		want(t, a.mutate("/stamp", "", "1", `{"input":`+input+`}`), 200, "")
		db.exec(`INSERT INTO cards (id, org) VALUES (2, 'acme')`)
		if got := db.text(`SELECT count(*) FROM cards AS a, cards AS b WHERE a.id = 1 AND b.id = 2 AND a.at <= b.at`); got != "1" {
			t.Errorf("a time of before stands behind one of after")
		}
		if db.Engine() == row.PostgreSQL {
			if got := db.text(`SELECT lane[1] || lane[2] || (lane[3] IS NULL)::text FROM cards WHERE id = 1`); got != `a, b"c"true` {
				t.Errorf("the array has %s", got)
			}
		}
	})
}

// SQLite would take anything: what a column was declared for counts.
func TestSQLiteKeepsWhatWasWritten(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		if db.Engine() != row.SQLite {
			return
		}
		db.exec(`CREATE TABLE things (id INTEGER PRIMARY KEY, more JSON, price DECIMAL(9, 2), code STRING); INSERT INTO things (id) VALUES (1)`)
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			return errors.Join(n.Entity(tidewire.Entity{Name: "thing", From: "things", Writable: []string{"more", "price", "code"}}),
				n.Mutation(tidewire.Mutation{Name: "change", Guard: tidewire.Public, Write: &tidewire.Write{Entity: "thing", Update: map[string]any{"more": "$more", "price": "$price", "code": "$code"}}}))
		})
		a := &notes{t: t, server: s}
		for i, more := range []string{`"5"`, `"[1]"`, `"true"`, `"a"`, `true`, `5`, `1.5`, `[1,"a"]`, `{"a":true}`} {
			got := a.mutate("/change", "", fmt.Sprint(i), `{"input":{"id":1,"more":`+more+`}}`)
			if want(t, got, 200, ""); len(got.Records) != 1 || !strings.Contains(string(got.Records[0].Row), `"more":`+more+`,`) {
				t.Errorf("%s is %+v", more, got.Records)
			}
			if valid := db.text(`SELECT json_valid(more) FROM things`); valid != "1" {
				t.Errorf("%s is no JSON in the database", more)
			}
		}
		want(t, a.mutate("/change", "", "price", `{"input":{"id":1,"price":"1.50"}}`), 200, "")
		want(t, a.mutate("/change", "", "cheap", `{"input":{"id":1,"price":"cheap"}}`), 400, wire.CodeInputInvalid)
		want(t, a.mutate("/change", "", "code", `{"input":{"id":1,"code":"cheap"}}`), 200, "")
		if got := a.mutate("/change", "", "id", `{"input":{"id":"x"}}`); !strings.Contains(got.Detail, "change: id: ") {
			t.Errorf("the key is wrong: %s", got.Detail)
		}
	})
}

// serial is a key that the database numbers.
func serial(db table) string {
	if db.Engine() == row.SQLite {
		return "INTEGER PRIMARY KEY"
	}
	return "int GENERATED ALWAYS AS IDENTITY PRIMARY KEY"
}
