package cli

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// newMySQLAppAt is [newMySQLApp] on a test's own server. options are those of the application's
// driver. The URL is that of a user without SUPER, for whom init_connect runs.
func newMySQLAppAt(t *testing.T, addr, options, schema string) *mysqlApp {
	t.Helper()
	open := func(rest string) *sql.DB {
		db := orPanic(sql.Open("mysql", "root@tcp("+addr+")/"+rest))
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	a := &mysqlApp{t: t, name: "t" + strings.ToLower(rand.Text()), session: open("")}
	testenv.Eventually(t, "the server answers", func() bool { return a.session.Ping() == nil })
	a.exec("CREATE DATABASE " + a.name + " CHARACTER SET utf8mb4")
	a.session = open(a.name + "?multiStatements=true" + options)
	a.exec(schema)
	a.url = "mysql://root@" + addr + "/" + a.name
	name, address := a.newUser("ALL")
	a.exec("GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + name)
	a.url = address
	return a
}

func mustMutate(t *testing.T, s *running, name, input string) string {
	t.Helper()
	address := s.url + "/v1/mutations/" + name
	code, body := callAPI(t, "POST", address, token(t, "1", nil), rand.Text(), `{"input":`+input+`}`)
	if code != 200 {
		t.Fatalf("%s(%s) = %d %s", name, input, code, body)
	}
	return body
}

const timesSchema = `CREATE TABLE times (id int PRIMARY KEY, stamp timestamp NULL, plain datetime,
	note text, amount decimal(8, 2), made datetime(3) DEFAULT CURRENT_TIMESTAMP(3), KEY (stamp))`

const timesYAML = `
auth: {jwt: {secret: ` + jwtSecret + `}}
entities:
  - {name: time, from: times, visible: "TRUE", write: "TRUE", writable: [id, stamp, plain, note]}
queries:
  - {name: all, entity: time, columns: [id, stamp, plain], guard: public}
  - {name: valid, entity: time, columns: [id], where: id < 3 AND stamp > $now AND plain > $now, guard: public}
  - {name: noon, entity: time, columns: [id], where: "stamp = '2027-07-01 12:00:00'", guard: public}
  - {name: at, entity: time, columns: [id], where: stamp = $at AND plain = $at, guard: public}
  - {name: span, entity: time, columns: [id], where: stamp >= $from AND stamp <= $to, guard: public}
mutations:
  - {name: add, entity: time, insert: {id: $id, stamp: $at, plain: $now, note: $note}, guard: public}
  - name: move
    input: [{name: at, type: timestamptz}]
    sql: ["UPDATE times SET stamp = $at, plain = $now WHERE id = 3"]
    guard: public
`

const undeclaredYAML = `
auth: {jwt: {secret: ` + jwtSecret + `}}
mysql: {timestamps: utc}
mutations:
  - {name: add, guard: public, sql: ["INSERT INTO times (id, plain, note) VALUES (2, $at, $at)"]}
  - {name: lax, guard: public, sql: ["INSERT IGNORE INTO times (id, stamp) VALUES (2, $at)"]}
  - {name: purge, guard: public, sql: ["DELETE FROM times WHERE plain > $at"]}
  - {name: note, guard: public, sql: ["UPDATE times SET note = $at WHERE plain IS NOT NULL"]}
  - name: count
    guard: public
    sql: ["UPDATE times SET note = $at", "UPDATE times SET note = concat('rows ', ROW_COUNT())"]
  - {name: round, guard: public, sql: ["UPDATE times SET note = $at, amount = 1 / 3"]}
`

// Only MySQL says where a statement takes a time. MariaDB's write is refused instead.
func checkUndeclaredTimes(t *testing.T, db *mysqlApp) {
	s := serve(t, "database: "+db.url+undeclaredYAML, nil)
	const (
		rows  = "SELECT coalesce(group_concat(concat_ws('|', id, stamp, plain, note)), '') FROM times"
		first = "1|2027-06-01 13:00:00"
	)
	isMariaDB := strings.Contains(db.value("SELECT version()"), "MariaDB")
	for _, c := range []struct{ name, at, want string }{
		{"add", "2027-06-01T12:00:00+00:00", ",2|2027-06-01 12:00:00|2027-06-01T12:00:00+00:00"},
		{"add", "2027-06-01T12:00:00.000Z", ",2|2027-06-01 12:00:00|2027-06-01T12:00:00.000Z"},
		{"lax", "2027-06-01 14:00:00+02:00", ",2|2027-06-01 12:00:00"},
		{"purge", "2027-06-01T12:00:00-02:00", ""},
		{"note", "2027-06-01T12:00:00+02:00", "|2027-06-01T12:00:00+02:00"},
		{"round", "2027-06-01T12:00:00+02:00", "|2027-06-01T12:00:00+02:00"},
		{"count", "2027-06-01T12:00:00+02:00", "|rows 1"},
	} {
		db.exec("DELETE FROM times; INSERT INTO times (id, plain) VALUES (1, '2027-06-01 13:00:00')")
		code, body := callAPI(t, "POST", s.url+"/v1/mutations/"+c.name, token(t, "1", nil),
			rand.Text(), `{"input":{"at":"`+c.at+`"}}`)
		if isMariaDB && !strings.HasPrefix(c.want, "|") {
			wantInText(t, body, "type: timestamptz")
			c.want = ""
		} else if code != 200 {
			t.Errorf("%s(%s) = %d %s", c.name, c.at, code, body)
		}
		if got := db.value(rows); got != first+c.want {
			t.Errorf("%s(%s) leaves %q, want %q", c.name, c.at, got, first+c.want)
		}
	}
}

// The server is in New York, which it knows only as SYSTEM.
func TestMySQLTimesAreThoseOfTheApplication(t *testing.T) {
	_ = time.Local.String() // The process reads its own zone before the variable changes.
	t.Setenv("TZ", "America/New_York")
	addr := testenv.MySQL(t, "--init-connect=SET NAMES latin1").Addr
	for _, c := range []struct {
		setting, options string
		zone             *time.Location
	}{
		{"utc", "", time.UTC},
		{"Europe/Berlin", "", orPanic(time.LoadLocation("Europe/Berlin"))},
		{"local", "", orPanic(time.LoadLocation("America/New_York"))},
		{"session utc", "&time_zone='%2B00:00'", time.UTC},
		{"session +05:30", "&time_zone='%2B05:30'", time.FixedZone("", 19800)},
	} {
		t.Run(c.setting, func(t *testing.T) {
			db := newMySQLAppAt(t, addr, c.options, timesSchema)
			yaml := fmt.Sprintf("database: %s\nmysql: {timestamps: %s}", db.url, c.setting)
			checkTimes(t, db, serve(t, yaml+timesYAML, nil), c.zone)
		})
	}
	t.Run("undeclared inputs", func(t *testing.T) {
		checkUndeclaredTimes(t, newMySQLAppAt(t, addr, "", timesSchema))
	})
	t.Run("refusals", func(t *testing.T) {
		db := newMySQLAppAt(t, addr, "", timesSchema+"; CREATE TABLE days (day date PRIMARY KEY)")
		for setting, want := range map[string]string{
			"":                      "add mysql: {timestamps: utc}",
			"Mars/Olympus":          `mysql.timestamps is "Mars/Olympus"`,
			"session Europe/Berlin": "load its time zone tables",
		} {
			yaml := fmt.Sprintf("database: %s\nmysql: {timestamps: %q}", db.url, setting)
			_, _, err := tw(t, nil, "serve", "-c", writeConfig(t, yaml+timesYAML))
			wantConfigError(t, err, want)
		}
		const days = "\nqueries: [{name: days, from: days, guard: public}]\n"
		serve(t, "database: "+db.url+days+openConfig, nil)

		config, _ := initProject(t, "--database", db.url)
		wantInText(t, fileText(config), "timestamps: local")
		mustRun(t, "check", "-c", config)
		dir := t.TempDir()
		writeFiles(dir, ".env", "APP_TIMEZONE=Asia/Tokyo\n")
		out := mustRun(t, "init", "--print", "-c", filepath.Join(dir, "t.yaml"), "--database", db.url)
		wantInText(t, out, "Asia/Tokyo")
	})
}

// checkTimes acts as an application that writes the times of a zone.
func checkTimes(t *testing.T, db *mysqlApp, s *running, zone *time.Location) {
	wall := func(at time.Time) string { return at.In(zone).Format(time.DateTime) }
	insert := func(id int, at time.Time) {
		db.exec(fmt.Sprintf("INSERT INTO times (id, stamp, plain) VALUES (%d, '%s', '%[2]s')", id, wall(at)))
	}
	wantIDs := func(want string, query ...string) {
		t.Helper()
		out, _, err := tw(t, env{"TIDEWIRE_TOKEN": token(t, "1", nil)},
			append(append([]string{"query"}, query...), "--once", "--url", s.url)...)
		if err != nil || !strings.Contains(out, want) || strings.Count(out, `"id"`) != 1 {
			t.Errorf("%v = %s, %v; want only %s", query, out, err, want)
		}
	}
	all := watch(t, s, "all", "1", nil)
	insert(1, time.Now().Add(-65*time.Minute))
	insert(2, time.Now().Add(65*time.Minute))
	all.awaitText(`"id":2`)
	wantIDs(`"id":2`, "valid")
	insert(9, time.Date(2027, 7, 1, 12, 0, 0, 0, zone))
	wantIDs(`"id":9`, "noon")

	// These are around the changes of the clock in New York and Berlin.
	for i, text := range []string{
		"2027-03-14T00:59:59Z", "2027-03-14T03:00:00Z", "2027-03-14T06:59:59Z", "2027-03-14T07:00:00Z",
		"2027-03-28T00:59:59Z", "2027-03-28T01:00:00Z", "2027-10-31T00:30:00Z", "2027-10-31T02:00:00Z",
		"2027-11-07T01:30:00Z", "2027-11-07T05:30:00Z", "2027-11-07T07:00:00Z", "1999-04-03T12:00:00Z",
	} {
		insert(10+i, orPanic(time.Parse(time.RFC3339, text)))
		want := fmt.Sprintf(`{"id":%d,"plain":%q,"stamp":%[2]q}`, 10+i, text)
		all.awaitText(want)
		wantIDs(fmt.Sprintf(`"id":%d`, 10+i), "at", "--input", `{"at":"`+text+`"}`)
	}
	// The server's clock skips 02:30 on that day.
	wantIDs(`"id":10`, "span", "--input", `{"from":"2027-03-14T00:30:00Z","to":"2027-03-14T02:30:00Z"}`)
	wantIDs(`"id":11`, "span", "--input", `{"from":"2027-03-14T02:30:00Z","to":"2027-03-14T03:30:00Z"}`)
	// In Berlin, the span begins at the second 02:10, which is after the first 02:30.
	wantIDs(`"id":17`, "span", "--input", `{"from":"2027-10-31T01:10:00Z","to":"2027-10-31T02:00:00Z"}`)

	wantStored := func(at string, present ...string) {
		t.Helper()
		want := wall(orPanic(time.Parse(time.RFC3339, at)))
		if got := db.value("SELECT stamp FROM times WHERE id = 3"); got != want {
			t.Errorf("the application reads %s as %s, want %s", at, got, want)
		}
		for _, column := range present {
			text := db.value("SELECT " + column + " FROM times WHERE id = 3")
			if text < wall(time.Now().Add(-20*time.Minute)) || text > wall(time.Now().Add(time.Minute)) {
				t.Errorf("%s is %s, and the application's time is %s", column, text, wall(time.Now()))
			}
		}
	}
	mustMutate(t, s, "add", `{"id":3,"at":"2027-06-01T12:00:00+02:00","note":"ü😀"}`)
	wantStored("2027-06-01T10:00:00Z", "plain", "made")
	mustMutate(t, s, "move", `{"at":"2027-12-01T12:00:00-03:00"}`)
	wantStored("2027-12-01T15:00:00Z", "plain")
	if got := db.value("SELECT note FROM times WHERE id = 3"); got != "ü😀" {
		t.Errorf("the note is %s", got)
	}
	const age = "SELECT max(abs(timestampdiff(MINUTE, at, utc_timestamp()))) FROM _tidewire_mutations"
	if got := db.value(age + " HAVING count(*) = 2"); len(got) > 1 {
		t.Errorf("the idempotency keys are %s minutes from UTC", got)
	}
}
