package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestTimesThatAnyAccessRuleComparesWronglyAreReported(t *testing.T) {
	t.Parallel()
	// Each column is named for the place that compares it.
	reported := []string{"in_visible", "in_subquery", "in_rule", "in_argument", "in_delete", "in_query", "in_totals", "in_guard", "in_require", "in_where"}
	script := "CREATE TABLE tickets (id TEXT NOT NULL PRIMARY KEY); CREATE TABLE links (id TEXT NOT NULL PRIMARY KEY);"
	for _, column := range reported {
		script += "ALTER TABLE links ADD " + column + " INTEGER DEFAULT 1803902400;"
	}
	path, _ := sqliteFile(t, script+"INSERT INTO links (id) VALUES ('a')")
	yaml := openConfig + "streams: {objects: memory}\ndatabase: sqlite:" + path + `
rules:
  - {name: shared, args: [ticket], where: $ticket IN (SELECT id FROM links WHERE in_rule > $now)}
  - {name: pending, args: [at], where: $at > $now}
entities:
  - {name: link, from: links, visible: in_visible > $now AND pending(in_argument), delete: in_delete < $now}
  - name: ticket
    from: tickets
    visible: id IN VISIBLE link OR shared(id) OR id IN (SELECT id FROM links WHERE in_subquery > $now)
queries:
  - {name: links, entity: link, visible: in_query > $now, where: in_where > $now, every: 1m, guard: public}
  - {name: totals, entity: link, visible: in_totals > $now, values: {n: count(*)}, guard: public}
durable_streams:
  - {pattern: 'link.{id}', guard: public, row: {entity: link, write: in_guard > $now}}
mutations:
  - {name: drop, entity: link, delete: true, require: $id IN (SELECT id FROM links WHERE in_require > $now), guard: public, accept: ACCESS_ESCALATION}`
	doctor := func(yaml string) string {
		out, _, err := tw(t, nil, "doctor", "-c", writeConfig(t, yaml))
		if err != nil {
			t.Fatalf("doctor: %v\n%s", err, out)
		}
		return out
	}

	named := strings.ReplaceAll(yaml, "$now", "$now.ms")
	for _, out := range []string{doctor(named), serve(t, named, nil).logWith("RULE_TIME_FORMAT", len(reported))} {
		for _, column := range reported {
			wantInText(t, out, "links."+column+" holds Unix seconds")
		}
		wantInText(t, out, "write $now.s in the rule")
		if n := strings.Count(out, " holds Unix seconds"); n != len(reported) {
			t.Errorf("%d warnings, want %d:\n%s", n, len(reported), out)
		}
	}
	if out := doctor(yaml); strings.Contains(out, "an access rule compares") {
		t.Errorf("a warning after the fix:\n%s", out)
	}
}

func TestTheZoneOfATimestampInARuleIsAskedFor(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	db.Exec("CREATE TABLE links (id int PRIMARY KEY, ends timestamp, starts text); INSERT INTO links VALUES (1, NULL, 'soon')")
	db.Exec(`ALTER DATABASE "` + db.Column("SELECT current_database()")[0] + `" SET timezone = 'America/New_York'`)
	yaml := openConfig + "database: " + db.Source + "\nentities: [{name: link, from: links, visible: ends > $now AND starts < $now}]\n"
	out, _, _ := tw(t, nil, "doctor", "-c", writeConfig(t, yaml))
	wantInText(t, out, "FAIL", "links.ends is a timestamp without a time zone")
	wantInText(t, mustRun(t, "doctor", "-c", writeConfig(t, yaml+"postgres: {timestamps: local}")), "links.starts holds values that are no times")
}
