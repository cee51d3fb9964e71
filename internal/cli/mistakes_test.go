package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// correctNotes is valid. Each mistake replaces one of its lines.
const correctNotes = `entities:
  - name: note
    from: notes
    visible: org = $actor.org
    writable: [title]
    write: "TRUE"
queries:
  - name: notes
    entity: note
    guard: authenticated
    order: id
  - {name: other, entity: note, guard: authenticated}
mutations:
  - name: edit
    entity: note
    guard: authenticated
    update: {title: $title}
`

const braces = "  - {name: other, entity: note, guard: authenticated, "

// ordinaryMistakes have the line, its text, and parts of the cause and the fix that doctor must
// print. An error must also name its line, and a warning its declaration.
var ordinaryMistakes = []struct {
	line             int
	text, cause, fix string
}{
	{2, "  - name:note", "not YAML", "a space after its colon"},
	{2, "    name: note", "want a list", "begin each item with a dash"},
	{3, "  from: notes", "not YAML", "check the indentation"},
	{3, "table: notes", "unknown key", "did you mean entities[0].from?"},
	{3, "from: note", "no such table", "its migration has run"},

	{4, "visible: org = $actor.claims.org", `"note": $actor.claims.NAME reads`, "write a claim as $actor.NAME"},
	{4, "visible: owner = '$actor.id'", `"note": '$actor.id' is text`, "remove the quotes"},
	{4, "visible: org = $actor.org AND title = NULL", `"note": a comparison with NULL`, "IS NULL"},
	{4, "visible: owner = $actor.id || done", `"note": in SQL,`, "AND and OR"},
	{4, "visible: owner = $user", "cannot read the input $user", "use $actor.id"},
	{4, "visible: owner == $actor.id", "takes SQL", "a single ="},
	{4, "visible: owner = actor.id", `no table or alias "actor"`, "as $actor.id"},
	{4, "visible: owner = current_user", "no column", "as $actor.id"},
	{4, "visible: owner = auth.uid()", "not supported", "use $actor"},
	{4, "visible: owner = ${actor.id}", "a parameter is", "as $actor.id"},
	{4, "visible: owner = :user", `not ":"`, "as $actor.id"},
	{4, "visible: row.owner = $actor.id", `no table or alias "row"`, "by its name alone"},
	{4, "visible: WHERE org = $actor.org", `not "WHERE"`, "without the word WHERE"},
	{4, "visible: org = $actor.org;", `not ";"`, "remove the semicolon"},
	{4, `visible: title = "draft"`, `no column "draft"`, "single quotes"},
	{4, "visible: org IN ['a']", `not "["`, "('a', 'b')"},
	{4, "visible: (done OR org = $actor.org", "expected )", "close the parenthesis"},
	{4, "visible: ownr = $actor.id", `no column "ownr"`, "check its spelling"},

	{9, "entity: notes", `no entity "notes"`, "declared under entities"},
	{10, "guard: org = $actor.org", "CEL, not SQL", "belongs in visible"},
	{10, "guard: actor.id != '' AND true", "CEL, not SQL", "join with &&"},
	{10, "guard: actor.id === 'a'", "Syntax error", "compares with =="},
	{10, "guard: actor.role == 'admin'", "undefined field", "actor.claims.NAME"},
	{10, "guard: actor.claims.role == admin", "undeclared reference", "text needs quotes"},
	{10, "guard: actor.claims.roles.includes('a')", "undeclared reference", "test a list with in"},
	{10, "guard: row.owner == actor.id", "sees no rows", "into visible"},
	{10, "guard: user.id != ''", "undeclared reference", "the user is actor"},
	{10, "guard: private", "undeclared reference", "public, authenticated, app"},

	{11, "order_by: id", "unknown key", "did you mean queries[0].order?"},
	{11, "order: ORDER BY id", `not "BY"`, "without ORDER BY"},
	{11, "order: [title, id]", "is a list", "created_at DESC, id"},
	{11, "limit: $n", "not a whole number", "declare page"},
	{11, "page: 20", "want a mapping", "as in {size: 20}"},
	{11, "columns: id, title", "no column", "in brackets"},
	{11, "group: date_trunc('month', title)", "no column", "use sql"},
	{11, "group: [date_trunc('month', title)]", "no column", "use sql"},
	{11, "where: team.url = $url", `no table or alias "team"`, "a subquery"},
	{11, "where: {done: true}", "is a mapping", "a SQL condition"},
	{11, "where: title LIKE %$q%", `not "%"`, "contains(title, $q)"},
	{11, "where: title LIKE '%$q%'", `query "notes": '%$q%' is text`, "contains(title, $q)"},
	{11, "where: title = 'a: b'", "not YAML", "in quotes"},
	{11, "include: [comments]", "is a list", "name each include"},
	{11, "policy: owner = $actor.id", "CEL, not SQL", "belongs in visible"},
	{12, braces + "order: title DESC, id}", "ends a value at a comma", "in double quotes"},
	{12, braces + "where: title IN ('x', 'y')}", "ends a value at a comma", "in double quotes"},

	{17, "update: {title: lower($title)}", `mutation "edit": column title gets the literal text`, "use sql"},
	{17, "update: {title: Copy of $title}", `mutation "edit": column title gets the literal text`, "as an input"},
	{17, `update: {title: "'done'"}`, `mutation "edit": column title gets the literal text`, "remove them"},
	{17, "update: {title: now()}", "gets the text", "write $now"},
	{17, "update: {title: coalesce($a, $b)}", "ended a value at its comma", "use sql"},
	{17, "update: [title]", "is a list", "{title: $title}"},
	{17, "set: {title: $title}", "unknown key", "did you mean mutations[0].update?"},
}

func TestEachMistakeNamesItsPlaceCauseAndFix(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, "CREATE TABLE notes (id INTEGER PRIMARY KEY, org TEXT, owner TEXT, title TEXT, done BOOLEAN)")
	for _, m := range ordinaryMistakes {
		lines := strings.Split(correctNotes, "\n")
		lines[m.line-1] = m.text
		if m.text[0] != ' ' {
			lines[m.line-1] = "    " + m.text
		}
		out, problems, err := tw(t, nil, "doctor", "-c", writeConfig(t, strings.Join(lines, "\n")+openConfig+"database: sqlite:"+path))
		said := out + problems + sprint(err)
		isWarning := strings.HasPrefix(m.cause, `query "`) || strings.HasPrefix(m.cause, `mutation "`)
		if isWarning != (err == nil) {
			t.Errorf("%s: the outcome is %v:\n%s", m.text, err, said)
		}
		if !isWarning && !strings.Contains(said, "line ") || !strings.Contains(said, m.cause) || !strings.Contains(said, m.fix) {
			t.Errorf("%s: want its place, %q and %q in:\n%s", m.text, m.cause, m.fix, said)
		}
	}
}

func TestRejectedWritesNameTheirCause(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "CREATE TABLE notes (id serial PRIMARY KEY, a varchar(3), b varchar(3), at double precision, words tsvector)")
	s := serve(t, db.config(`entities: [{name: note, from: notes, writable: [a, b]}]
mutations:
  - {name: add, entity: note, guard: public, insert: {a: $a, b: $b, at: $now.ms}}
  - {name: remove, entity: note, guard: "false", delete: true}`), nil)
	applyMutation(t, s, "add", "key-of-the-first-write", `{"a":"äöü","b":"x"}`)
	db.want("SELECT (at > 1e12)::int FROM notes", "1")
	_, body := tryMutation(t, s, "add", "key-of-the-second-write", `{"a":"äöü","b":"long"}`)
	wantInText(t, body, `"columns":["b"]`)
	_, body = tryMutation(t, s, "remove", "key-of-the-third-write", `{"id":1}`)
	wantInText(t, body, "the guard of this mutation")

	config, _ := initProject(t, "--database", db.url)
	if text := string(orPanic(os.ReadFile(config))); strings.Contains(text, "$words") || !strings.Contains(text, "$b") {
		t.Errorf("init should let clients write b, and not the tsvector:\n%s", text)
	}
}
