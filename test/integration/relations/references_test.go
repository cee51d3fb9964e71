package relations_test

import (
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

func declareTables(t *testing.T, e *engine, names ...string) {
	for _, name := range names {
		check(t, e.DeclareEntity(live.Entity{Name: name, From: name}))
	}
}

func including(entity string, inc query.Include) query.Definition {
	if inc.Count == "" {
		inc.Columns = keyOnly
	}
	return query.Definition{Entity: entity, Columns: keyOnly, Include: map[string]query.Include{"x": inc}}
}

func TestShortFormsFollowForeignKeys(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(`CREATE TABLE customer (customer_id integer PRIMARY KEY, code integer UNIQUE, boss integer REFERENCES customer);
			CREATE TABLE rental (rental_id integer PRIMARY KEY, customer_id integer REFERENCES customer, day integer);
			CREATE TABLE coupon (id integer PRIMARY KEY, owner integer REFERENCES customer (code));
			CREATE TABLE profile (id integer PRIMARY KEY REFERENCES customer);
			CREATE TABLE visit (id integer PRIMARY KEY, customer_id integer);
			CREATE TABLE gift (code integer REFERENCES customer (code), coupon integer REFERENCES coupon, PRIMARY KEY (code, coupon));
			INSERT INTO customer VALUES (1, 2, NULL), (2, 1, 1); INSERT INTO rental VALUES (1, 2, 1), (2, 1, 1), (3, 1, 2);
			INSERT INTO coupon VALUES (7, 2); INSERT INTO profile VALUES (1); INSERT INTO visit VALUES (1, 2); INSERT INTO gift VALUES (1, 7)`)
		e := start(db)
		declareTables(t, e, "customer", "rental", "coupon", "profile", "visit")
		for _, c := range []struct {
			parent string
			inc    query.Include
			want   string // the rows, or a part of the error
		}{
			{"customer", query.Include{One: "rental", By: "customer_id", Order: "day DESC"}, "[{customer_id:1,x:{rental_id:3}},{customer_id:2,x:{rental_id:1}}]"},
			{"rental", query.Include{One: "customer", By: "customer_id"}, "[{rental_id:1,x:{customer_id:2}},{rental_id:2,x:{customer_id:1}},{rental_id:3,x:{customer_id:1}}]"},
			{"customer", query.Include{One: "customer", By: "boss"}, "[{customer_id:1,x:null},{customer_id:2,x:{customer_id:1}}]"},
			{"customer", query.Include{Many: "customer", By: "boss"}, "[{customer_id:1,x:[{customer_id:2}]},{customer_id:2,x:[]}]"},
			{"customer", query.Include{Count: "coupon", By: "owner"}, "[{customer_id:1,x:1},{customer_id:2,x:0}]"},
			{"coupon", query.Include{One: "customer", By: "owner"}, "[{id:7,x:{customer_id:1}}]"},
			{"profile", query.Include{Count: "rental", By: "customer_id"}, "[{id:1,x:2}]"},
			{"customer", query.Include{Many: "coupon", Through: "gift (code, coupon)"}, "[{customer_id:1,x:[]},{customer_id:2,x:[{id:7}]}]"},
			{"customer", query.Include{One: "visit", By: "customer_id"}, "both tables have the column that by names"},
			{"coupon", query.Include{Many: "rental", On: map[string]string{"customer_id": "owner"}}, "[{id:7,x:[{rental_id:1}]}]"},
			{"coupon", query.Include{Many: "rental", By: "customer_id"}, "rental.customer_id refers to customer, not to coupon; write by: {"},
			{"rental", query.Include{One: "coupon", By: "customer_id"}, "rental.customer_id refers to customer, not to coupon"},
			{"customer", query.Include{Many: "coupon", Through: "gift (coupon, code)"}, "the parent's column first: gift.coupon refers to coupon, not to customer"},
		} {
			en, err := e.try(including(c.parent, c.inc), "")
			switch {
			case err != nil && (c.want[0] == '[' || !strings.Contains(err.Error(), c.want)):
				t.Errorf("%s with %+v: %v, want %s", c.parent, c.inc, err, c.want)
			case err == nil && brief(en) != c.want:
				t.Errorf("%s with %+v: %s, want %s", c.parent, c.inc, brief(en), c.want)
			}
		}
	})
}

func TestShortFormFollowsACompositeForeignKey(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(`CREATE TABLE board (org integer, n integer, PRIMARY KEY (org, n));
			CREATE TABLE card (id integer PRIMARY KEY, org integer, board integer, FOREIGN KEY (org, board) REFERENCES board);
			INSERT INTO board VALUES (1, 1), (2, 1); INSERT INTO card VALUES (1, 2, 1)`)
		e := start(db)
		declareTables(t, e, "board", "card")
		e.wantRows(must(e.try(including("board", query.Include{Count: "card", By: "board"}), "")), "[{n:1,org:1,x:0},{n:1,org:2,x:1}]")
	})
}

func TestIncludeShadowsAColumnThatAMigrationAdds(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(`CREATE TABLE cart (id integer PRIMARY KEY); CREATE TABLE line (id integer PRIMARY KEY, cart integer);
			INSERT INTO cart VALUES (1); INSERT INTO line VALUES (1, 1)`)
		e := start(db)
		declareTables(t, e, "cart", "line")
		def := query.Definition{Entity: "cart", Include: map[string]query.Include{"total": {Count: "line", By: "cart"}}}
		en := must(e.try(def, ""))
		db.exec("ALTER TABLE cart ADD COLUMN total integer DEFAULT 99")
		db.exec("INSERT INTO cart (id) VALUES (2)")
		e.await(en, "1 2")
		if got := string(en.Snapshot().Payload); strings.Count(got, `"total"`) != 2 {
			t.Errorf("snapshot %s, want one total in each row", got)
		}
		e.wantRows(en, "[{id:1,total:1},{id:2,total:0}]")
		def.Order = "total"
		if _, err := e.try(def, ""); err == nil || !strings.Contains(err.Error(), "uses the column of this name") {
			t.Errorf("an order by the shadowed column: %v", err)
		}
	})
}

func TestIncludeByAJSONColumnOfSQLite(t *testing.T) {
	db := openSQLite(t)
	db.exec(`CREATE TABLE a (id integer PRIMARY KEY, tag json); CREATE TABLE b (id integer PRIMARY KEY, tag json);
		INSERT INTO a VALUES (1, '"x"'), (2, 'x'), (3, '{"k": 1}'), (4, 5); INSERT INTO b SELECT id + 10, tag FROM a`)
	e := start(db)
	declareTables(t, e, "a", "b")
	en := must(e.try(including("a", query.Include{Many: "b", On: map[string]string{"tag": "tag"}}), ""))
	e.wantRows(en, "[{id:1,x:[{id:11}]},{id:2,x:[{id:12}]},{id:3,x:[{id:13}]},{id:4,x:[{id:14}]}]")
	db.exec(`INSERT INTO b VALUES (15, '"x"'); DELETE FROM b WHERE id = 12`)
	e.wantRows(en, "[{id:1,x:[{id:11},{id:15}]},{id:2,x:[]},{id:3,x:[{id:13}]},{id:4,x:[{id:14}]}]")
}

// startTodo serves a table with times, and a set of the rows whose time has come.
func startTodo(t *testing.T) (*database, *engine) {
	testenv.Slow(t)
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(`CREATE TYPE due AS ENUM ('today', 'later');
		CREATE TABLE todo (id integer PRIMARY KEY, day date, at timestamptz, label text, due due);
		CREATE TABLE lists (id integer PRIMARY KEY)`)
	e := start(db)
	check(t, e.DeclareSet(query.Set{Name: "past", SQL: "SELECT id FROM todo WHERE at < 'now'", Unfiltered: true}))
	return db, e
}

func TestRelativeTimeLiteralsAssumeEveryMinute(t *testing.T) {
	t.Parallel()
	_, e := startTodo(t)
	declareTables(t, e, "todo", "lists")
	selecting := func(where string) query.Definition {
		return query.Definition{SQL: "SELECT id FROM todo WHERE " + where}
	}
	for _, c := range []struct {
		def  query.Definition
		want time.Duration
	}{
		{def: selecting("day = 'today'::date"), want: time.Minute},
		{def: selecting("day = 'Tomorrow'"), want: time.Minute},
		{def: selecting("day > date 'yesterday'"), want: time.Minute},
		{def: selecting("at < 'now'"), want: time.Minute},
		{def: selecting("at > 'today 10:00'"), want: time.Minute},
		{def: selecting("day <@ '[today,)'::daterange"), want: time.Minute},
		{def: selecting("label = 'today'")},
		{def: selecting("due = 'today'")},
		{def: selecting("day = '2020-01-01'")},
		{def: query.Definition{SQL: "SELECT id FROM todo WHERE at < 'now'", Every: time.Hour}, want: time.Hour},
		{def: query.Definition{Entity: "todo", Where: "id IN SET past"}, want: time.Minute},
		{def: query.Definition{Entity: "todo", Where: "id IN SET past", Values: map[string]string{"n": "count(*)"}}, want: time.Minute},
		{def: including("lists", query.Include{Many: "todo", By: "id", Where: "id IN SET past"}), want: time.Minute},
		{def: query.Definition{Entity: "todo", Where: "at < $now"}, want: time.Minute},
	} {
		en, err := e.try(c.def, "")
		if err != nil {
			t.Errorf("%+v: %v", c.def, err)
		} else if got := en.Query().Definition.Every; got != c.want {
			t.Errorf("%+v is reread every %v, want %v", c.def, got, c.want)
		}
	}
}

func TestRelativeTimeLiteralsFollowTheClock(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, e := startTodo(t)
	db.exec("INSERT INTO todo (id, at) VALUES (1, now() + interval '20 seconds')")
	for _, def := range []query.Definition{{SQL: "SELECT id FROM todo WHERE at < 'now'"}, {From: "todo", Where: "id IN SET past"}} {
		en := must(e.try(def, ""))
		defer testenv.EventuallyWithin(t, 3*time.Minute, "the row whose time has come", func() bool { return idsOf(en) == "1" })
	}
}

// A migration may drop a foreign key, and add it again later. Meanwhile an include must keep its
// join or be refused. It must not fall back to the primary key, which has other rows.
func TestIncludeNeverChangesItsJoinForADroppedForeignKey(t *testing.T) {
	t.Parallel()
	db := openPostgres(t, testenv.Postgres(t))
	db.exec(`CREATE TABLE team (id integer PRIMARY KEY, number integer UNIQUE, ref integer);
		CREATE TABLE task (id integer PRIMARY KEY, team_id integer, team_number integer, ref integer);
		INSERT INTO team VALUES (1, 2, NULL), (2, 1, 1); INSERT INTO task VALUES (1, 1, 1, 1)`)
	const addKeys = `ALTER TABLE team ADD CONSTRAINT a FOREIGN KEY (ref) REFERENCES task;
		ALTER TABLE task ADD CONSTRAINT b FOREIGN KEY (team_number) REFERENCES team (number),
			ADD CONSTRAINT c FOREIGN KEY (team_id) REFERENCES team`
	db.exec(addKeys)
	e := &engine{t: t, Engine: run(t, live.Options{Database: db.Database, Audit: 50 * time.Millisecond})}
	declareTables(t, e, "team", "task")
	teamBy := map[string]string{"ref": "2", "team_number": "2", "team_id": "1"}
	for by := range teamBy {
		def := including("task", query.Include{One: "team", By: by})
		def.Name = by
		check(t, e.DeclareOver("task", def, nil))
	}
	await := func(by, want string) {
		t.Helper()
		testenv.Eventually(t, by+" with "+want, func() bool {
			en, err := e.Acquire(t.Context(), by, nil, nil)
			if err != nil {
				return strings.Contains(err.Error(), want)
			}
			defer en.Release()
			return strings.Contains(string(en.Snapshot().Payload), want)
		})
	}
	awaitTeam := func(by string) { await(by, `"x":{"id":`+teamBy[by]+`}`) }
	for by := range teamBy {
		awaitTeam(by)
	}

	db.exec("ALTER TABLE team DROP CONSTRAINT a; ALTER TABLE task DROP CONSTRAINT b, DROP CONSTRAINT c")
	await("ref", "has been dropped")
	await("team_number", "has been dropped")
	awaitTeam("team_id")

	db.exec(addKeys)
	for by := range teamBy {
		awaitTeam(by)
	}
}
