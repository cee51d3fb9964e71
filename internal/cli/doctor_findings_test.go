package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func wantNotInText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("unexpected %q in:\n%s", part, text)
		}
	}
}

func TestRuleThatIgnoresTheActorGetsOnlyAHint(t *testing.T) {
	t.Parallel()
	yaml := newWriteBed(t, "sqlite", "CREATE TABLE cards (id integer PRIMARY KEY, gone integer)").config + `
entities: [{name: card, from: cards, visible: gone IS NULL}]
queries: [{name: q, guard: authenticated, entity: card}]`
	fewFiles := env{"TIDEWIRE_LIMITS_CONNECTIONS": "10", "TIDEWIRE_HTTP_CONNECTIONS": "10"}
	for _, command := range [][]string{{"check"}, {"doctor", "--strict"}} {
		out, _, err := tw(t, fewFiles, append(command, "-c", writeConfig(t, yaml))...)
		if err != nil || !strings.Contains(out, "RULE_IGNORES_ACTOR") {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
	serve(t, yaml, nil).logWith("RULE_IGNORES_ACTOR", 1)
}

func TestUniqueIndexBoundsARule(t *testing.T) {
	const ddl = `CREATE TABLE members (id integer PRIMARY KEY, org integer, who text, role integer);
		CREATE TABLE grants (id integer PRIMARY KEY, role integer, permission text); CREATE TABLE boards (id integer PRIMARY KEY, org integer);`
	const declarations = `entities:
  - name: board
    from: boards
    visible: org IN (SELECT m.org FROM members m JOIN grants g ON g.role = m.role WHERE m.who = $actor.id AND g.permission = 'view')
queries: [{name: boards, entity: board, guard: authenticated}]`
	onEachEngine(t, func(t *testing.T, engine string) {
		for index, grows := range map[string]bool{"(role, permission)": false, "(role, id)": true, "(role) WHERE id > 9": true} {
			config := writeConfig(t, newWriteBed(t, engine, ddl+"CREATE UNIQUE INDEX one ON grants "+index).config+declarations)
			if out := mustRun(t, "doctor", "--verbose", "-c", config); strings.Contains(out, "RULE_GROWS_WITH_TENANT") != grows {
				t.Errorf("%s: want growth: %t\n%s", index, grows, out)
			}
			wantNotInText(t, mustRun(t, "doctor", "-c", config), `query "boards"`)
		}
	})
}

// Of a search trigger, a serial key in a rule and a short column, only the last needs attention.
func TestDoctorNamesAUUIDThatDoesNotFit(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE pages (id serial PRIMARY KEY, short varchar(12), wide varchar(36), owner text, tsv tsvector);
		CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.tsv := to_tsvector(new.wide); RETURN new; END';
		CREATE TRIGGER own BEFORE INSERT ON pages FOR EACH ROW EXECUTE FUNCTION fill();
		CREATE TRIGGER builtin BEFORE INSERT ON pages FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(tsv, 'pg_catalog.english', wide)`)
	out := mustRun(t, "doctor", "-c", writeConfig(t, db.config(`entities: [{name: page, from: pages, visible: owner = $actor.id AND id > 0}]
mutations: [{name: add, entity: page, guard: authenticated, insert: {short: $new.uuid, wide: $new.uuid, owner: $actor.id}}]`)))
	wantInText(t, out, "$new.uuid has 36 characters and column short holds 12")
	wantNotInText(t, out, "column wide", "may supply")
}

func TestCheckExplainsWrongIncludes(t *testing.T) {
	t.Parallel()
	nested := func(levels int) string {
		return strings.Repeat("include: {a: {many: note, by: parent, ", levels) + strings.Repeat("}}", levels)
	}
	for keys, want := range map[string]string{
		nested(3):                "<nil>",
		nested(4):                "include a.a.a.a: a query has at most 32 includes, on 3 levels",
		"include: {lists: true}": "as in {many: comment, by: note_id}",
	} {
		_, _, err := tw(t, nil, "check", "-c", writeConfig(t, openConfig+`database: sqlite:app.db
entities: [{name: note, from: notes}]
queries: [{name: q, entity: note, guard: public, `+keys+"}]"))
		wantInText(t, fmt.Sprint(err), want)
	}
}
