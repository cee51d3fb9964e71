package cli

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

// storedForms turn the time @ into what an application stores, for each declaration of a column.
var storedForms = []struct{ name, column, value string }{
	{"CURRENT_TIMESTAMP", "DATETIME DEFAULT CURRENT_TIMESTAMP", "datetime(@)"},
	{"Prisma", "DATETIME DEFAULT CURRENT_TIMESTAMP", "unixepoch(@) * 1000"},
	{"ISO", "DATETIME", "strftime('%Y-%m-%dT%H:%M:%fZ', @)"},
	{"seconds", "INTEGER DEFAULT (unixepoch())", "unixepoch(@)"},
}

const eventsYAML = `
entities: [{name: event, from: events, visible: "TRUE", write: "TRUE", writable: [created, gone]}]
queries:
  - {name: between, entity: event, where: created >= $from AND created < $to, order: id, guard: public}
  - {name: at, entity: event, where: created = $at, guard: public}
  - {name: other, entity: event, where: created <> $at, order: id, guard: public}
  - {name: among, entity: event, where: created IN $all, order: id, guard: public}
  - {name: same, entity: event, where: created IS NOT DISTINCT FROM $at, guard: public}
  - {name: day, entity: event, where: day = $at, order: id, guard: public}
  - {name: past, entity: event, where: created <= $now, order: id, guard: public}
  - {name: literal, entity: event, where: "created > '2021-03-14T00:00:00-05:00' AND created NOT IN ('2021-03-15 04:00:00')", guard: public}
  - {name: noted, entity: event, where: note >= $from, order: id, guard: public}
  - {name: converted, sql: SELECT id FROM events WHERE unixepoch(note) >= unixepoch($from) ORDER BY id, guard: public}
mutations:
  - {name: add, entity: event, insert: {id: $id, created: $at}, guard: public}
  - {name: stamp, entity: event, insert: {id: $id, gone: $now}, guard: public}
  - {name: save, entity: event, upsert: {created: $at, day: "2000-01-01"}, on: [created], guard: public}
  - {name: purge, entity: event, delete: true, where: created < $at, guard: public}
`

func idsIn(text string) string {
	return strings.Join(regexp.MustCompile(`"id":\d+`).FindAllString(text, -1), " ")
}

// Summer time begins in New York on 14 March 2021, so that day has 23 hours.
func TestSQLiteComparesAndStoresInstants(t *testing.T) {
	t.Parallel()
	for _, form := range storedForms {
		t.Run(form.name, func(t *testing.T) {
			t.Parallel()
			stored := func(at string) string { return strings.ReplaceAll(form.value, "@", "'"+at+"'") }
			gone := strings.TrimSuffix(form.column, " DEFAULT CURRENT_TIMESTAMP") // It has only NULL.
			b := newWriteBed(t, "sqlite", "CREATE TABLE events (id INTEGER PRIMARY KEY AUTOINCREMENT, created "+form.column+" UNIQUE, gone "+gone+", day DATE, note TEXT)")
			b.node = serve(t, b.config+eventsYAML, nil)
			day := map[string]any{"from": "2021-03-14T00:00:00-05:00", "to": "2021-03-15T00:00:00-04:00"}
			open := orPanic(connect(t, b.node.url, token(t, "ann", nil)).Query("between", day, client.QueryOptions{}))
			for i, at := range []string{"2021-03-14 04:59:59", "2021-03-14 05:00:00", "2021-03-15 03:59:59", "2021-03-15 04:00:00"} {
				b.sql(fmt.Sprintf("INSERT INTO events (id, created, day, note) VALUES (%d, %s, date('%s'), '%[3]s')", i+1, stored(at), at))
			}
			testenv.Eventually(t, "the open list has that day", func() bool {
				return idsIn(string(orPanic(json.Marshal(open.Result().Rows)))) == `"id":2 "id":3`
			})
			const second = `"2021-03-14T14:00:00.000+09:00"`
			for _, c := range []struct{ query, input, want string }{
				{"between", `{"from":"2021-03-14T05:00:00.001Z","to":"2021-03-15T04:00:00.001Z"}`, "3 4"},
				{"at", `{"at":` + second + `}`, "2"},
				{"other", `{"at":` + second + `}`, "1 3 4"},
				{"among", `{"all":[` + second + `,"2021-03-15T04:00:00Z"]}`, "2 4"},
				{"same", `{"at":` + second + `}`, "2"},
				{"day", `{"at":"2021-03-15T00:00:00.000Z"}`, "3 4"},
				{"between", `{"from":"2021-03-15","to":"2021-03-15T04:00"}`, "3"},
				{"between", `{"from":"2021-03-14 05:00:00","to":"2021-03-15 04:00:00"}`, "2 3"},
				{"literal", `{}`, "3"},
				{"noted", `{"from":` + second + `}`, "2 3 4"},
				{"converted", `{"from":` + second + `}`, "2 3 4"},
				{"past", `{}`, "1 2 3 4"},
			} {
				_, body := readQuery(t, b.node, c.query, c.input, `{}`)
				if got := strings.ReplaceAll(idsIn(body), `"id":`, ""); got != c.want {
					t.Errorf("%s of %s = %s, want %s", c.query, c.input, body, c.want)
				}
			}

			for _, write := range [][2]string{
				{"add", `{"id":5,"at":"2021-07-01T12:00:00+02:00"}`},
				{"stamp", `{"id":6}`},
				{"save", `{"at":` + second + `}`},
				{"purge", `{"at":` + second + `}`},
			} {
				wantInText(t, b.write(1, write[0], write[1]), "200 ")
			}
			wantInText(t, b.write(1, "add", `{"id":7,"at":"tomorrow"}`), "a time is expected")
			wantInText(t, b.write(1, "add", `{"id":8,"at":"2021-07-02"}`), "200 ")
			recent := fmt.Sprintf("BETWEEN %s AND %s", strings.Replace(stored("now"), "'now'", "'now', '-1 hour'", 1), strings.Replace(stored("now"), "'now'", "'now', '+1 hour'", 1))
			// The application's own comparisons find each written row. A failed check fails the
			// test.
			b.sql("CREATE TABLE proof (rows CHECK (rows = '2 3 4 5 6 8')); INSERT INTO proof SELECT group_concat(id, ' ') FROM (SELECT id FROM events WHERE " +
				"id = 2 AND day = '2000-01-01' OR id IN (1, 3, 4, 7) OR id = 5 AND created = " + stored("2021-07-01 10:00:00") +
				" OR id = 8 AND created = " + stored("2021-07-02") + " OR id = 6 AND (created IS NULL OR created " + recent + ") AND gone " + recent + " ORDER BY id)")
		})
	}
}

func TestSQLiteKeepsFractionsAndFollowsTheApplicationsFormat(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "sqlite", "CREATE TABLE events (id INTEGER PRIMARY KEY, created datetime(6) UNIQUE, gone DATETIME, day DATE, note TEXT)")
	b.node = serve(t, b.config+eventsYAML, nil)
	wantStored := func(id int, at, stored string) {
		t.Helper()
		wantInText(t, b.write(1, "add", fmt.Sprintf(`{"id":%d,"at":%q}`, id, at)), "200 ")
		b.sql(fmt.Sprintf("CREATE TABLE proof%d (v CHECK (v IS %s)); INSERT INTO proof%[1]d SELECT created FROM events WHERE id = %[1]d", id, stored))
	}
	wantStored(1, "2027-01-05T12:00:00.750Z", "'2027-01-05 12:00:00.750000'")
	wantStored(2, "2027-01-05T14:00:01.123456+02:00", "'2027-01-05 12:00:01.123456'")
	_, body := readQuery(t, b.node, "between", `{"from":"2027-01-05 12:00:01.123457","to":"2028-01-01"}`, `{}`)
	if idsIn(body) != "" {
		t.Errorf("a microsecond after the last row: %s", body)
	}
	wantStored(3, "2027-01-05T12:00:02Z", "'2027-01-05 12:00:02'")                     // as Rails and Django write it
	b.sql("INSERT INTO events (id, created) VALUES (4, '2027-01-05 12:00:03.000000')") // SQLAlchemy
	wantStored(5, "2027-01-05T12:00:04Z", "'2027-01-05 12:00:04.000000'")
	b.sql("INSERT INTO events (id, created) SELECT id + 5, 1799150400000 + id FROM events; INSERT INTO events (id, created) VALUES (11, 1799150405000)")
	wantStored(12, "2027-01-05T12:00:06.250Z", "1799150406250")
}
