package integration_test

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/wire"
)

// serveUsers serves writes to a table whose queries withhold the column hash. The function that it
// returns sends each request twice, and checks that the retry gets the same response.
func serveUsers(t *testing.T, db table, writes map[string]tidewire.Write) func(name, input string) written {
	db.exec(`CREATE TABLE teams (id int PRIMARY KEY); INSERT INTO teams VALUES (1);
		CREATE TABLE users (id ` + serial(db) + `, "fullName" text NOT NULL UNIQUE, team int REFERENCES teams,
			admin boolean DEFAULT false, hash text UNIQUE)`)
	o := tidewire.Options{Database: db.Database, Authenticate: func(*http.Request) (*tidewire.Grant, error) {
		claims := map[string]any{"o": map[string]any{"id": 1}, "https://example.com/name": "Ann"}
		return &tidewire.Grant{Actor: tidewire.Actor{ID: "ann", Claims: claims}}, nil
	}}
	s := start(t, o, func(n *tidewire.Node) error {
		err := n.Entity(tidewire.Entity{Name: "user", From: "users", Writable: []string{"fullName", "team"}})
		for name, w := range writes {
			err = errors.Join(err, n.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Write: &w}))
		}
		for _, c := range []string{"fullName", "team", "admin"} {
			q := query.Definition{Name: c, Columns: []string{c}}
			err = errors.Join(err, n.Query(tidewire.Query{Definition: q, Entity: "user", Guard: tidewire.Public}))
		}
		return err
	})
	a, key := &notes{t: t, server: s}, 0
	return func(name, input string) written {
		t.Helper()
		key++
		got := a.mutate("/"+name, "", fmt.Sprint(key), `{"input":`+input+`}`)
		again := a.mutate("/"+name, "", fmt.Sprint(key), `{"input":`+input+`}`)
		wantJSON(t, again.Result, string(got.Result))
		wantJSON(t, again.Row, string(got.Row))
		if fmt.Sprint(again.Columns) != fmt.Sprint(got.Columns) {
			t.Errorf("columns of the retry = %v, want %v", again.Columns, got.Columns)
		}
		return got
	}
}

func wantJSON(t *testing.T, got []byte, text string) {
	t.Helper()
	a, _ := row.CanonicalJSON(got)
	if b, _ := row.CanonicalJSON([]byte(text)); string(a) != string(b) {
		t.Errorf("got %s, want %s", got, text)
	}
}

// Shows L07.
func TestDeclaredWritesReturnOnlyColumnsThatQueriesShow(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		const name = `$actor."https://example.com/name"`
		ask := serveUsers(t, db, map[string]tidewire.Write{
			"add":  {Entity: "user", Insert: map[string]any{"fullName": name, "team": "$actor.o.id", "hash": "secret"}},
			"edit": {Entity: "user", Conflict: true, Update: map[string]any{"fullName": "$fullName", "admin": false}},
			"sql": {SQL: []string{
				`SELECT 'returning'`,
				`UPDATE users SET team = $actor.o.id WHERE id = $id AND "fullName" = ` + name + ` RETURNING *, hash AS h`,
				`UPDATE teams SET id = id WHERE id = $id RETURNING id + 1 AS next`,
			}},
			"withheld": {SQL: []string{`UPDATE users SET team = $actor.o.id.none RETURNING hash`}},
		})
		const ann = `{"id":1,"fullName":"Ann","team":1,"admin":false}`
		got := ask("add", `{}`)
		wantJSON(t, got.Row, ann)
		wantJSON(t, got.Result, `null`)
		got = ask("edit", `{"id":1},"before":{"admin":true}`) // a literal is not compared
		want(t, got, 200, "")
		wantJSON(t, got.Records[0].Row, ann)
		got = ask("edit", `{"id":1,"fullName":"A"},"before":{"fullName":"B"}`)
		if want(t, got, 409, wire.CodeConflict); strings.Contains(fmt.Sprint(got.Record), "secret") {
			t.Errorf("the conflict reveals %v", got.Record)
		}
		wantJSON(t, ask("sql", `{"id":1}`).Result, `[`+ann+`,{"next":2}]`)
		wantJSON(t, ask("sql", `{"id":2}`).Result, `[]`)
		wantJSON(t, ask("withheld", `{}`).Result, `[{}]`)
		db.wantText(t, `SELECT count(team) FROM users`, "0")
	})
}

func TestDeclaredWritesNameViolatedColumns(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		ask := serveUsers(t, db, map[string]tidewire.Write{
			"add":  {Entity: "user", Insert: map[string]any{"fullName": "$name", "team": "$team"}},
			"move": {Entity: "user", Update: map[string]any{"team": "$team"}},
			"hash": {Entity: "user", Insert: map[string]any{"fullName": "$name", "hash": "same"}},
			"sql":  {SQL: []string{`INSERT INTO users ("fullName") VALUES ($name) RETURNING id`}},
		})
		want(t, ask("hash", `{"name":"a"}`), 200, "")
		cases := [][3]string{
			{"add", `{"name":"a"}`, "UNIQUE &[fullName]"},
			{"sql", `{"name":"a"}`, "UNIQUE &[fullName]"},
			{"add", `{}`, "NOT_NULL &[fullName]"},
			{"add", `{"name":"b","team":9}`, "FOREIGN_KEY &[team]"},
			{"move", `{"id":1,"team":9}`, "FOREIGN_KEY &[team]"},
			{"hash", `{"name":"b"}`, "UNIQUE <nil>"},
		}
		if db.Engine() == row.PostgreSQL {
			db.exec(`CREATE UNIQUE INDEX ON users (lower("fullName")) INCLUDE (team) WHERE NOT admin;
				ALTER TABLE users ADD CHECK (team > 0), ALTER CONSTRAINT users_team_fkey INITIALLY DEFERRED`)
			cases = append(cases, [3]string{"add", `{"name":"A"}`, "UNIQUE &[fullName]"}, [3]string{"move", `{"id":1,"team":0}`, "CHECK &[team]"})
		}
		for _, c := range cases {
			if got := ask(c[0], c[1]); fmt.Sprint(got.Reason, " ", got.Columns) != c[2] {
				t.Errorf("%v: got %s %v (%s)", c, got.Reason, got.Columns, got.Detail)
			}
		}
	})
}

func TestDeclaredWritesGenerateUUIDs(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE ids (id uuid PRIMARY KEY); CREATE TABLE children (id uuid REFERENCES ids)`)
		ask := serveUsers(t, db, map[string]tidewire.Write{
			"4": {Entity: "user", Insert: map[string]any{"fullName": "$new.uuid", "hash": "$new.uuid"}},
			"7": {SQL: []string{`INSERT INTO ids VALUES ($new.uuid7)`, `INSERT INTO children VALUES ($new.uuid7) RETURNING id`}},
		})
		for _, version := range []string{"4", "4", "7", "7"} {
			got := ask(version, `{}`)
			if !regexp.MustCompile(`"\w{8}-\w{4}-` + version + `\w{3}-[89ab]\w{3}-\w{12}"`).Match(append(got.Row, got.Result...)) {
				t.Errorf("version %s: got %s %s %s", version, got.Row, got.Result, got.Detail)
			}
		}
		db.wantText(t, `SELECT count(*) FROM users WHERE "fullName" <> hash`, "2")
		if got := ask("4", `{"new.uuid":"mine"}`); got.Code != wire.CodeInputInvalid {
			t.Errorf("an id from the client: got %q", got.Code)
		}
	})
}

func TestDeclaredWritesConvertOrdinaryValues(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		cases := [][3]string{ // type, input, the same value in SQL
			{"json", `{"$text":"hi","b":1}`, `'{"$text":"hi","b":1}'`},
			{"blob", `{"$bytes":"AQI="}`, `x'0102'`},
		}
		if db.Engine() == row.PostgreSQL {
			db.exec(`CREATE DOMAIN document AS jsonb`)
			cases = [][3]string{
				{"timestamptz", `"2026-01-02T03:04:05.123456789+02:00"`, `'2026-01-02T03:04:05.123456789+02:00'`},
				{"timestamp", `"2026-01-02T03:04:05.123"`, `'2026-01-02T03:04:05.123'`},
				{"bytea[]", `["AQI="]`, `ARRAY['\x0102'::bytea]`},
				{"document", `"12"`, `'"12"'`},
			}
		}
		db.exec(`CREATE TABLE cards (id int PRIMARY KEY, title text, org text, locked boolean, lane text);
			INSERT INTO cards VALUES (1, NULL, 'acme', false, NULL)`)
		a := &notes{t: t, server: start(t, ofAcme(tidewire.Options{}, db.Database), declareWrites(map[string]tidewire.Write{
			"update": {Entity: "card", Update: map[string]any{"title": "$v"}},
			"sql":    {SQL: []string{`UPDATE cards SET title = $v WHERE id = $id`}},
		}))}
		a.awaitStartupCheck()
		for _, c := range cases {
			for _, name := range []string{"update", "sql"} {
				db.exec(`ALTER TABLE cards DROP COLUMN title; ALTER TABLE cards ADD COLUMN title ` + c[0])
				want(t, a.mutate("/"+name, "", name+c[0], `{"input":{"id":1,"v":`+c[1]+`}}`), 200, "")
				db.wantText(t, `SELECT count(*) FROM cards WHERE title = `+c[2], "1")
			}
		}
	})
}

func TestDeclaredStatementsAreBounded(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id int PRIMARY KEY, v text, n numeric)`)
		ask := thingWriter(t, db, tidewire.Write{SQL: []string{`INSERT INTO things VALUES (1, $v, $n) RETURNING v, v AS w`}})
		cases := map[string]wire.Code{
			`{"n":1,"v":"` + strings.Repeat("x", 200_000) + `"}`:                        wire.CodeMutationRefused,
			`{"n":1,"v":"` + strings.Repeat("[", 300) + strings.Repeat("]", 300) + `"}`: wire.CodeInputInvalid,
			`{"n":1,"v":"[1e131000]"}`:                                                  wire.CodeInputInvalid,
		}
		if db.Engine() == row.PostgreSQL {
			cases[`{"n":"1e131000","v":""}`] = wire.CodeInputInvalid
		}
		for input, code := range cases {
			if got := ask(input); got.Code != code {
				t.Errorf("%.30s: got %q, want %s", input, got.Code, code)
			}
		}
		want(t, ask(`{"n":1,"v":"1e131000"}`), 200, "") // the key is still free, and text stays text
	})
}

func TestDeclaredInsertsThatCannotWorkAreReported(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		db.exec(`CREATE TABLE things (id ` + strings.Replace(serial(db), "ALWAYS", "BY DEFAULT", 1) + `, a text, b text, "updatedAt" text NOT NULL)`)
		def := write.Definition{Entity: "thing", Insert: map[string]any{"a": "one", "b": "two"}}
		w, err := write.New("add", def, tidewire.Entity{Name: "thing", From: "things"}, db.Database)
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Verify(t.Context()); !strings.Contains(fmt.Sprint(err), "omits updatedAt (") {
			t.Errorf("Verify = %v, want the missing column", err)
		}
		if got := w.Lint(); len(got) != 1 {
			t.Errorf("Lint = %q, want the missing column", got)
		}
		if db.Engine() == row.PostgreSQL {
			db.exec(`CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW."updatedAt" = ''; RETURN NEW; END $$;
				CREATE TRIGGER fill BEFORE INSERT ON things FOR EACH ROW EXECUTE FUNCTION fill()`)
			if err := w.Verify(t.Context()); err != nil {
				t.Errorf("Verify with a trigger = %v", err)
			}
		}
	})
}

func TestAWriteThatReturnsTooMuchIsRefusedAndUndone(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		text := "repeat('x', CAST($size AS int))"
		if db.Engine() == row.SQLite {
			text = "printf('%.*c', $size, 'x')"
		}
		ask := serveUsers(t, db, map[string]tidewire.Write{"touch": {SQL: []string{
			`INSERT INTO teams VALUES (2)`,
			`UPDATE teams SET id = id RETURNING ` + text + ` AS text`,
		}}})
		db.exec(`INSERT INTO teams VALUES (3), (4), (5)`)
		// The rows are discarded, the statement is cancelled, and the first row is not received.
		for _, size := range testenv.Size([]int{100_000, 600_000}, []int{100_000, 600_000, 18_000_000}) {
			if got := ask("touch", fmt.Sprintf(`{"size":%d}`, size)); got.Reason != "RESULT_TOO_LARGE" {
				t.Errorf("rows of %d bytes: %+v, want RESULT_TOO_LARGE", size, got.Problem)
			}
		}
		if got := ask("touch", `{"size":1}`); got.Code != "" {
			t.Errorf("a small result: %+v", got.Problem)
		}
	})
}
