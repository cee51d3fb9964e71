//go:build unix

package cli

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/doctor"
	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server/config"
)

// The manual teaches both queries. What they cost is for --verbose.
func TestRightSetupPassesTheStrictDoctor(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		path := writeConfig(t, newWriteBed(t, engine, "CREATE TABLE tasks (id integer PRIMARY KEY, owner text, title text, due timestamptz)").config+`
entities: [{name: task, from: tasks, visible: owner = $actor.id}]
queries:
  - {name: found, entity: task, where: "contains(title, $q)", guard: authenticated}
  - {name: overdue, entity: task, where: due < $now, every: 1m, guard: authenticated}`)
		wantNotInText(t, mustRun(t, "doctor", "--strict", "-c", path), "code:")
		wantInText(t, mustRun(t, "doctor", "--strict", "--verbose", "-c", path), "QUERY_REREAD")
	})
}

func TestOpenFilesAreLowOnlyForALimitThatIsSet(t *testing.T) {
	t.Parallel()
	for setting, low := range map[string]bool{
		"": false, "limits: {connections: 500}": false, "limits: {connections: 5000}": true,
		"http_connections: 100": false, "http_connections: 5000": true,
	} {
		source, unset := []byte(openYAML+"streams: {objects: memory}\n"+setting), func(string) string { return "" }
		var out buffer
		err := doctor.Run(t.Context(), doctor.Options{
			Config: orPanic(config.Decode(source, unset, nil)), Strict: true, Out: &out,
			Probing: checks.Probing{
				Given:          orPanic(config.GivenKeys(source, unset)),
				RaiseFileLimit: func(*slog.Logger, int) int { return 1000 },
			},
		})
		if (err != nil) != low || strings.Contains(out.String(), "OPEN_FILES_LOW") != low {
			t.Errorf("with %q: %v, want a warning: %t\n%s", setting, err, low, &out)
		}
	}
}

func TestReusableKeyGetsOneFinding(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		ddl := "CREATE TABLE pages (id integer PRIMARY KEY, owner text); CREATE TABLE edits (id serial PRIMARY KEY, " +
			"page_id integer NOT NULL REFERENCES pages ON DELETE CASCADE, data bytea NOT NULL); CREATE INDEX of_page ON edits (page_id, id)"
		if engine == "sqlite" {
			ddl = strings.NewReplacer("serial", "integer", "bytea", "blob").Replace(ddl)
		}
		out, _, _ := tw(t, nil, "doctor", "-c", writeConfig(t, newWriteBed(t, engine, ddl).config+`
entities: [{name: page, from: pages, visible: owner = $actor.id}]
documents: [{pattern: 'page.{id}', guard: authenticated, row: {entity: page}, updates: edits}]`))
		if n := strings.Count(out, "code: KEY_REUSED") + strings.Count(out, "code: ROW_WITHOUT_CREATION_TIME"); n != 1 {
			t.Errorf("%d findings about the key, want 1:\n%s", n, out)
		}
	})
}

// A page has few ancestors, although neither its parent nor their page is a whole primary key.
func TestTasksUnderNestedPagesDoNotGrowWithTheTenant(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		var ddl, yamls []string
		for _, e := range examples(t) {
			isNeeded := strings.Contains(e.text, "TABLE orgs") || strings.Contains(e.text, "TABLE ancestors") ||
				strings.Contains(e.text, "name: hasRole") || strings.Contains(e.text, "name: ancestry")
			if e.page == recipes && isNeeded && e.language == "sql" {
				ddl = append(ddl, e.text)
			} else if e.page == recipes && isNeeded {
				yamls = append(yamls, e.text)
			}
		}
		ddl = append(ddl, "CREATE TABLE tasks (id text PRIMARY KEY, org_id text, page text NOT NULL REFERENCES pages)")
		yamls = append(yamls, newWriteBed(t, engine, strings.Join(ddl, "\n")).config, `
entities:
  - {name: task, from: tasks, visible: page IN VISIBLE page}
  - name: wide
    from: tasks
    accept: SUBQUERY_UNFILTERED
    visible: id IN (SELECT t.id FROM tasks t JOIN members m ON m.org_id = t.org_id WHERE m.role = 'owner')
queries:
  - {name: newest, entity: task, where: org_id = $org, order: id, limit: 50, guard: authenticated}
  - {name: dashboard, entity: task, where: org_id = $org, values: {n: count(*)}, guard: authenticated}
  - {name: wide, entity: wide, order: id, limit: 50, guard: authenticated}`)
		out := mustRun(t, "doctor", "--verbose", "-c", writeConfig(t, joinBlocks(yamls)))
		wantNotInText(t, out, `the rule of "task" keeps`)
		wantInText(t, out, `the rule of "wide" keeps rows of members`)
	})
}
