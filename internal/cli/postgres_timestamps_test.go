//go:build unix

package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestTimestampsAsUTC(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE "Event" (id int PRIMARY KEY, "dueAt" timestamp(3), times timestamp[], made timestamp DEFAULT now(), seen timestamp);
		ALTER ROLE CURRENT_USER SET timezone = 'Asia/Tokyo'`)
	const yaml = `
entities: [{name: event, from: Event, columns: [dueAt, times], writable: [id, dueAt, times]}]
queries:
  - {name: all, entity: event, order: dueAt DESC, guard: public}
  - {name: at, entity: event, where: dueAt = $at, guard: public}
  - {name: due, entity: event, where: dueAt < $now, guard: public}
mutations:
  - {name: add, entity: event, insert: {id: $id, dueAt: $at, times: $times, seen: $now}, guard: public}
`
	wantConfigError(t, refusalOf(t, "serve", "-c", writeConfig(t, db.config(yaml))), "Asia/Tokyo", "postgres: {timestamps: utc}", "(line ")
	db.doctor(yaml, false, "postgres: {timestamps: local}")
	generated, _ := initProject(t, "--database", db.url)
	wantInText(t, fileText(generated), "timestamps: local")
	serveProject(t, generated)
	s := serve(t, db.config(yaml+"postgres: {timestamps: utc}"), nil)
	all := watch(t, s, "all", "ann", nil)
	applyMutation(t, s, "add", "1", `{"id":1,"at":"2026-07-01T02:00:00+02:00","times":["2026-07-01T02:00:00+02:00"]}`)
	const want = `{"dueAt":"2026-07-01T00:00:00Z","id":1,"times":["2026-07-01T00:00:00Z"]}`
	all.wants(want)
	db.want(`SELECT "dueAt" || ' ' || (greatest(made, seen) < now() AT TIME ZONE 'UTC' + '1 hour') FROM "Event"`, "2026-07-01 00:00:00 true")
	for _, at := range []string{"2026-07-01", "2026-07-01T00:00:00.000Z", "2026-06-30T20:00:00-04:00"} {
		if _, body := readQuery(t, s, "at", `{"at":"`+at+`"}`, `{}`); !strings.Contains(body, want) {
			t.Errorf("%s: %s", at, body)
		}
	}
}

// Summer time begins in Berlin at 01:00 UTC on 28 March 2021.
func TestTimestampIsAnInstantByDefaultInUTC(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE events (id int PRIMARY KEY, due timestamp);
		INSERT INTO events VALUES (1, '2021-03-27 23:30'); ALTER ROLE CURRENT_USER SET timezone = 'Etc/UTC'`)
	s := serve(t, db.config(`entities: [{name: event, from: events, writable: [due]}]
queries: [{name: all, entity: event, order: id, guard: public}]
mutations: [{name: add, entity: event, insert: {id: $id, due: $at}, guard: public}]`), nil)
	applyMutation(t, s, "add", "1", `{"id":2,"at":"2021-03-28T03:00:00+02:00"}`)
	applyMutation(t, s, "add", "2", `{"id":3,"at":"2021-03-28T12:00:00"}`) // An older page has queued it.
	db.want("SELECT string_agg(due::text, ', ' ORDER BY id) FROM events WHERE id > 1", "2021-03-28 01:00:00, 2021-03-28 12:00:00")
	watch(t, s, "all", "ann", nil).wants(
		`{"due":"2021-03-27T23:30:00Z","id":1}`, `{"due":"2021-03-28T01:00:00Z","id":2}`, `{"due":"2021-03-28T12:00:00Z","id":3}`)
}

func TestRejectedDateNamesTheSettingForTimestamps(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE events (id int PRIMARY KEY, due timestamp);
		CREATE TABLE slots (at timestamp PRIMARY KEY)`)
	const yaml = `
entities: [{name: event, from: events, writable: [id, due]}, {name: slot, from: slots}]
queries:
  - {name: after, entity: event, where: due > $at, guard: public}
  - {name: declared, entity: event, where: due > $at, input: [{name: at, type: timestamp}], guard: public}
  - {name: zoned, entity: event, where: due > $at, input: [{name: at, type: timestamptz}], guard: public}
  - {name: among, entity: event, where: due IN $at, guard: public}
  - {name: filtered, entity: event, filter: [due], guard: public}
mutations:
  - {name: add, entity: event, insert: {id: $id, due: $at}, guard: public}
  - {name: purge, entity: event, delete: true, where: due < $at, guard: public}
  - {name: free, entity: slot, delete: true, guard: public}
`
	const date, advice = `"2027-01-31T12:00:00.000Z"`, "set postgres.timestamps to utc"
	s := serve(t, db.config(yaml+"postgres: {timestamps: local}"), nil)
	for name, input := range map[string]string{
		"after":    `{"at":` + date + `}`,
		"zoned":    `{"at":` + date + `}`,
		"among":    `{"at":[` + date + `]}`,
		"filtered": `{"filter":{"due":{"gt":` + date + `}}}`,
	} {
		_, body := readQuery(t, s, name, input, `{}`)
		wantInText(t, body, advice)
	}
	_, body := readQuery(t, s, "declared", `{"at":`+date+`}`, `{}`)
	wantInText(t, body, "declare the input as timestamptz")
	for _, name := range []string{"purge", "free"} {
		_, body := tryMutation(t, s, name, "key-of-the-write-"+name, `{"at":`+date+`}`)
		wantInText(t, body, advice)
	}
	_, body = tryMutation(t, s, "add", "key-of-the-insert", `{"id":1,"at":`+date+`}`)
	wantInText(t, body, advice)
}
