package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/testenv"
)

const mistakenSchema = `CREATE TABLE members (id text NOT NULL PRIMARY KEY, team_id integer, user_id text);
	CREATE TABLE staff (id text NOT NULL PRIMARY KEY, team_id integer, salary integer, note text, ends bigint);
	CREATE TABLE pages (id integer PRIMARY KEY);
	CREATE TABLE edits (id %s PRIMARY KEY, page_id integer NOT NULL REFERENCES pages, data %s NOT NULL);
	INSERT INTO staff VALUES ('a', 1, 1, '', 1803902400)`

const mistakenDeclarations = `entities:
  - name: person
    from: staff
    hide: [salary]
    visible: ends > $now.ms AND team_id IN (SELECT team_id FROM members WHERE user_id = $actor.id)
    write: "TRUE"
  - {name: page, from: pages, visible: "TRUE"}
queries:
  - {name: paid, entity: person, where: salary = $amount, guard: public}
documents:
  - {pattern: 'page.{id}', guard: public, row: {entity: page, write: "TRUE"}, updates: edits}
mutations:
  - {name: stamp, entity: person, update: {note: Copy of $note, ends: $now}, guard: public}
`

// mistake is one of those in mistakenDeclarations.
type mistake struct {
	code, subject string
	inFile        bool   // It shows without a database.
	only          string // the one engine on which it is a mistake
}

var mistakes = []mistake{
	{code: "HIDDEN_DATA_PROBE", subject: "paid", inFile: true},
	{code: "DOCUMENT_WITHOUT_INDEX", subject: "page.{id}"},
	{code: "MUTATION_RISK", subject: "stamp"},
	{code: "KEY_REUSED", subject: "page.{id}", only: "sqlite"},
	{code: "RULE_TIME_FORMAT", subject: "staff.ends", only: "sqlite"},
}

// soundConfig returns a configuration without declarations, over a new database.
func soundConfig(t *testing.T, engine string) string {
	var database string
	if engine == "sqlite" {
		path, _ := sqliteFile(t, fmt.Sprintf(mistakenSchema, "integer", "blob"))
		database = "sqlite:" + path
	} else {
		database = newAppDB(t, testenv.Postgres(t), fmt.Sprintf(mistakenSchema, "serial", "bytea")).url
	}
	return strings.Replace(reloadYAML, "PORT", "0", 1) + "log: {format: json}\nstreams: {objects: memory}\ndatabase: " + database + "\n"
}

// loggedFindings returns the findings in a server's log.
func loggedFindings(s *running) (found []finding.Finding) {
	for line := range strings.Lines(s.stderr.String()) {
		var entry struct{ Code, Subject, Reason, Fix string }
		if json.Unmarshal([]byte(line), &entry) == nil {
			found = append(found, finding.Warn(entry.Code, entry.Subject, entry.Reason, entry.Fix))
		}
	}
	return found
}

func wantInConsole(t *testing.T, url, key string, want finding.Finding) {
	t.Helper()
	_, body := callAPI(t, "GET", url+"/v1/findings", key, "", "")
	var list struct{ Items []finding.Finding }
	orPanic(0, json.Unmarshal([]byte(body), &list))
	matches := func(f finding.Finding) bool {
		hasMessage := strings.Contains(f.Message, want.Message) // It may be joined with others.
		f.Message = want.Message
		return hasMessage && f == want
	}
	if !slices.ContainsFunc(list.Items, matches) {
		t.Errorf("the console lacks %+v:\n%s", want, body)
	}
}

// wantMistakesEverywhere takes each finding from the log, and expects it in the other outputs.
func wantMistakesEverywhere(t *testing.T, engine string, s reloadable, d *devServer) {
	t.Helper()
	check := mustRun(t, "check", "-c", s.path)
	doctor := mustRun(t, "doctor", "-c", s.path)
	for _, m := range mistakes {
		if m.only != "" && m.only != engine {
			continue
		}
		is := func(f finding.Finding) bool { return f.Code == m.code && f.Subject == m.subject }
		testenv.Eventually(t, m.code+" in the log", func() bool { return slices.ContainsFunc(loggedFindings(s.running), is) })
		logged := loggedFindings(s.running)
		f := logged[slices.IndexFunc(logged, is)]
		if f.Message == "" || f.Fix == "" {
			t.Errorf("%+v lacks a message or a fix", f)
		}
		if got := strings.Contains(check, f.Text()); got != m.inFile {
			t.Errorf("check prints %s: %t, want %t:\n%s", m.code, got, m.inFile, check)
		}
		wantInText(t, doctor, slices.Collect(strings.Lines(f.Text()))...) // Findings may share their fix.
		testenv.Eventually(t, m.code+" from dev", func() bool { return strings.Contains(d.stdout.String(), f.Text()) })
		wantInConsole(t, s.url, viewKey, f)
		wantInConsole(t, d.url, d.Key, f)
	}
	s.want(viewKey, "GET /readyz", http.StatusOK)
}

func TestEveryOutputShowsTheSameFindings(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		t.Run("start", func(t *testing.T) {
			s := serveYAML(t, soundConfig(t, engine)+mistakenDeclarations)
			d := startDev(t, soundConfig(t, engine)+mistakenDeclarations)
			wantMistakesEverywhere(t, engine, s, d)

			s.edit(mistakenDeclarations, "typo: true")
			callAPI(t, "POST", s.url+"/v1/config/reload", reloadKey, "", "")
			s.want(viewKey, "GET /v1/findings", http.StatusOK, "CONFIG_REJECTED", "HIDDEN_DATA_PROBE", "DOCUMENT_WITHOUT_INDEX")
			s.edit(mistakenDeclarations, "")
			s.want(reloadKey, "POST /v1/config/reload", http.StatusOK)
			s.awaitResponse("/v1/findings", `"items":[]`)
		})
		t.Run("reload", func(t *testing.T) {
			s := serveYAML(t, soundConfig(t, engine)+"# more")
			s.edit("# more", mistakenDeclarations)
			s.want(reloadKey, "POST /v1/config/reload", http.StatusOK)
			sound := soundConfig(t, engine)
			d := startDev(t, sound)
			d.write(t, sound+mistakenDeclarations)
			wantMistakesEverywhere(t, engine, s, d)
		})
	})
}

// logWith returns the log once it has a text a number of times. The checks of the database run
// after the server has begun to listen.
func (r *running) logWith(text string, count int) string {
	r.t.Helper()
	testenv.Eventually(r.t, text+" in the log", func() bool { return strings.Count(r.stderr.String(), text) >= count })
	return r.stderr.String()
}
