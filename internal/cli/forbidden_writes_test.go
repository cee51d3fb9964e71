package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// writeBed is a node over a database of either kind.
type writeBed struct {
	t        *testing.T
	postgres bool
	config   string
	sql      func(string)
	value    func(sql string) string // PostgreSQL only
	node     *running
	keys     int
}

func newWriteBed(t *testing.T, engine, ddl string) *writeBed {
	const limits = "limits: {frames_per_second: 100000}\n"
	if engine == "sqlite" {
		path, sql := sqliteFile(t, ddl)
		return &writeBed{t: t, sql: sql, config: openConfig + limits + "streams: {objects: memory}\ndatabase: sqlite:" + path + "\n"}
	}
	db := newAppDB(t, testenv.Postgres(t), ddl)
	return &writeBed{
		t: t, postgres: true, config: db.config(limits),
		sql: func(text string) { db.sql(text) }, value: func(text string) string { return db.sql(text) },
	}
}

func onEachEngine(t *testing.T, test func(t *testing.T, engine string)) {
	t.Parallel()
	app.OnKinds(t, func(t *testing.T, kind app.Kind) { test(t, string(kind)) })
}

// write runs a mutation as the only member of an organization, and returns the status and the body.
func (b *writeBed) write(org int, name, input string) string {
	b.keys++
	bearer := token(b.t, fmt.Sprint("user", org), map[string]any{"org": org})
	code, body := callAPI(b.t, "POST", b.node.url+"/v1/mutations/"+name, bearer, fmt.Sprint(b.keys), `{"input":`+input+`}`)
	return fmt.Sprint(code, " ", clockMembers.ReplaceAllString(body, ""))
}

// clockMembers matches the parts of a response that depend on the time or on chance.
var clockMembers = regexp.MustCompile(`,?"(now|retry\w*)":\d+`)

// ruleForms all say that a user may write the rows of their own organization.
var ruleForms = []struct{ name, yaml string }{
	{"plain", `visible: org = $actor.org, write: "TRUE"`},
	{"subquery", `visible: org IN (SELECT org FROM staff WHERE who = $actor.id), write: "TRUE"`},
	{"policy", `policy: row.org == actor.claims.org, write: "TRUE"`},
	{"write", "write: org = $actor.org"},
	{"operation", "insert: org = $actor.org, update: org = $actor.org, delete: org = $actor.org"},
	{"inherited", `visible: org IN VISIBLE org, write: "TRUE"`},
	{"named", `visible: works(org), write: "TRUE"`},
	{"set", `visible: org IN SET mine, write: "TRUE"`},
	{"strict", `visible: works(org), strict: true, write: "TRUE"`},
	{"counted", `visible: "(SELECT count(*) FROM staff s WHERE s.org = items.org AND who = $actor.id) > 0", strict: true, write: "TRUE"`},
}

// writeFaults are inputs for which the statement fails. Organization 1 has the code "taken".
var writeFaults = []struct{ name, input, want string }{
	{"unique", `"code":"taken"`, "UNIQUE"},
	{"foreign key", `"code":"a","ref":99`, "FOREIGN_KEY"},
	{"check", `"code":"a","qty":100`, "CHECK"},
	{"not null", `"code":null`, "NOT_NULL|INPUT_INVALID"},
	{"raising trigger", `"code":"a","qty":13`, "only 4321 left"},
	{"failing trigger", `"code":"a","qty":14`, "INTERNAL"},
	{"none", `"code":"a"`, `"records"`},
}

// itemsDDL declares a table whose column org is as given, and whose triggers raise, fail and, in
// PostgreSQL, advance a sequence.
func itemsDDL(engine, org, conflict string) string {
	ddl := `CREATE TABLE orgs (id integer PRIMARY KEY); INSERT INTO orgs VALUES (1), (2);
		CREATE TABLE staff (who text PRIMARY KEY, org integer); INSERT INTO staff VALUES ('user1', 1), ('user2', 2);
		CREATE TABLE items (id integer PRIMARY KEY, given integer, org integer ` + org + `, code text NOT NULL,
			ref integer REFERENCES orgs, qty integer CHECK (qty < 100), UNIQUE (org, code) ` + conflict + `);
		CREATE TABLE uses (id integer PRIMARY KEY, item integer REFERENCES items);`
	if engine == "postgres" {
		return ddl + `CREATE SEQUENCE effects; SELECT nextval('effects');
			CREATE FUNCTION react() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				PERFORM nextval('effects');
				IF NEW.qty = 13 THEN RAISE 'only % left', 4321; END IF;
				IF NEW.qty = 14 THEN PERFORM current_setting('no.such'); END IF;
				RETURN NULL;
			END $$;
			CREATE TRIGGER react AFTER INSERT OR UPDATE OR DELETE ON items FOR EACH ROW EXECUTE FUNCTION react();`
	}
	for _, event := range []string{"INSERT", "UPDATE"} {
		ddl += `CREATE TRIGGER react_` + event + ` AFTER ` + event + ` ON items BEGIN
			SELECT RAISE(ABORT, 'only 4321 left') WHERE NEW.qty = 13;
			SELECT ntile(14 - NEW.qty) OVER () WHERE NEW.qty = 14;
		END;`
	}
	return ddl
}

// itemsYAML has an entity and mutations for each form of rule, and "open" ones without a rule.
func itemsYAML(orgColumn string) string {
	entities := `rules: [{name: works, args: [o], where: $o IN (SELECT org FROM staff WHERE who = $actor.id)}]
sets: [{name: mine, sql: SELECT org FROM staff WHERE who = $actor.id}]
entities:
  - {name: org, from: orgs, visible: id = $actor.org}
`
	mutations := "mutations:\n"
	for _, form := range append(ruleForms, struct{ name, yaml string }{"open", "strict: false"}) {
		entities += fmt.Sprintf("  - {name: %s, from: items, writable: [%s, code, ref, qty], %s}\n", form.name, orgColumn, form.yaml)
		mutations += strings.NewReplacer("FORM", form.name, "COLUMNS", orgColumn+": $org, code: $code, ref: $ref, qty: $qty").Replace(`
  - {name: FORM.insert, entity: FORM, insert: {id: $id, COLUMNS}, guard: public, accept: REFERENCE_UNCHECKED}
  - {name: FORM.update, entity: FORM, update: {COLUMNS}, guard: public, accept: REFERENCE_UNCHECKED}
  - {name: FORM.delete, entity: FORM, delete: true, guard: public}
`)
	}
	return entities + mutations
}

// orgSource is a way in which a row of items gets its org.
type orgSource struct {
	name, engine string // an empty engine means both
	column       string // that clients set
	definition   string // of org
	conflict     string
	more         string // DDL
	late         bool   // the statement must run to learn the value
}

var orgSources = []orgSource{
	{name: "client", column: "org"},
	{name: "default", column: "org", definition: "DEFAULT 1"},
	{name: "generated", column: "given", definition: "GENERATED ALWAYS AS (given + 0) STORED"},
	{name: "ignore", engine: "sqlite", column: "org", conflict: "ON CONFLICT IGNORE"},
	{name: "replace", engine: "sqlite", column: "org", conflict: "ON CONFLICT REPLACE"},
	{name: "rollback", engine: "sqlite", column: "org", conflict: "ON CONFLICT ROLLBACK"},
	{name: "trigger", engine: "postgres", column: "given", late: true, more: `
		CREATE FUNCTION supply() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.org = NEW.given; RETURN NEW; END $$;
		CREATE TRIGGER supply BEFORE INSERT ON items FOR EACH ROW EXECUTE FUNCTION supply();`},
	{name: "stamped", engine: "postgres", column: "org", late: true, more: `
		CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.given = 7; RETURN NEW; END $$;
		CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON items FOR EACH ROW EXECUTE FUNCTION stamp();`},
}

// User 2 tries to write to organization 1, and must get one response whatever the statement would
// have met. User 1 makes the same writes, and must get the responses of an entity without rules.
func TestForbiddenWriteHasNoEffectAndRevealsNothing(t *testing.T) {
	testenv.Slow(t)
	onEachEngine(t, func(t *testing.T, engine string) {
		for _, source := range testenv.Size(orgSources[:2], orgSources) {
			if cmp.Or(source.engine, engine) == engine {
				t.Run(source.name, func(t *testing.T) { tryForbiddenWrites(t, engine, source) })
			}
		}
	})
}

func tryForbiddenWrites(t *testing.T, engine string, source orgSource) {
	b := newWriteBed(t, engine, itemsDDL(engine, source.definition, source.conflict)+source.more)
	b.sql("INSERT INTO items (id, " + source.column + ", code) VALUES (1, 1, 'taken'), (2, 2, 'mine'), (3, 1, 'ours'); INSERT INTO uses VALUES (1, 1)")
	b.node = serve(t, b.config+itemsYAML(source.column), nil)
	effects := func() string {
		if !b.postgres || source.late {
			return ""
		}
		return b.value("SELECT last_value FROM effects")
	}
	forms := ruleForms
	if source.name != "client" && !testenv.Long() {
		forms = forms[:3]
	}
	operations := []string{"insert", "update"}
	if source.name == "trigger" {
		operations = operations[:1]
	}
	input := func(operation string, own int, fault string) string {
		if operation == "update" {
			return fmt.Sprintf(`{"id":%d,"org":1,%s}`, own, fault)
		}
		if source.name == "default" {
			return `{"id":10,` + fault + "}"
		}
		return `{"id":10,"org":1,` + fault + "}"
	}
	allowed := func(form, operation, fault string) string {
		response := b.write(1, form+"."+operation, input(operation, 3, fault))
		if strings.HasPrefix(response, "200") {
			b.sql("DELETE FROM items WHERE id = 10; UPDATE items SET code = 'ours' WHERE id = 3")
		}
		return strings.NewReplacer(`"of":"`+form+`"`, "", form+"."+operation, "").Replace(response)
	}
	for _, operation := range operations {
		for _, fault := range writeFaults {
			want := allowed("open", operation, fault.input)
			if source.name != "ignore" && !containsAny(want, strings.Split(fault.want, "|")) {
				t.Fatalf("%s without rules, %s: %s, want %s", operation, fault.name, want, fault.want)
			}
			for _, form := range forms {
				got := allowed(form.name, operation, fault.input)
				concealed := source.name == "trigger" && fault.name != "none"
				if concealed && !strings.Contains(got, "WRITE_FORBIDDEN") || !concealed && got != want {
					t.Errorf("allowed %s.%s, %s: %s, want %s", form.name, operation, fault.name, got, want)
				}
			}
		}
	}
	before := effects()
	for _, form := range forms {
		for _, operation := range operations {
			name := form.name + "." + operation
			want := b.write(2, name, input(operation, 2, `"code":"free"`))
			for _, fault := range writeFaults {
				if got := b.write(2, name, input(operation, 2, fault.input)); got != want || !strings.Contains(got, "WRITE_FORBIDDEN") {
					t.Errorf("forbidden %s, %s: %s, want %s", name, fault.name, got, want)
				}
			}
		}
		// Only row 1 is referenced, and only its neighbour 3 can collide with it.
		for name, inputs := range map[string][2]string{
			form.name + ".delete": {`{"id":1}`, `{"id":3}`},
			form.name + ".update": {`{"id":3,"code":"taken"}`, `{"id":3,"qty":13}`},
		} {
			first, second := b.write(2, name, inputs[0]), b.write(2, name, inputs[1])
			if first != second || !containsAny(first, []string{"WRITE_FORBIDDEN", "RECORD_GONE"}) {
				t.Errorf("%s of another's rows: %s and %s", name, first, second)
			}
		}
	}
	if after := effects(); after != before {
		t.Errorf("forbidden writes fired triggers: the sequence went from %s to %s", before, after)
	}
}

func containsAny(text string, parts []string) bool {
	for _, part := range parts {
		if strings.Contains(text, part) {
			return true
		}
	}
	return false
}

// The proposed row must get the verdict of the stored one, however the database converts its
// values.
func TestAllowedWritesStayAllowed(t *testing.T) {
	const setOrg = `CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN %s; RETURN NEW; END $$;
		CREATE TRIGGER fill %s INSERT ON TABLE_NAME FOR EACH ROW EXECUTE FUNCTION f();`
	cases := []struct {
		engine, columns, more, rule, value string
		named                              string // what doctor says may supply a column
	}{
		{engine: "postgres", columns: "v numeric(4, 1)", rule: "v = 1.3", value: "1.26"},
		{engine: "postgres", columns: "v char(4)", rule: "v = 'a'", value: `"a "`},
		{engine: "postgres", columns: "v timestamptz(0)", rule: "v = '2026-01-01T00:00:01Z'", value: `"2026-01-01T00:00:00.7Z"`},
		{engine: "postgres", columns: "v text[]", rule: "'a' = ANY(v)", value: `["a"]`},
		{engine: "postgres", columns: "v jsonb", rule: "v->>'a' = 'b'", value: `{"a":"b"}`},
		{engine: "postgres", columns: "v int, w required", rule: "w = 5", value: "1"},
		{engine: "postgres", columns: "v int, w text DEFAULT current_user, at timestamptz DEFAULT now()", rule: "w <> '' AND at IS NOT NULL", value: "1"},
		{engine: "postgres", columns: "v int, w serial", rule: "w = 1", value: "1", named: "the generated value of w"},
		{engine: "postgres", columns: "v int, w int GENERATED ALWAYS AS IDENTITY", rule: "w = 1", value: "1", named: "the generated value of w"},
		{engine: "postgres", columns: "v int, w uuid DEFAULT gen_random_uuid()", rule: "w IS NOT NULL", value: "1", named: "the generated value of w"},
		{engine: "postgres", columns: "v jsonb", more: fmt.Sprintf(setOrg, `NEW.v = '{"n":1}'`, "BEFORE"), rule: "(v->>'n')::int = 1", value: `{"n":"x"}`, named: "trigger fill"},
		{engine: "postgres", columns: "v int", more: fmt.Sprintf(setOrg, "UPDATE TABLE_NAME SET v = 2", "AFTER"), rule: "v = 2", value: "1", named: "trigger fill"},
		{engine: "sqlite", columns: "v text COLLATE NOCASE", rule: "v = 'a'", value: `"A"`},
		{engine: "sqlite", columns: "v numeric", rule: "v = 5", value: `"5.0"`},
		{engine: "sqlite", columns: "v int, w text DEFAULT 7, x int DEFAULT '8', y DEFAULT word", rule: "w = '7' AND x = 8 AND y = 'word'", value: "1"},
		{engine: "sqlite", columns: "v int NOT NULL ON CONFLICT REPLACE DEFAULT 3", rule: "v = 3", value: "null"},
		{engine: "sqlite", columns: "v int, x AS (w + 1), w AS (v + 1)", rule: "x = 3", value: "1", named: "the generated value of x"},
		{engine: "sqlite", columns: "v int, w DEFAULT (random())", rule: "w IS NOT NULL", value: "1", named: "the generated value of w"},
		{engine: "sqlite", columns: "v int", more: "CREATE TRIGGER fill AFTER INSERT ON TABLE_NAME BEGIN UPDATE TABLE_NAME SET v = 2; END;", rule: "v = 2", value: "1", named: "trigger fill"},
	}
	onEachEngine(t, func(t *testing.T, engine string) {
		ddl, entities, mutations := "", "entities:\n", "mutations:\n"
		if engine == "postgres" {
			ddl = "CREATE DOMAIN required AS int NOT NULL DEFAULT 5;"
		}
		for i, c := range cases {
			if c.engine != engine {
				continue
			}
			name := fmt.Sprint("t", i)
			ddl += fmt.Sprintf("CREATE TABLE %s (id integer PRIMARY KEY, %s);", name, c.columns)
			ddl += strings.NewReplacer("TABLE_NAME", name, "f()", name+"_f()").Replace(c.more)
			entities += fmt.Sprintf("  - {name: %s, from: %[1]s, writable: [v], write: %q}\n", name, c.rule)
			mutations += fmt.Sprintf("  - {name: %s, entity: %[1]s, insert: {id: 1, v: $v}, guard: public}\n", name)
		}
		b := newWriteBed(t, engine, ddl)
		report, _, _ := tw(t, nil, "doctor", "-c", writeConfig(t, b.config+entities+mutations))
		b.node = serve(t, b.config+entities+mutations, nil)
		for i, c := range cases {
			if c.engine != engine {
				continue
			}
			if got := b.write(1, fmt.Sprint("t", i), `{"v":`+c.value+"}"); !strings.HasPrefix(got, "200") {
				t.Errorf("%s under %s: %s", c.columns, c.rule, got)
			}
			_, warning, _ := strings.Cut(report, fmt.Sprintf("in table t%d, ", i))
			warning, _, _ = strings.Cut(warning, "\n")
			if (warning == "") != (c.named == "") || !strings.Contains(warning, c.named) {
				t.Errorf("%s: doctor says %q, want %q", c.columns, warning, c.named)
			}
			harmless := strings.Contains(warning, "nothing needs doing")
			if harmless != strings.HasPrefix(c.named, "trigger") {
				t.Errorf("%s: only a trigger may be harmless, but doctor says %q", c.columns, warning)
			}
		}
	})
}

func TestTriggerAddedWhileServingSuppliesAColumn(t *testing.T) {
	t.Parallel()
	b := newWriteBed(t, "postgres", "CREATE TABLE notes (id integer PRIMARY KEY, org integer)")
	b.node = serve(t, b.config+`entities: [{name: note, from: notes, visible: org = $actor.org}]
mutations: [{name: add, entity: note, insert: {id: $id}, guard: public}]`, nil)
	if got := b.write(1, "add", `{"id":1}`); !strings.Contains(got, "WRITE_FORBIDDEN") {
		t.Errorf("without the trigger: %s", got)
	}
	b.sql(`CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.org = 1; RETURN NEW; END $$;
		CREATE TRIGGER f BEFORE INSERT ON notes FOR EACH ROW EXECUTE FUNCTION f()`)
	if got := b.write(1, "add", `{"id":1}`); !strings.HasPrefix(got, "200") {
		t.Errorf("with the trigger: %s", got)
	}
}

func TestStrictWritesNeverExceedWhatTheirRuleCounts(t *testing.T) {
	t.Parallel()
	rules := []struct{ name, rule, want string }{
		{"count", "(SELECT count(*) FROM seats s WHERE s.show = seats.show) < 3", "3"},
		{"notExists", "NOT EXISTS (SELECT 1 FROM seats s WHERE s.show = seats.show)", "1"},
		{"notIn", "show NOT IN (SELECT show FROM seats)", "1"},
		{"set", "show NOT IN SET full", "2"},
	}
	for _, isolation := range []string{"read committed", "repeatable read", "serializable"} {
		t.Run(isolation, func(t *testing.T) {
			b := newWriteBed(t, "postgres", "CREATE TABLE seats (id serial PRIMARY KEY, show integer NOT NULL)")
			b.sql("DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET default_transaction_isolation = %L', current_database(), '" + isolation + "'); END $$")
			config := b.config + "sets: [{name: full, unfiltered: true, sql: SELECT show FROM seats GROUP BY show HAVING count(*) > 1}]\nentities:\n"
			mutations := "mutations:\n"
			for _, r := range rules {
				config += fmt.Sprintf("  - {name: %s, from: seats, writable: [show], strict: true, insert: %q}\n", r.name, r.rule)
				mutations += fmt.Sprintf("  - {name: %s, entity: %[1]s, insert: {show: $show}, guard: public}\n", r.name)
			}
			s := serve(t, config+mutations, nil)
			for show := range testenv.Size(2, 8) {
				r := rules[show%len(rules)]
				var wg sync.WaitGroup
				for user := range 8 {
					bearer := token(t, fmt.Sprint("user", user), nil)
					wg.Go(func() {
						code, body := callAPI(t, "POST", s.url+"/v1/mutations/"+r.name, bearer, fmt.Sprint(show), fmt.Sprintf(`{"input":{"show":%d}}`, show))
						if code != 200 && !containsAny(body, []string{"WRITE_FORBIDDEN", "too many writes"}) {
							t.Errorf("%s: %d %s", r.name, code, body)
						}
					})
				}
				wg.Wait()
				if got := b.value(fmt.Sprint("SELECT count(*) FROM seats WHERE show = ", show)); got != r.want {
					t.Errorf("%s: %s seats were booked, want %s", r.name, got, r.want)
				}
			}
		})
	}
}

// The database may evaluate a rule's cast before the test that hides the row.
func TestHiddenValueDoesNotFailTheRuleOfAWrite(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		document, invalid := "JSON", "no JSON"
		if engine == "postgres" {
			document, invalid = "jsonb", `{"n":"text"}`
		}
		b := newWriteBed(t, engine, `CREATE TABLE staff (id integer PRIMARY KEY, who text, org integer);
			CREATE TABLE cards (id integer PRIMARY KEY, org integer, meta `+document+`);
			INSERT INTO staff VALUES (1, 'user1', 1); INSERT INTO cards VALUES (1, 1, '{"n":1}'), (2, 2, '`+invalid+`')`)
		b.node = serve(t, b.config+`entities:
  - {name: card, from: cards, visible: "(meta->>'n')::int > 0 AND org IN (SELECT org FROM staff WHERE who = $actor.id)", write: "TRUE"}
mutations: [{name: drop, entity: card, delete: true, guard: public}]`, nil)
		if hidden, missing := b.write(1, "drop", `{"id":2}`), b.write(1, "drop", `{"id":3}`); hidden != missing {
			t.Errorf("a hidden row gives %s, and a missing one %s", hidden, missing)
		}
		wantInText(t, b.write(1, "drop", `{"id":1}`), `"records"`)
	})
}
