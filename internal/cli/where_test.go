package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// notesWith returns the path of a configuration with one mutation.
func notesWith(t *testing.T, mutation string) string {
	path, _ := sqliteFile(t, `CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT, owner TEXT, token TEXT, n INTEGER, gone INTEGER);
		CREATE UNIQUE INDEX live ON notes (n) WHERE gone IS NULL; CREATE UNIQUE INDEX dead ON notes (n) WHERE gone = 1`)
	return writeConfig(t, openConfig+"database: sqlite:"+path+`
rules: [{name: knows, args: [guess], where: "EXISTS (SELECT 1 FROM VISIBLE note WHERE token = $guess)"}]
entities:
  - {name: note, from: notes, visible: owner = $actor.id AND gone IS NULL, write: n > 0, hide: [token], writable: [owner, n]}
  - {name: loose, from: notes}
  - {name: policed, from: notes, policy: row.n > 0, write: "TRUE"}
queries:
  - {name: notes, entity: note, guard: public}
  - {name: mine, entity: loose, where: owner = $actor.id, guard: public}
mutations: [{name: change, guard: public, `+mutation+`}]`)
}

func TestDoctorExplainsMistakesInWhereMayHideAndDecrement(t *testing.T) {
	t.Parallel()
	const remove = "entity: note, delete: true, "
	for _, c := range [][2]string{
		{remove + "where: token = $guess", `notes.token, which its count would reveal, since query "notes" lacks that column`},
		{remove + "where: lower(token) > $guess", "compares an input with notes.token"},
		{remove + "where: knows($guess)", "compares an input with notes.token"},
		{remove + "where: $guess IN (SELECT token FROM VISIBLE note)", "compares an input with notes.token"},
		{remove + "where: token IN (SELECT owner FROM VISIBLE note WHERE id = $id)", "compares an input with notes.token"},
		{remove + "where: (SELECT max(token) FROM VISIBLE note) > $guess", "compares an input with notes.token"},
		{remove + "where: id IN (SELECT n FROM notes)", "FROM VISIBLE"},
		{remove + "may_hide: [gone]", "only an update has may_hide"},
		{"entity: loose, delete: true, where: n = $n", "only queries restrict loose"},
		{"entity: policed, delete: true, where: n = $n", "the entity's policy hides"},
		{"entity: note, insert: {n: 1}, where: n = $n", "a delete has where"},
		{"entity: note, update: {n: 1}, where: n = $n, conflict: server-wins", "cannot have a conflict"},
		{"steps: [{" + remove + "where: n = $n, key: {id: 1}}]", "neither key nor each"},
		{"steps: [{" + remove + "key: {id: 1}, may_miss: true}]", "only a step with where"},
		{"steps: [{" + remove + "where: n = $n, name: a}, {" + remove + "key: {id: $step.a.id}}]", "any number of rows"},
		{"entity: note, update: {gone: $now.ms}", "add may_hide: [gone]"},
		{"entity: note, update: {n: 0}", "n fails the rule for its new row"},
		{"entity: note, update: {owner: $to}, may_hide: [owner]", "limit that column in the entity's update_check"},
		{"entity: note, update: {gone: 1}, may_hide: [id]", "id is the key"},
		{"entity: note, update: {gone: 1}, may_hide: [lost]", `no column "lost"`},
		{"entity: note, update: {gone: 1}, may_hide: true", "may_hide"},
		{"entity: note, upsert: {n: $n}, on: [n]", "on is ambiguous"},
		{"entity: note, upsert: {id: $id}, decrement: {n: 1}", "an upsert cannot have a decrement"},
		{"entity: note, increment: {n: 1}, decrement: {n: 1}", "also set or incremented"},
		{"entity: note, decrement: {n: -1}", "must be positive"},
	} {
		out, problems, err := tw(t, nil, "doctor", "-c", notesWith(t, c[0]))
		if text := strings.Join(strings.Fields(fmt.Sprint(out, problems, err)), " "); !strings.Contains(text, c[1]) {
			t.Errorf("%s: doctor says %s, want %q", c[0], text, c[1])
		}
	}
}

func TestTypesOfWhereAndDecrement(t *testing.T) {
	t.Parallel()
	out := mustRun(t, "types", "-c", notesWith(t, "entity: note, where: id IN $ids AND token IS NULL, decrement: {n: $by}, update: {gone: 1}, may_hide: [gone]"))
	for _, want := range []string{"by: number", "ids: ReadonlyArray<number>", "{ readonly count: number }", "decrement: { n: ", `"list":"ids"`} {
		wantInText(t, out, want)
	}
	out = mustRun(t, "types", "-c", notesWith(t, `steps: [{name: a, entity: note, insert: {n: 1}},
      {name: b, entity: loose, where: n = $step.a.id AND owner = $actor.id, delete: true}]`))
	wantInText(t, out, "readonly b: { readonly count: number }")
	wantInText(t, out, `"param":"step.a.id"`)
}

func TestCheckFailsForAForbiddenWrite(t *testing.T) {
	t.Parallel()
	_, _, err := tw(t, nil, "check", "-c", notesWith(t, "entity: note, update: {gone: $now}"))
	wantConfigError(t, err, "WRITE_ALWAYS_FORBIDDEN")
	mustRun(t, "check", "-c", notesWith(t, "entity: note, where: id <= $upTo, update: {gone: $now}, may_hide: [gone]"))
}

func TestCheckRefusesAnExpressionAsAValueUnlessItIsAccepted(t *testing.T) {
	t.Parallel()
	const stamp = "entity: note, update: {n: now()}"
	_, _, err := tw(t, nil, "check", "-c", notesWith(t, stamp))
	wantInText(t, sprint(err), "line ", "write $now", "accept: EXPRESSION_AS_TEXT")
	mustRun(t, "check", "-c", notesWith(t, stamp+", accept: EXPRESSION_AS_TEXT"))
}

func TestDoctorAdvisesMovingTheTrashOutOfAPolicy(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), `CREATE TABLE notes (id int PRIMARY KEY, owner text, gone timestamptz, state int);
		ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
		CREATE POLICY own ON notes USING (owner = current_setting('app.user_id') AND gone IS NULL AND state < 5) WITH CHECK (true)`)
	role := "client_of_" + db.role
	db.super("CREATE ROLE " + role + "; GRANT ALL ON notes TO " + role + "; GRANT " + role + " TO " + db.role)
	out, _, _ := tw(t, nil, "doctor", "-c", writeConfig(t, openConfig+"database: "+db.url+`
postgres: {row_security: {role: `+role+`, settings: {app.user_id: sub}}}
entities: [{name: note, from: notes, row_security: true}]
mutations:
  - {name: trash, entity: note, update: {gone: $now, state: 1}, may_hide: [gone], guard: public}
  - {name: close, entity: note, update: {state: 5}, guard: public}`))
	wantInText(t, out, "move the test of gone from the policy", "move the test of state from the policy")
}

// A total shows no rows, so it takes no column away from the other queries. It adds none either.
func TestTotalForbidsNoWhere(t *testing.T) {
	const ddl = `CREATE TABLE answer (id integer PRIMARY KEY, poll integer);
		CREATE TABLE vote (id text NOT NULL PRIMARY KEY, poll integer, answer_id integer REFERENCES answer, choice text, voter text)`
	const declarations = `
entities: [{name: answer, from: answer, visible: poll = $actor.poll}, {name: vote, from: vote, visible: poll = $actor.poll, write: "TRUE"}]
mutations: [{name: clear, entity: vote, where: answer_id = $id, delete: true, guard: authenticated}]
queries:
  - {name: results, entity: vote, where: poll = $poll, group: choice, values: {n: count(*)}, guard: authenticated}
`
	const answer = "  - {name: answer, entity: answer, where: id = $id, include: {votes: {many: vote, by: answer_id}}, guard: authenticated}\n"
	const choices = "  - {name: choices, entity: vote, where: poll = $poll, columns: [choice], guard: authenticated}\n"
	onEachEngine(t, func(t *testing.T, engine string) {
		base := newWriteBed(t, engine, ddl).config + declarations
		for queries, want := range map[string]string{
			answer:           "",
			"":               `query "results" lacks that column`,
			answer + choices: `query "choices" lacks that column`,
		} {
			out, _, err := tw(t, nil, "doctor", "--strict", "-c", writeConfig(t, base+queries))
			if (err == nil) != (want == "") || !strings.Contains(out, want) {
				t.Errorf("with %q: %v, want %q:\n%s", queries, err, want, out)
			}
		}
	})
}
