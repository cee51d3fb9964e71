package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

// notesTable is the table of [noteSetup] unless that has another. Its titles are unique.
const notesTable = `CREATE TABLE notes (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, project int DEFAULT 1, owner text,
	title varchar(8) UNIQUE CHECK (title <> 'bad'), hits int DEFAULT 0, doubled int GENERATED ALWAYS AS (project * 2) STORED);`

// notesRows are a note of ann in her project, and a hidden one of bob in his.
const notesRows = "INSERT INTO notes (project, owner, title) VALUES (1, 'ann', 'mine'), (2, 'bob', 'hidden');"

var (
	noteValues = map[string]any{"project": "$project", "owner": "$actor.id", "title": "$title"}
	insertNote = write.Definition{Entity: "note", Insert: noteValues}
	upsertNote = write.Definition{Entity: "note", Upsert: noteValues, On: []string{"title"}, Increment: map[string]any{"hits": 1}}
	// countNote is an upsert whose update sets no column of a rule, and so is conditional too.
	countNote = write.Definition{
		Entity: "note", Upsert: noteValues, On: upsertNote.On, Increment: upsertNote.Increment, InsertOnly: []string{"project", "owner"},
	}
	noteWrites = map[string]write.Definition{"insert": insertNote, "upsert": upsertNote, "count": countNote}
)

// noteSetup is a table with its rules.
type noteSetup struct {
	table           string // empty means notesTable
	more            string // runs after the table has its rows
	visible, insert string
	pooled          bool
}

// noteTrigger returns a trigger on inserts that counts its calls, and then runs some PL/pgSQL.
func noteTrigger(when, each, body string) string {
	return `CREATE FUNCTION on_note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('calls'); ` + body + ` RETURN NEW; END $$;
		CREATE TRIGGER on_note ` + when + ` INSERT ON notes FOR EACH ` + each + ` EXECUTE FUNCTION on_note();`
}

// notes has a declared write of notes, beside the tables of [cards].
type notes struct{ *cards }

// newNotes returns after the writes that compile the plan and prepare the connection.
func newNotes(t *testing.T, s noteSetup, def write.Definition) notes {
	server := testenv.Postgres(t)
	url := server
	if s.pooled {
		url = testenv.PgBouncer(t, server, "transaction")
	}
	n := notes{newCards(t, url, server, ownerRule, cmp.Or(s.table, notesTable)+notesRows+s.more)}
	entity := live.Entity{Name: "note", From: "notes", Visible: s.visible, Insert: s.insert, Writable: []string{"project", "title"}}
	w, err := write.New("add", def, entity, n.store.d)
	if err != nil {
		t.Fatal(err)
	}
	// Without a cache of the schema, each full minute would compile the plan again.
	var catalog secure.Catalog
	catalog.SchemaCache = &dbschema.Cache{}
	w.UseCatalog(func(context.Context) secure.Catalog { return catalog })
	n.mutation = mutation.Mutation{Store: n.store.Batched(), Run: w.Run, Prepare: w.Prepare}
	titles := []string{"warm", "warmer"}
	if def.Upsert != nil { // Its update has a plan of its own.
		titles = append(titles, "warm")
	}
	for i, title := range titles {
		if _, err := n.add(fmt.Sprint("warm", i), `{"project":1,"title":"`+title+`"}`); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

// add is a write of ann.
func (n notes) add(key, input string) (mutation.Answer, error) {
	call := &mutation.Call{Name: "add", Key: key, Actor: mutation.Actor{ID: "ann"}, Input: []byte(input)}
	return n.mutation.Do(n.t.Context(), call, time.Hour)
}

// outcome writes with a new key, and returns what the client learns and what the table has.
func (n notes) outcome(key, input string) string {
	answer, err := n.add(key, input)
	var told any = answer
	if refusal, ok := errors.AsType[*mutation.Refusal](err); ok {
		told = []any{refusal.Code, refusal.Reason, refusal.Message, fmt.Sprint(refusal.Err)}
	} else if err != nil {
		told = err.Error()
	}
	text, err := json.Marshal(told)
	if err != nil {
		n.t.Fatal(err)
	}
	return string(text) + " " + n.sql("SELECT string_agg(notes::text, ' ' ORDER BY notes::text) FROM notes")
}

// sequenceKey is a default that a test can set back, as it does an identity.
const sequenceKey = "CREATE SEQUENCE notes_id_seq;"

// noteSetups say whether an insert that succeeds is conditional.
var noteSetups = map[string]struct {
	noteSetup
	conditional bool
}{
	"no rule":            {noteSetup{}, true},
	"owner":              {noteSetup{visible: ownerRule + " AND project = 1"}, true},
	"membership":         {noteSetup{visible: membershipRule}, true},
	"pooler":             {noteSetup{visible: membershipRule, pooled: true}, true},
	"generated column":   {noteSetup{visible: "doubled = 2"}, true},
	"invisible new rows": {noteSetup{visible: membershipRule, insert: "project < 3"}, true},
	"own table":          {noteSetup{visible: "project IN (SELECT n.project FROM notes n WHERE n.owner = $actor.id)"}, true},
	"row that shows itself": {
		noteSetup{visible: "project IN (SELECT n.project FROM notes n WHERE n.owner = $actor.id)", insert: "project < 3"}, true,
	},
	"key of several types": {noteSetup{visible: membershipRule, table: sequenceKey + `CREATE DOMAIN serial_number AS int NOT NULL;
		CREATE TABLE notes (id serial_number DEFAULT nextval('notes_id_seq'), at timestamptz DEFAULT '2030-01-02 03:04:05.678901+02',
			code char(4) DEFAULT 'a''', project int DEFAULT 1, owner text, title varchar(8) UNIQUE, hits int, PRIMARY KEY (at, id, code));`}, true},
	"trigger that revokes": {noteSetup{visible: membershipRule, more: noteTrigger("AFTER", "ROW",
		"IF NEW.title = 'special' THEN DELETE FROM members; END IF;")}, true},
	"trigger that moves": {noteSetup{visible: membershipRule, more: noteTrigger("AFTER", "ROW",
		"IF NEW.title = 'special' THEN UPDATE notes SET project = 2 WHERE id = NEW.id; END IF;")}, true},
	"trigger that deletes": {noteSetup{visible: membershipRule, more: noteTrigger("AFTER", "ROW",
		"IF NEW.title = 'special' THEN DELETE FROM notes WHERE id = NEW.id; END IF;")}, true},
	"trigger that raises": {noteSetup{visible: membershipRule, more: noteTrigger("AFTER", "ROW",
		"IF NEW.title = 'special' THEN RAISE 'no'; END IF;")}, true},

	"trigger that repairs":   {noteSetup{visible: membershipRule, more: noteTrigger("BEFORE", "ROW", "NEW.project = 1;")}, false},
	"trigger for statements": {noteSetup{visible: membershipRule, more: noteTrigger("AFTER", "STATEMENT", "")}, false},
	"rule on an identity":    {noteSetup{visible: "id > 0 AND project = 1"}, false},
	"rule that counts":       {noteSetup{insert: "(SELECT count(*) FROM notes n WHERE n.project = notes.project) < 6"}, false},
	"partitions": {noteSetup{visible: membershipRule, table: sequenceKey + `
		CREATE TABLE notes (id int DEFAULT nextval('notes_id_seq'), project int DEFAULT 1, owner text, title varchar(8) PRIMARY KEY, hits int)
			PARTITION BY LIST (title);
		CREATE TABLE other_notes PARTITION OF notes DEFAULT;`}, false},
}

func TestInsertsAndUpsertsTakeTwoRoundTripsAndEqualStepwiseOnes(t *testing.T) {
	t.Parallel()
	inputs := []string{
		`{"title":"default"}`, `{"project":2,"title":"other"}`, `{"project":3,"title":"none"}`, `{"project":null,"title":"null"}`,
		`{"project":1,"title":"mine"}`, `{"project":1,"title":"hidden"}`, `{"project":2,"title":"hidden"}`, `{"project":3,"title":"hidden"}`,
		`{"project":1,"title":"bad"}`, `{"project":3,"title":"bad"}`, `{"project":1,"title":"far too long"}`,
		`{"project":3,"title":"far too long"}`, `{}`, `{"project":1,"title":"special"}`, `{"project":1,"title":"last"}`,
	}
	for name, test := range noteSetups {
		for kind, def := range noteWrites {
			t.Run(name+"/"+kind, func(t *testing.T) {
				// CI tries each kind of write with one setup, and each setup with an upsert.
				if kind != "upsert" && name != "membership" {
					testenv.Rare(t)
				}
				t.Parallel()
				batched, stepwise := newNotes(t, test.noteSetup, def), newNotes(t, test.noteSetup, def)
				stepwise.mutation.Store = stepwise.store
				const first = `{"project":1,"title":"first"}`
				trips, _, messages := batched.traffic(func() { batched.wantCode("first", first, "") })
				if (trips == 2) != test.conditional {
					t.Errorf("%d round trips, and conditional is %v:\n%s", trips, test.conditional, messages)
				}
				stepwise.wantCode("first", first, "")
				for i, input := range inputs {
					// An insert that is repeated stepwise uses up a further number.
					restart := fmt.Sprintf("SELECT setval('notes_id_seq', %d)", 100*(i+1))
					batched.sql(restart)
					stepwise.sql(restart)
					key := fmt.Sprint("key", i)
					if got, want := batched.outcome(key, input), stepwise.outcome(key, input); got != want {
						t.Fatalf("%s gives\n%s\nand stepwise\n%s", input, got, want)
					}
				}
			})
		}
	}
}

// wantCode writes, and expects a rejection with the code, or none.
func (n notes) wantCode(key, input string, code wire.Code) mutation.Answer {
	n.t.Helper()
	answer, err := n.add(key, input)
	if got := codeOfRefusal(err); got != code {
		n.t.Errorf("%s: %v, want the code %q", input, err, code)
	}
	return answer
}

// effects returns what a rollback does not undo, and the number of notes.
func (n notes) effects() string {
	return n.calls() + " calls, " + n.sql("SELECT 'id ' || last_value || ', ' || (SELECT count(*) FROM notes) || ' notes' FROM notes_id_seq")
}

func TestForbiddenOrRepeatedInsertHasNoEffect(t *testing.T) {
	t.Parallel()
	for kind, def := range noteWrites {
		for _, each := range []string{"ROW", "STATEMENT"} {
			t.Run(kind+"/"+each, func(t *testing.T) {
				n := newNotes(t, noteSetup{visible: membershipRule, more: noteTrigger("AFTER", each, "")}, def)
				const input = `{"project":1,"title":"once"}`
				first := n.wantCode("once", input, "")
				before := n.effects()
				if again := n.wantCode("once", input, ""); !again.Repeated || string(again.Records[0].ID) != string(first.Records[0].ID) {
					t.Errorf("the repetition returned %+v, want the record of %+v", again, first)
				}
				n.wantCode("once", `{"project":1,"title":"twice"}`, wire.CodeKeyReused)
				for _, title := range []string{"new", "hidden", "bad"} {
					_, _, messages := n.traffic(func() { n.wantCode(title, `{"project":2,"title":"`+title+`"}`, wire.CodeWriteForbidden) })
					if strings.Contains(messages, "ErrorResponse") {
						t.Errorf("the database logs an error for the forbidden title %q:\n%s", title, messages)
					}
				}
				if got := n.effects(); got != before {
					t.Errorf("%s, want %s", got, before)
				}
			})
		}
	}
}

func TestInsertFollowsAMigration(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		migration, input string
		want             wire.Code
	}{
		"default":             {"ALTER TABLE notes ALTER project SET DEFAULT 2", `{"title":"new"}`, wire.CodeWriteForbidden},
		"column":              {"ALTER TABLE notes ADD extra int DEFAULT 1", `{"title":"new"}`, ""},
		"trigger that moves":  {noteTrigger("BEFORE", "ROW", "NEW.project = 2;"), `{"title":"new"}`, wire.CodeWriteForbidden},
		"trigger that allows": {noteTrigger("BEFORE", "ROW", "NEW.project = 1;"), `{"project":2,"title":"new"}`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNotes(t, noteSetup{visible: membershipRule}, insertNote)
			n.sql(test.migration)
			n.wantCode("new", test.input, test.want)
			if stored := n.sql("SELECT count(*) FROM notes WHERE title = 'new'") == "1"; stored != (test.want == "") {
				t.Errorf("stored = %v with the code %q", stored, test.want)
			}
		})
	}
}

// The fingerprint does not cover the default of a domain, so only the new row shows the change.
func TestInsertChecksTheRowThatTheDatabaseStores(t *testing.T) {
	t.Parallel()
	n := newNotes(t, noteSetup{visible: "project = 1", table: `CREATE DOMAIN project_id AS int DEFAULT 1;
		CREATE TABLE notes (id serial PRIMARY KEY, project project_id, owner text, title text);`}, insertNote)
	n.sql("ALTER DOMAIN project_id SET DEFAULT 2")
	n.wantCode("new", `{"title":"new"}`, wire.CodeWriteForbidden)
	if got := n.sql("SELECT count(*) FROM notes WHERE title = 'new'"); got != "0" {
		t.Errorf("%s forbidden notes were stored", got)
	}
}

func TestInsertReturnsItsOwnRowIfATriggerOverwritesTheSetting(t *testing.T) {
	t.Parallel()
	overwrite := noteTrigger("AFTER", "ROW", "PERFORM set_config('tidewire.inserted_key_0', '1', true);")
	n := newNotes(t, noteSetup{visible: membershipRule, more: overwrite}, insertNote)
	answer := n.wantCode("new", `{"title":"new"}`, "")
	if !strings.Contains(string(answer.Row), `"title":"new"`) {
		t.Errorf("row = %s, want the new one", answer.Row)
	}
}

func TestUpsertDoesNotInsertARowThatItsUpdateHasMoved(t *testing.T) {
	t.Parallel()
	setup := noteSetup{visible: membershipRule, more: `
		CREATE FUNCTION rename() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.title = 'renamed'; RETURN NEW; END $$;
		CREATE TRIGGER rename BEFORE UPDATE ON notes FOR EACH ROW WHEN (OLD.title = 'mine') EXECUTE FUNCTION rename();`}
	batched, stepwise := newNotes(t, setup, countNote), newNotes(t, setup, countNote)
	stepwise.mutation.Store = stepwise.store
	const input = `{"project":1,"title":"mine"}`
	if got, want := batched.outcome("moved", input), stepwise.outcome("moved", input); got != want {
		t.Errorf("the upsert gives\n%s\nand stepwise\n%s", got, want)
	}
}

func TestInsertThatWaitsForAnotherTransaction(t *testing.T) {
	t.Parallel()
	const rival = "INSERT INTO notes (project, owner, title, hits) VALUES (%d, 'bob', 'late', 1)"
	for name, test := range map[string]struct {
		def   write.Definition
		other string // commits while the write waits for it
		want  wire.Code
		rows  string
	}{
		"revocation":      {insertNote, "LOCK notes IN SHARE MODE; DELETE FROM members", wire.CodeWriteForbidden, ""},
		"duplicate":       {insertNote, fmt.Sprintf(rival, 1), wire.CodeMutationRefused, "bob 1"},
		"row to update":   {upsertNote, fmt.Sprintf(rival, 1), "", "ann 2"},
		"row that hides":  {upsertNote, fmt.Sprintf(rival, 2), wire.CodeWriteForbidden, "bob 1"},
		"trigger to fire": {insertNote, noteTrigger("BEFORE", "ROW", "NEW.project = 2;"), wire.CodeWriteForbidden, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNotes(t, noteSetup{visible: membershipRule}, test.def)
			other, err := pgx.Connect(t.Context(), n.store.d.opts.URL)
			if err != nil {
				t.Fatal(err)
			}
			defer other.Close(t.Context())
			if _, err := other.Exec(t.Context(), "BEGIN; "+test.other); err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			go func() {
				_, err := n.add("late", `{"project":1,"title":"late"}`)
				done <- err
			}()
			waiters := fmt.Sprintf("SELECT count(*) FROM pg_stat_activity WHERE %d = ANY (pg_blocking_pids(pid))", other.PgConn().PID())
			for n.sql(waiters) == "0" && len(done) == 0 {
				time.Sleep(time.Millisecond)
			}
			if _, err := other.Exec(t.Context(), "COMMIT"); err != nil {
				t.Fatal(err)
			}
			if err := <-done; codeOfRefusal(err) != test.want {
				t.Errorf("the write returned %v, want the code %q", err, test.want)
			}
			if got := n.sql("SELECT owner || ' ' || hits FROM notes WHERE title = 'late'"); got != test.rows {
				t.Errorf("the note is %q, want %q", got, test.rows)
			}
		})
	}
}
