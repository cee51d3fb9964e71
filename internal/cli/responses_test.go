package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestWritesThatAreWiderThanQueriesAreReportedAndTyped(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, "CREATE TABLE people (id INTEGER PRIMARY KEY, name TEXT NOT NULL, salary INTEGER, code TEXT UNIQUE)")
	yaml := openConfig + "database: sqlite:" + path + `
entities:
  - {name: person, from: people, writable: [name]}
  - {name: tally, from: people}
queries:
  - {name: mine, entity: person, visible: name = $actor.id, where: code = $code, guard: public}
mutations:
  - {name: hire, entity: person, insert: {name: $name}, guard: public}
  - {name: rename, entity: person, update: {name: $name}, guard: public}
  - {name: raise, entity: tally, increment: {salary: 1}, guard: public}
  - {name: yearly, sql: ["UPDATE people SET code = NULL RETURNING name, salary * 12"], guard: public}
  - {name: reset, sql: ["UPDATE people SET salary = 0 RETURNING salary"], guard: public}`
	out, _, _ := tw(t, nil, "doctor", "--verbose", "-c", writeConfig(t, yaml))
	for _, want := range []string{
		`entity "tally" has no queries`, "do not know a row's code",
	} {
		wantInText(t, out, want)
	}

	yaml = strings.NewReplacer("writable:", "write: name = $actor.id, writable:", "from: people}", "from: people, columns: [id]}").Replace(yaml)
	out, _, _ = tw(t, nil, "doctor", "--verbose", "-c", writeConfig(t, yaml))
	if strings.Contains(out, "only to some users") {
		t.Errorf("a warning after the fix:\n%s", out)
	}
	out, _, _ = tw(t, nil, "types", "-c", writeConfig(t, yaml))
	wantInText(t, out, "{ readonly id: number; readonly name: string; readonly salary?: number | null;")
	wantInText(t, out, "ReadonlyArray<{ readonly salary?: number | null }>")
}

func TestTheGuardOfAQueryGetsItsInputFromTheWrittenRow(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, "CREATE TABLE people (id INTEGER PRIMARY KEY, team INTEGER, salary INTEGER DEFAULT 7001)")
	s := serve(t, "auth: {anonymous: true}\ndatabase: sqlite:"+path+`
entities: [{name: person, from: people, visible: "TRUE", writable: [team]}]
queries:
  - {name: payroll, entity: person, where: team = $team AND salary > $least, guard: input.team == 1}
  - {name: audit, entity: person, where: $all OR team = 3, input: [{name: all, optional: true}], guard: "!has(input.all)"}
mutations: [{name: hire, entity: person, insert: {team: $team}, guard: public}]`, nil)
	for team, want := range map[string]bool{"1": true, "2": false, "3": true} {
		for range 2 { // The second answer is the stored one.
			request := httptest.NewRequest(http.MethodPost, s.url+"/v1/mutations/hire", strings.NewReader(`{"input":{"team":`+team+`}}`))
			request.RequestURI = ""
			request.Close = true
			request.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {"key-of-the-team-with-the-number-" + team}}
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			text, _ := io.ReadAll(response.Body) // A part of it fails the comparison.
			_ = response.Body.Close()
			body := string(text)
			if !strings.Contains(body, `"team":`+team) || strings.Contains(body, `"salary"`) != want {
				t.Errorf("team %s: %s, want the salary: %v", team, body, want)
			}
		}
	}
}

func TestDoctorNamesWhatResponsesNeed(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE docs (id INTEGER PRIMARY KEY, name TEXT);
		CREATE TABLE links (id INTEGER PRIMARY KEY, doc INTEGER, code TEXT UNIQUE);
		CREATE TABLE folders (id INTEGER PRIMARY KEY, cover INTEGER)`)
	yaml := openConfig + "database: sqlite:" + path + `
entities: [{name: doc, from: docs, writable: [name]}, {name: folder, from: folders, visible: id > 0}]
mutations: [{name: rename, entity: doc, update: {name: $name}, guard: public}]
queries:
  - {name: shared, entity: doc, where: id IN (SELECT doc FROM links WHERE code = $code), guard: public}
  - {name: folder, entity: folder, include: {same: {one: folder, by: {id: id}, include: {front: {one: doc, by: {id: cover}}}}}, guard: public}`
	out, _, _ := tw(t, nil, "doctor", "--verbose", "-c", writeConfig(t, yaml))
	for _, want := range []string{`links has no index on ("doc")`, `folders has no index on ("cover")`, "links.code counts as a secret"} {
		wantInText(t, out, want)
	}

	out, _, _ = tw(t, nil, "doctor", "--verbose", "-c", writeConfig(t, yaml+"\n  - {name: doc, entity: doc, where: id = $id, guard: public}"))
	if strings.Contains(out, "responses of mutations") {
		t.Errorf("advice although another query has all rows and columns:\n%s", out)
	}
}

func TestOnlyAnInputThatIsUniqueByItselfMayBeASecret(t *testing.T) {
	const ddl = `CREATE TABLE "People" (id int PRIMARY KEY, name text, code text UNIQUE, team text, salary int, UNIQUE (team, name));
		CREATE TABLE teams (team text PRIMARY KEY)`
	withEachDatabase(t, ddl, func(t *testing.T, url string, _ func(string)) {
		if !strings.Contains(url, "://") {
			url = "sqlite:" + url
		}
		config := file(t, "tidewire.yaml", "database: "+url+`
entities: [{name: person, from: People, writable: [name]}]
queries:
  - {name: invited, entity: person, where: code = $code AND team = $team, guard: public}
mutations:
  - {name: rename, entity: person, update: {name: $name}, guard: public}
`)
		out, _, _ := tw(t, nil, "doctor", "--verbose", "-c", config)
		wantInText(t, out, "do not know a row's code")
		if strings.Contains(out, "do not know a row's team") {
			t.Errorf("doctor takes team for unique:\n%s", out)
		}
	})
}
