package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

const stampYAML = `
entities: [{name: task, from: tasks, visible: "TRUE", write: "TRUE"}]
queries: [{name: tasks, entity: task, guard: public}]
mutations:
  - {name: add, entity: task, insert: {id: $id, done_at: $now}, guard: public}
`

// The digits of the present time in each unit, as a response has them.
const (
	inSeconds = `"done_at":"?\d{10}\D`
	inMillis  = `"done_at":"?\d{13}\D`
	asText    = `"done_at":"\d{4}-\d\d-\d\d \d`
	noUnit    = `^400 .*tasks\.done_at.*write \$now\.s or \$now\.ms`
)

const laterRowsWithoutTime = `WITH RECURSIVE n (i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n WHERE i < 200)
	INSERT INTO tasks (id) SELECT i FROM n`

func TestNowIsNeverStoredInAGuessedUnit(t *testing.T) {
	t.Parallel()
	const (
		seconds   = "INSERT INTO tasks (id, done_at) VALUES (1, 1798159633);"
		prisma    = "DATETIME DEFAULT CURRENT_TIMESTAMP"
		otherTime = "CREATE TABLE %s (id integer PRIMARY KEY, at DATETIME); INSERT INTO %[1]s VALUES (1, 1798159633000)"
	)
	for _, c := range []struct{ engine, name, column, setup, want string }{
		{"sqlite", "only NULL", "integer", "INSERT INTO tasks (id, created_at) VALUES (1, 1798159633)", noUnit},
		{"sqlite", "empty", "integer", "", noUnit},
		{"sqlite", "default", "integer DEFAULT (unixepoch())", "", inSeconds},
		{"sqlite", "an old row", "integer", seconds + laterRowsWithoutTime, inSeconds},
		{"sqlite", "another table", prisma, fmt.Sprintf(otherTime, "users"), inMillis},
		{"sqlite", "a table of migrations", prisma, fmt.Sprintf(otherTime, "knex_migrations"), asText},
		{"postgres", "seconds", "bigint", seconds + laterRowsWithoutTime, inSeconds},
		{"postgres", "milliseconds", "bigint", "INSERT INTO tasks VALUES (1, 1798159633000)", inMillis},
		{"postgres", "microseconds", "bigint", "INSERT INTO tasks VALUES (1, 1798159633000000)", noUnit},
		{"postgres", "empty", "bigint", "", noUnit},
		{"postgres", "too small for milliseconds", "integer", "", inSeconds},
		{"postgres", "fractions", "double precision", "INSERT INTO tasks VALUES (1, 1798159633.25)", inSeconds},
		{"postgres", "default", "numeric DEFAULT extract(epoch FROM now())", "", inSeconds},
	} {
		t.Run(c.engine+"/"+c.name, func(t *testing.T) {
			t.Parallel()
			table := "CREATE TABLE tasks (id integer PRIMARY KEY, done_at " + c.column + ", created_at integer);"
			b := newWriteBed(t, c.engine, table+c.setup)
			b.node = serve(t, b.config+stampYAML, nil)
			wantMatch(t, b.write(1, "add", `{"id":1000}`), c.want)
		})
	}
}

// The application writes its first row while the server runs, which ends the rejections.
func TestDoctorNamesANowWithoutAUnit(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		b := newWriteBed(t, engine, "CREATE TABLE tasks (id integer PRIMARY KEY, done_at bigint)")
		doctor := func(yaml string) string { return mustRun(t, "doctor", "-c", writeConfig(t, b.config+yaml)) }
		wantInText(t, doctor(stampYAML), "MUTATION_BLOCKED", "tasks.done_at", "write $now.s or $now.ms")
		wantNotInText(t, doctor(strings.Replace(stampYAML, "$now", "$now.s", 1)), "MUTATION_")

		b.node = serve(t, b.config+stampYAML, nil)
		wantMatch(t, b.write(1, "add", `{"id":2}`), noUnit)
		b.sql("INSERT INTO tasks VALUES (1, 1798159633)")
		wantMatch(t, b.write(1, "add", `{"id":2}`), inSeconds)
		wantNotInText(t, doctor(stampYAML), "MUTATION_")
	})
}

func wantMatch(t *testing.T, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		t.Errorf("got %s, want a match of %s", text, pattern)
	}
}
