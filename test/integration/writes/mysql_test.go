package writes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/internal/write"
)

// mysqlWorld returns a world with further tables, and with an entity and a query for some of them.
func mysqlWorld(t *testing.T, schema string, more ...tidewire.Entity) *world {
	t.Parallel()
	w := newWorld(t, onMySQL, nil)
	must(w.sql.SQL.Exec("DO 0; " + schema))
	for _, e := range more {
		check(w.node.Entity(e))
		check(w.node.Query(tidewire.Query{Entity: e.Name, Guard: tidewire.Public, Definition: query.Definition{Name: e.Name}}))
	}
	return w
}

var invitation = tidewire.Entity{Name: "invitation", From: "members", Visible: "org_id " + mine, Writable: []string{"role"}}

func TestOnMySQLNobodyInvitesHimself(t *testing.T) {
	w := mysqlWorld(t, "CREATE TRIGGER move BEFORE INSERT ON members FOR EACH ROW SET NEW.org_id = IF(NEW.role = 'moved', 2, NEW.org_id)", invitation)
	invite := w.declare(tidewire.Write{Entity: "invitation", Insert: object{"org_id": "$org", "user_id": "$user", "role": "$role"}})
	w.wantVerdict("dan", invite, object{"org": 1, "user": "dan"}, "WRITE_FORBIDDEN")
	w.wantVerdict("ANN", invite, object{"org": 1, "user": "dan"}, "WRITE_FORBIDDEN")
	w.wantVerdict("cat", invite, object{"org": 1, "user": "fay", "role": "moved"}, "WRITE_FORBIDDEN")
	if r := w.wantVerdict("ann", invite, object{"org": 1, "user": "dan"}, "ok"); r.Row["role"] != "member" {
		t.Errorf("the new row is %v, want it with its default", r.Row)
	}
	w.want("SELECT org_id, user_id FROM members WHERE user_id IN ('dan', 'fay')", "1, 'dan'")
}

func TestOnMySQLATriggerMovesNoRowOutOfTheRule(t *testing.T) {
	const move = " ON %s FOR EACH ROW SET NEW.org_id = CASE NEW.title WHEN 'to 1' THEN 1 WHEN 'to 2' THEN 2 ELSE NEW.org_id END;"
	w := mysqlWorld(t, "CREATE TABLE seats (id int AUTO_INCREMENT PRIMARY KEY, org_id int, user_id varchar(9), title varchar(9));"+
		"INSERT INTO seats VALUES (1, 1, 'bob', '');"+
		fmt.Sprintf("CREATE TRIGGER a BEFORE INSERT"+move+"CREATE TRIGGER b BEFORE UPDATE"+move+"CREATE TRIGGER c BEFORE INSERT"+move, "tickets", "tickets", "seats"),
		tidewire.Entity{Name: "seat", From: "seats", Visible: "org_id IN (SELECT org_id FROM seats WHERE user_id = $actor.id)", Writable: []string{"title"}})
	add := w.declare(tidewire.Write{Entity: "ticket", Insert: object{"org_id": "$org", "title": "$title"}})
	rename := w.declare(tidewire.Write{Entity: "ticket", Update: object{"title": "$title"}})
	w.wantVerdict("bob", add, object{"org": 1, "title": "to 2"}, "WRITE_FORBIDDEN")
	w.wantVerdict("bob", add, object{"org": 2, "title": "to 1"}, "WRITE_FORBIDDEN") // No trigger repairs a row.
	w.wantVerdict("bob", rename, object{"id": 1, "title": "to 2"}, "WRITE_FORBIDDEN")
	w.wantVerdict("ann", rename, object{"id": 2, "title": "to 2"}, "ok")
	w.want("SELECT id, org_id FROM tickets ORDER BY id", "1, 1; 2, 2; 3, 2; 4, 1")

	// The moved row would be its own permission.
	sit := w.declare(tidewire.Write{Entity: "seat", Insert: object{"org_id": 1, "user_id": "$actor.id", "title": "$title"}})
	w.wantVerdict("bob", sit, object{"title": "to 2"}, "WRITE_FORBIDDEN")
	w.wantVerdict("bob", sit, object{"title": "to 1"}, "ok")
}

func TestOnMySQLKeysAreComparedExactly(t *testing.T) {
	w := mysqlWorld(t, "CREATE TABLE slugs (id varchar(9) PRIMARY KEY, title varchar(9)); INSERT INTO slugs VALUES ('abc', 'old')",
		tidewire.Entity{Name: "slug", From: "slugs", Writable: []string{"title"}})
	rename := w.declare(tidewire.Write{Entity: "slug", Update: object{"title": "$title"}})
	remove := w.declare(tidewire.Write{Entity: "slug", Delete: true})
	put := w.declare(tidewire.Write{Entity: "slug", Upsert: object{"id": "$id", "title": "$title"}})
	for _, id := range []string{"ABC", "abc ", "äbc"} {
		w.wantVerdict("ann", rename, object{"id": id, "title": "new"}, "RECORD_GONE")
		w.wantVerdict("ann", remove, object{"id": id}, "RECORD_GONE")
		w.wantVerdict("ann", put, object{"id": id, "title": "new"}, "MUTATION_REFUSED UNIQUE")
	}
	w.want("SELECT * FROM slugs", "'abc', 'old'")
	w.wantVerdict("ANN", w.declare(markRead), object{"ticket": 1, "user": "ANN", "seen": 7}, "MUTATION_REFUSED UNIQUE")
	w.want("SELECT seen FROM markers WHERE id = 1", "1")

	// Idempotency keys and their actors are exact too.
	for _, call := range [][2]string{{"ann", "key"}, {"ann", "KEY"}, {"ANN", "key"}} {
		if r := w.sendWithKey(call[0], rename, call[1], object{"id": "abc", "title": "new"}); r.Code != "" || r.Repeated {
			t.Errorf("%v gives %+v, want a new write", call, r)
		}
	}
}

func TestOnMySQLRulesDenyEverySpellingAndGrantOnlyTheirOwn(t *testing.T) {
	const tables = `CREATE TABLE bans (id int PRIMARY KEY, word varchar(9)); INSERT INTO bans VALUES (1, 'Spam');
		CREATE TABLE notes (id int AUTO_INCREMENT PRIMARY KEY, owner varchar(9), word varchar(9), state varchar(9))`
	w := mysqlWorld(t, tables, tidewire.Entity{
		Name: "note", From: "notes", Writable: []string{"owner", "word", "state"},
		Write: "owner = $actor.id AND state <> 'locked' AND word NOT IN (SELECT word FROM bans WHERE word <> $actor.id)",
	})
	add := w.declare(tidewire.Write{Entity: "note", Insert: object{"owner": "$owner", "word": "$word", "state": "$state"}})
	for _, c := range []struct {
		user               string
		owner, word, state any
		want               string
	}{
		{"bob", "bob", "ham", "open", "ok"},
		{"bob", "Bob", "ham", "open", "WRITE_FORBIDDEN"},
		{"bob", "bob", "spám", "open", "WRITE_FORBIDDEN"},
		{"bob", "bob", "ham", "LOCKED", "WRITE_FORBIDDEN"},
		{"Spam", "Spam", nil, "open", "ok"}, // This user's list is empty.
		{"spam", "spam", nil, "open", "WRITE_FORBIDDEN"},
	} {
		w.wantVerdict(c.user, add, object{"owner": c.owner, "word": c.word, "state": c.state}, c.want)
	}
}

func TestOnMySQLErrorsHaveTheirCodesAndColumns(t *testing.T) {
	w := mysqlWorld(t, `CREATE TABLE goods (id int AUTO_INCREMENT PRIMARY KEY, sku varchar(4) NOT NULL UNIQUE, org_id int, stock tinyint unsigned,
			price int, latin varchar(9) CHARACTER SET latin1, FOREIGN KEY (org_id) REFERENCES orgs (id), CHECK (price > 0));
		INSERT INTO goods (id, sku, stock) VALUES (1, 'a', 1);
		CREATE TRIGGER closed BEFORE DELETE ON goods FOR EACH ROW SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'goods stay'`,
		tidewire.Entity{Name: "good", From: "goods", Writable: []string{"sku", "org_id", "stock", "price", "latin"}})
	add := w.declare(tidewire.Write{Entity: "good", Insert: object{"id": "$id", "sku": "$sku", "org_id": "$org", "stock": "$stock", "price": "$price", "latin": "$latin"}})
	for _, c := range []struct {
		name  string
		input object
		want  string
	}{
		{add, object{"sku": "a"}, "UNIQUE [sku]"},
		{add, object{"id": 1, "sku": "b"}, "UNIQUE [id]"},
		{add, object{"sku": "b", "org": 9}, "FOREIGN_KEY [org_id]"},
		{add, object{"sku": nil}, "NOT_NULL [sku]"},
		{add, object{}, "NOT_NULL [sku]"},
		{add, object{"sku": "b", "price": 0}, "CHECK [price]"},
		{add, object{"sku": "too long"}, "VALUE [sku]"},
		{add, object{"sku": "b", "stock": 256}, "VALUE [stock]"},
		{add, object{"sku": "b", "latin": "🌊"}, "VALUE []"},
		{w.declare(tidewire.Write{Entity: "good", Decrement: object{"stock": 2}}), object{"id": 1}, "VALUE [stock]"},
		{w.declare(tidewire.Write{Entity: "good", Delete: true}), object{"id": 1}, "RAISED []"},
		{w.declare(tidewire.Write{Entity: "ticket", Delete: true}), object{"id": 1}, "FOREIGN_KEY []"},
	} {
		r := w.send("ann", c.name, c.input)
		if got := fmt.Sprint(r.verdict(), " ", r.Columns); got != "MUTATION_REFUSED "+c.want {
			t.Errorf("%v gives %s (%s), want %s", c.input, got, r.Detail, c.want)
		}
	}
	w.want("SELECT sku, stock FROM goods", "'a', 1")
}

func TestOnMySQLRulesJudgeValuesAsTheyAreStored(t *testing.T) {
	const rule = "org_id " + mine + " AND state <> 'closed' AND state < 'done' AND price < 100 AND open AND due > $now AND label <> 'no!' AND " +
		"owner IN (SELECT user_id FROM members)"
	w := mysqlWorld(t, `CREATE TABLE offers (id binary(2) PRIMARY KEY, org_id bigint unsigned NOT NULL DEFAULT 1, owner varchar(9) DEFAULT 'ann',
			state enum('new', 'closed', 'active', 'done') NOT NULL DEFAULT 'new', price decimal(20, 2) NOT NULL DEFAULT 1, open boolean DEFAULT true,
			due datetime DEFAULT '2999-01-01', title varchar(9) DEFAULT 'it''s', label varchar(10) AS (concat(title, '!')), data json,
			at timestamp(3) NOT NULL DEFAULT current_timestamp(3) ON UPDATE current_timestamp(3))`,
		tidewire.Entity{Name: "offer", From: "offers", Write: rule, Writable: []string{"owner", "state", "price", "open", "due", "title", "data"}})
	values := object{"owner": "$owner", "state": "$state", "price": "$price", "open": "$open", "due": "$due", "title": "$title", "data": "$data"}
	change := w.declare(tidewire.Write{Entity: "offer", Update: values})
	insert := object{"id": "$id", "at": "$now"}
	for column, value := range values {
		insert[column] = value
	}
	add := w.declare(tidewire.Write{Entity: "offer", Insert: insert})
	if r := w.wantVerdict("bob", add, object{"id": "AQA="}, "ok"); r.Row["state"] != "new" || r.Row["label"] != "it's!" {
		t.Errorf("the new row is %v", r.Row)
	}
	for _, c := range []struct {
		column             string
		allowed, forbidden any
	}{
		{"state", "active", "closed"},
		{"state", "new", "done"},
		{"price", "99.994", "99.995"},
		{"open", true, false},
		{"due", "2998-01-01T00:00:00Z", "2020-01-01T00:00:00Z"},
		{"title", "not", "NO"},
		{"owner", "eve", "Eve"},
	} {
		w.wantVerdict("bob", change, object{"id": "AQA=", c.column: c.forbidden}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", change, object{"id": "AQA=", c.column: c.allowed}, "ok")
		w.wantVerdict("bob", add, object{"id": "AgA=", c.column: c.forbidden}, "WRITE_FORBIDDEN")
		w.wantVerdict("bob", add, object{"id": "AgA=", c.column: c.allowed, "data": object{"a": []int{1}}}, "ok")
		w.exec("DELETE FROM offers WHERE id = x'0200'")
	}
	w.wantVerdict("bob", w.declare(tidewire.Write{Entity: "offer", Increment: object{"price": "$by"}}), object{"id": "AQA=", "by": "-100000000000000000.01"}, "ok")
	w.want("SELECT price FROM offers", "'-99999999999999900.02'")
}

func TestOnMySQLStatementsOfSQLGetTheirValues(t *testing.T) {
	w := mysqlWorld(t, "CREATE TABLE visits (id char(36) PRIMARY KEY, who varchar(9), at datetime(6), liked boolean, n int)")
	visit := w.declare(tidewire.Write{SQL: []string{
		"INSERT INTO `visits` VALUES ($new.uuid, $actor.id, $now, $liked, $n)", "UPDATE visits SET n = n + $n WHERE id = $new.uuid",
	}})
	w.wantVerdict("ann", visit, object{"liked": true, "n": 2}, "ok")
	w.wantVerdict("ann", visit, object{"liked": true, "n": 2_000_000_000}, "MUTATION_REFUSED VALUE")
	w.want("SELECT who, at BETWEEN now() - INTERVAL 1 HOUR AND now() + INTERVAL 1 HOUR, liked, n FROM visits", "'ann', 1, 1, 4")
}

func TestOnMySQLAStrictWriteKeepsItsPermission(t *testing.T) {
	w := mysqlWorld(t, "", tidewire.Entity{Name: "held", From: "tickets", Visible: "org_id " + mine, Strict: true, Writable: []string{"title"}})
	rename := w.declare(tidewire.Write{Entity: "held", Update: object{"title": "$title"}})
	w.wantVerdict("bob", rename, object{"id": 1, "title": "first"}, "ok")
	revocation := w.sql.Begin("DELETE FROM members WHERE org_id = 1 AND user_id = 'bob'")
	var write sync.WaitGroup
	write.Go(func() { w.wantVerdict("bob", rename, object{"id": 1, "title": "second"}, "WRITE_FORBIDDEN") })
	w.awaitStatement("%LOCK IN SHARE MODE%")
	check(revocation.Commit())
	write.Wait()
}

func TestOnMySQLUnsupportedWritesAreRefusedAtTheStart(t *testing.T) {
	w := mysqlWorld(t, "CREATE TABLE notes (id char(36) PRIMARY KEY DEFAULT (uuid()), title varchar(9))")
	note := tidewire.Entity{Name: "note", From: "notes"}
	capped := tidewire.Entity{Name: "tag", From: "tags", Insert: "(SELECT count(*) FROM tags) < 3"}
	for _, c := range []struct {
		entity tidewire.Entity
		def    tidewire.Write
		want   string
	}{
		{note, tidewire.Write{SQL: []string{"DELETE FROM notes RETURNING id"}}, "RETURNING needs PostgreSQL or SQLite"},
		{note, tidewire.Write{SQL: []string{"DELETE FROM notes WHERE id = ?"}}, "is not a parameter"},
		{note, tidewire.Write{SQL: []string{"UPDATE notes SET missing = 1"}}, "missing"},
		{note, tidewire.Write{Entity: "note", Insert: object{"title": "a"}}, "the key of notes cannot be read back; set id: $new.uuid"},
		{capped, tidewire.Write{Entity: "tag", Insert: object{"name": "a"}}, "MySQL cannot lock a count"},
	} {
		declared, err := write.New("refused", c.def, c.entity, w.db)
		if err == nil {
			declared.UseCatalog(func(context.Context) secure.Catalog { return secure.Catalog{} })
			err = declared.Verify(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v gives %v, want %s", c.def, err, c.want)
		}
	}
}

// awaitStatement returns once another session runs a statement that is like a pattern.
func (w *world) awaitStatement(pattern string) {
	running := "SELECT id FROM information_schema.processlist WHERE db = database() AND id <> connection_id() AND info LIKE '" + pattern + "'"
	testenv.Eventually(w.t, "the statement", func() bool { return len(w.rows(running)) > 0 })
}

func TestOnMySQLResponsesShowOnlyWhatTheUserCanQuery(t *testing.T) {
	for where, shown := range map[string]map[string]bool{
		"owner = $actor.id":    {"ann": true, "ANN": false},
		"team IN VISIBLE team": {"ann": true, "bob": false},
		"team = $team AND team IN (SELECT id FROM teams WHERE boss = $actor.id)": {"ann": true, "ann ": false},
	} {
		w := newWorld(t, onMySQL, nil)
		w.createStaff()
		w.serveStaff(payrollWhere(where))
		for user, want := range shown {
			for _, request := range staffRequests {
				if !slices.Contains([]string{"sql", "keyless", "remove"}, request.mutation) {
					w.wantSalary(where+": "+user+": "+request.body, w.post(user, request.mutation, "", request.body), want)
				}
			}
			w.exec("DELETE FROM people WHERE id = 2")
		}
	}

	// Of a long list that the user gives away, the response has the values that were in the query.
	w := newWorld(t, onMySQL, nil)
	w.createStaff()
	w.serveStaff(payrollWhere("owner = $actor.id"))
	w.exec("WITH RECURSIVE n (i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n WHERE i < 40) INSERT INTO people (id) SELECT i FROM n")
	give := w.declare(tidewire.Write{Steps: []write.Step{{Entity: "person", Each: "$ids", Key: object{"id": "$item"}, Update: object{"owner": "bob"}}}})
	response := w.post("ann", give, "", string(must(json.Marshal(object{"input": object{"ids": numbers(1, 40)}}))))
	if n := strings.Count(response, salary); n != 40 {
		t.Errorf("the response has %d salaries, want 40: %.300s", n, response)
	}
}

// Without the feed, a plan would outlast a migration by up to a minute.
func TestOnMySQLAWriteFollowsAMigrationInTheLog(t *testing.T) {
	w := mysqlWorld(t, "")
	server := app.Serve(t, w.node, "")
	tags := must(app.Connect(t, client.Options{URL: server.URL}).Query("tag", nil, client.QueryOptions{}))
	add := w.declare(tidewire.Write{Entity: "tag", Insert: object{"name": "a"}})
	w.wantVerdict("ann", add, nil, "ok")
	testenv.Eventually(t, "the first tag", func() bool { return len(tags.Rows()) == 1 })
	w.wantVerdict("ann", add, nil, "ok")
	w.exec("ALTER TABLE tags ADD color varchar(9) DEFAULT 'red' AFTER id")
	testenv.Eventually(t, "the new column", func() bool { return strings.Contains(string(must(json.Marshal(tags.Rows()))), "red") })
	if r := w.wantVerdict("ann", add, nil, "ok"); r.Row["color"] != "red" {
		t.Errorf("the new row is %v, want it with the new column", r.Row)
	}
}

func TestOnMySQLNowTakesTheUnitOfTheRows(t *testing.T) {
	w := mysqlWorld(t, "CREATE TABLE tasks (id int PRIMARY KEY, done_at bigint unsigned)",
		tidewire.Entity{Name: "task", From: "tasks", Write: "TRUE"})
	add := w.declare(tidewire.Write{Entity: "task", Insert: object{"id": "$id", "done_at": "$now"}})
	w.wantVerdict("bob", add, object{"id": 2}, "INPUT_INVALID")
	w.exec("INSERT INTO tasks VALUES (1, 1798159633)")
	w.wantVerdict("bob", add, object{"id": 2}, "ok")
	w.want("SELECT length(done_at) FROM tasks WHERE id = 2", "10")
}
