package cli

import (
	"strings"
	"testing"
)

func TestCheckFailsOnlyForAdviceThatIsALeak(t *testing.T) {
	t.Parallel()
	for where, fails := range map[string]bool{"salary > $n": true, "salary = $n": false} {
		out, _, err := tw(t, nil, "check", "-c", writeConfig(t, `database: sqlite:app.db
entities: [{name: person, from: staff, hide: [salary]}]
queries: [{name: people, entity: person, where: `+where+`, guard: public}]`))
		wantInText(t, out+sprint(err), `"people": clients can probe the hidden column staff.salary`)
		if (err != nil) != fails {
			t.Errorf("%s: check = %v, want failure %v", where, err, fails)
		}
	}
}

func TestReturnedRowsCanBeWithheld(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		b := newWriteBed(t, engine, "CREATE TABLE invites (id integer PRIMARY KEY, label text DEFAULT 'secret')")
		config := b.config + `mutations:
  - {name: sent, guard: public, unfiltered: true, sql: ["INSERT INTO invites (id) VALUES ($id) RETURNING *"]}
  - {name: withheld, guard: public, unfiltered: true, withhold_rows: true, sql: ["INSERT INTO invites (id) VALUES ($id) RETURNING *"]}`
		path := writeConfig(t, config)
		b.node = serve(t, config, nil)
		wantInText(t, b.write(1, "sent", `{"id":1}`), `"label":"secret"`)
		wantInText(t, b.write(1, "withheld", `{"id":2}`), `200 {"result":null}`)
		wantInText(t, b.write(1, "sent", `{"id":2}`), "UNIQUE") // the withheld write has happened
		if types := mustRun(t, "types", "-c", path); strings.Count(types, "readonly label") != 1 {
			t.Errorf("want the row type for sent alone:\n%s", types)
		}
	})
}

func TestWithholdRowsNeedsSQL(t *testing.T) {
	t.Parallel()
	_, _, err := tw(t, nil, "check", "-c", writeConfig(t, `database: sqlite:app.db
entities: [{name: e, from: t}]
mutations: [{name: m, entity: e, delete: true, withhold_rows: true, guard: public}]`))
	wantConfigError(t, err, "withhold_rows needs sql")
}

func TestDoctorNamesColumnsWithMixedTimes(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "sqlite", `CREATE TABLE posts (id integer PRIMARY KEY, made integer DEFAULT (unixepoch()),
			sent DATETIME DEFAULT CURRENT_TIMESTAMP, seen_at text, even integer DEFAULT (unixepoch()), size integer);
		WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200)
			INSERT INTO posts (id, seen_at, size) SELECT i, '2026-12-25 00:47:13', 1798159633 FROM n;
		UPDATE posts SET made = 1798159633000, sent = '2026-12-25T00:47:13.000Z', seen_at = '2026-12-25T00:47:13.000Z', size = 1798159633000 WHERE id = 150`)
	out := mustRun(t, "doctor", "-c", writeConfig(t, b.config+`entities: [{name: post, from: posts}]
mutations:
  - {name: add, entity: post, insert: {made: $now, sent: $now.sql, even: $now}, guard: public}
  - {name: see, sql: ["UPDATE posts SET seen_at = $now, size = 1"], guard: public}`))
	wantInText(t, out, "posts.made mixes times as $now.ms and $now.s", "posts.sent mixes times as $now.iso and $now.sql", "posts.seen_at mixes")
	if n := strings.Count(out, "mixes times"); n != 3 {
		t.Errorf("%d warnings, want 3:\n%s", n, out)
	}
}

func TestCheckRefusesASubqueryInReturning(t *testing.T) {
	t.Parallel()
	const config = `database: sqlite:app.db
mutations:
  - name: peek
    guard: public
    unfiltered: true
    sql: UPDATE people SET n = 1 RETURNING (SELECT round(salary) FROM people)
`
	_, _, err := tw(t, nil, "check", "-c", writeConfig(t, config))
	wantConfigError(t, err, "sql[0] returns (SELECT round(salary) FROM people), which has a subquery")
	for _, fix := range []string{"withhold_rows", "reveal_rows"} {
		mustRun(t, "check", "-c", writeConfig(t, config+"    "+fix+": true"))
	}
}
