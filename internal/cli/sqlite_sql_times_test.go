package cli

import (
	"fmt"
	"strings"
	"testing"
)

const statementTimesYAML = `
entities: [{name: event, from: events, visible: "TRUE"}]
queries:
  - name: since
    sql: SELECT id, created = $at FROM events WHERE created >= $at ORDER BY id
    guard: public
mutations:
  - {name: add, sql: "INSERT INTO events (id, created) VALUES ($id, $at)", guard: public}
  - {name: stamp, sql: "INSERT INTO events SELECT $id, $now, NULL", guard: public}
  - name: move
    sql: UPDATE events SET note = $to, created = $to WHERE created = $at RETURNING id
    guard: public
  - {name: purge, sql: DELETE FROM events WHERE created < $at, guard: public}
  - {name: count, sql: "INSERT INTO counts VALUES ($at)", guard: public}
`

func TestSQLiteStatementsCompareAndStoreInstants(t *testing.T) {
	t.Parallel()
	for _, form := range storedForms {
		t.Run(form.name, func(t *testing.T) {
			t.Parallel()
			stored := func(at string) string { return strings.ReplaceAll(form.value, "@", "'"+at+"'") }
			b := newWriteBed(t, "sqlite", "CREATE TABLE counts (n INTEGER);"+
				"CREATE TABLE events (id INTEGER PRIMARY KEY, created "+form.column+", note TEXT)")
			for id := 1; id <= 3; id++ {
				at := stored(fmt.Sprintf("2021-03-14 0%d:00:00", id))
				b.sql(fmt.Sprintf("INSERT INTO events (id, created) VALUES (%d, %s)", id, at))
			}
			b.node = serve(t, b.config+statementTimesYAML, nil)
			const second, later = `"2021-03-13T21:00:00-05:00"`, "2021-07-01T12:00:00+02:00"
			_, body := readQuery(t, b.node, "since", `{"at":`+second+`}`, `{}`)
			if idsIn(body) != `"id":2 "id":3` {
				t.Errorf("since = %s, want rows 2 and 3", body)
			}

			wantInText(t, b.write(1, "add", `{"id":4,"at":"`+later+`"}`), "200 ")
			wantInText(t, b.write(1, "stamp", `{"id":5}`), "200 ")
			wantInText(t, b.write(1, "move", `{"at":`+second+`,"to":"`+later+`"}`), `{"id":2}`)
			wantInText(t, b.write(1, "purge", `{"at":`+second+`}`), "200 ")
			wantInText(t, b.write(1, "count", `{"at":`+second+`}`), "unixepoch($at) * 1000")
			b.sql(fmt.Sprintf(`CREATE TABLE proof (rows CHECK (rows IS '2 3 4 5'));
				INSERT INTO proof SELECT group_concat(id, ' ' ORDER BY id) FROM events WHERE id IN (1, 3)
				OR id = 2 AND note = '%s' AND created = %s OR id = 4 AND created = %[2]s
				OR id = 5 AND created > %[2]s AND length(created) = length(%[2]s)`, later, stored(later)))
		})
	}
}

// PostgreSQL also takes the day that the text names, whatever its offset.
func TestSQLiteStoresTheDayThatAnInputNames(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "sqlite", "CREATE TABLE events (id INTEGER PRIMARY KEY, day DATE)")
	b.node = serve(t, b.config+`
entities: [{name: event, from: events, visible: "TRUE", write: "TRUE", writable: [day]}]
mutations:
  - {name: plain, sql: "INSERT INTO events VALUES ($id, $day)", guard: public}
  - {name: declared, entity: event, insert: {id: $id, day: $day}, guard: public}
`, nil)
	id := 0
	for _, day := range []string{"2027-03-01T00:00:00+02:00", "2027-03-01T23:00:00-05:00"} {
		for _, mutation := range []string{"plain", "declared"} { // The first one finds no row.
			id++
			wantInText(t, b.write(1, mutation, fmt.Sprintf(`{"id":%d,"day":%q}`, id, day)), "200 ")
		}
	}
	b.sql(`CREATE TABLE proof (days CHECK (days IS '2027-03-01'));
		INSERT INTO proof SELECT group_concat(DISTINCT day) FROM events`)
}
