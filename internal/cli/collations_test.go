package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// onCaseSensitiveKeys runs a test with each way to declare such a key on SQLite.
func onCaseSensitiveKeys(t *testing.T, test func(t *testing.T, key string)) {
	t.Parallel()
	for name, key := range map[string]string{
		"plain":      "id text PRIMARY KEY",
		"overriding": "id text COLLATE NOCASE, PRIMARY KEY (id COLLATE BINARY)",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, key)
		})
	}
}

// collatedApp is a SQLite database whose application has foreign keys off.
type collatedApp struct {
	t    *testing.T
	yaml string
	sql  func(string)
}

// newCollatedApp has pages, and a table of their edits whose foreign key column ignores case.
func newCollatedApp(t *testing.T, key string) *collatedApp {
	path, sql := sqliteFile(t, "CREATE TABLE pages (owner text, "+key+`);
		CREATE TABLE edits (id INTEGER PRIMARY KEY, page text COLLATE NOCASE REFERENCES pages, data BLOB);
		CREATE INDEX edits_page ON edits (page)`)
	// The pragma has no effect inside a transaction.
	sql("COMMIT; PRAGMA foreign_keys = OFF; BEGIN")
	return &collatedApp{t, documentConfig("sqlite:"+path, "'page.{id}'"), sql}
}

func (a *collatedApp) addEdit(page string, client byte, text string) {
	a.sql(fmt.Sprintf("INSERT INTO edits (page, data) VALUES ('%s', x'0101%02x0004010174%02x%x00')", page, client, len(text), text))
}

func (a *collatedApp) doctor() string { return mustRun(a.t, "doctor", "-c", writeConfig(a.t, a.yaml)) }

// applyFix runs the statements that doctor prints for a finding, which must then be gone.
func (a *collatedApp) applyFix(code, statements string) {
	a.t.Helper()
	report := a.doctor()
	wantInText(a.t, report, code)
	for _, statement := range regexp.MustCompile(statements).FindAllString(report, -1) {
		a.sql(statement)
	}
	if report := a.doctor(); strings.Contains(report, code) {
		a.t.Errorf("%s remains after its fix:\n%s", code, report)
	}
}

func TestPrintedTriggerKeepsTheDocumentOfAnotherSpelling(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, installed := range map[string]string{
		"missing":  "SELECT 1",
		"released": `CREATE TRIGGER "edits_cascade" AFTER DELETE ON "pages" BEGIN DELETE FROM "edits" WHERE "page" = old."id"; END`,
	} {
		t.Run(name, func(t *testing.T) {
			onCaseSensitiveKeys(t, func(t *testing.T, key string) {
				a := newCollatedApp(t, key)
				a.sql(installed + "; INSERT INTO pages VALUES ('ann', 'a'), ('bob', 'A')")
				a.addEdit("a", 1, "lower")
				a.addEdit("A", 2, "upper")
				a.applyFix("DOCUMENT_WITHOUT_CASCADE", `(DROP|CREATE) TRIGGER.*;`)
				a.sql("DELETE FROM pages WHERE owner = 'ann'; INSERT INTO pages VALUES ('eve', 'a')")
				operator := reloadable{running: serve(t, a.yaml, nil)}
				operator.want(reloadKey, "GET /v1/documents/page.A", 200, "upper")
				operator.want(reloadKey, "GET /v1/documents/page.a", 200, "!lower")
			})
		})
	}
}

func TestDoctorMigratesEditsOfAnotherSpelling(t *testing.T) {
	onCaseSensitiveKeys(t, func(t *testing.T, key string) {
		a := newCollatedApp(t, key)
		a.sql("INSERT INTO pages (id) VALUES ('A'), ('b'), ('B'), ('C'), ('O''Neil')")
		for i, page := range []string{"a", "A", "b", "B", "c", "o''neil", "deleted"} {
			a.addEdit(page, byte(i), "of "+page)
		}
		operator := reloadable{running: serve(t, a.yaml, nil)}
		operator.want(reloadKey, "GET /v1/documents/page.A", 200, "of A", "!of a")
		a.applyFix("DOCUMENT_KEY_SPELLING", `UPDATE .*;`)
		operator.awaitResponse("/v1/documents/page.A", "of A", "of a")
		operator.want(reloadKey, "GET /v1/documents/page.B", 200, "of B", "!of b")
		operator.want(reloadKey, "GET /v1/documents/page.C", 200, "of c")
	})
}

func TestDoctorMigratesEditsOfAnotherSpellingUnderAnUncheckedKey(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "CREATE TABLE pages (id text PRIMARY KEY); INSERT INTO pages VALUES ('A'), ('b'), ('B')")
	db.super("CREATE EXTENSION citext")
	db.sql(`CREATE TABLE edits (id serial PRIMARY KEY, page citext NOT NULL, data bytea);
		INSERT INTO edits (page, data) VALUES ('a', '\x0000'), ('b', '\x0000'), ('B', '\x0000');
		ALTER TABLE edits ADD CONSTRAINT of_page FOREIGN KEY (page) REFERENCES pages ON DELETE CASCADE NOT VALID`)
	report, _, _ := tw(t, nil, "doctor", "-c", writeConfig(t, documentConfig(db.url, "'page.{id}'")))
	updates := regexp.MustCompile(`UPDATE "public".*;`).FindAllString(report, -1)
	if len(updates) != 1 {
		t.Fatalf("got %d corrections, want 1:\n%s", len(updates), report)
	}
	db.sql(updates[0])
	db.sql("ALTER TABLE edits VALIDATE CONSTRAINT of_page")
}

func TestDoctorDoesNotChooseBetweenRowsOfAnotherSpelling(t *testing.T) {
	testenv.Rare(t)
	onCaseSensitiveKeys(t, func(t *testing.T, key string) {
		a := newCollatedApp(t, key)
		a.sql("INSERT INTO pages VALUES ('ann', 'Ab'), ('bob', 'AB')")
		a.addEdit("ab", 1, "text")
		report := a.doctor()
		wantInText(t, report, "the edits of 'ab'", "several rows match", "REFERENCE_COLLATION")
		if strings.Contains(report, "UPDATE") {
			t.Errorf("doctor gives the edits to one of the rows:\n%s", report)
		}
	})
}

func TestDoctorKeepsAReferenceFromMatchingAnotherSpelling(t *testing.T) {
	testenv.Rare(t)
	onCaseSensitiveKeys(t, func(t *testing.T, key string) {
		a := newCollatedApp(t, key)
		a.sql(`CREATE TABLE notes (id INTEGER PRIMARY KEY, page text COLLATE NOCASE REFERENCES pages, body text);
			INSERT INTO pages VALUES ('ann', 'a'); INSERT INTO notes VALUES (1, 'a', 'exact'), (2, 'A', 'misspelled')`)
		a.yaml = strings.Replace(a.yaml, "from: pages, visible: 'TRUE'}", "from: pages, visible: owner = $actor.id}, {name: note, from: notes, visible: page IN VISIBLE page}", 1)
		a.yaml += "auth: {jwt: {secret: " + jwtSecret + "}}\nqueries: [{name: notes, entity: note, guard: authenticated}]\n"
		s := reloadable{running: serve(t, a.yaml, nil)}
		s.awaitResponse("/v1/findings", "REFERENCE_COLLATION")
		wantInText(t, a.doctor(), "give notes.page the collation of the key")
		a.sql(`UPDATE notes SET page = 'a' WHERE id = 2;
			CREATE TABLE rebuilt (id INTEGER PRIMARY KEY, page text REFERENCES pages, body text);
			INSERT INTO rebuilt SELECT * FROM notes; DROP TABLE notes; ALTER TABLE rebuilt RENAME TO notes`)
		if report := a.doctor(); strings.Contains(report, "notes.page the") || strings.Contains(report, "UNIQUE INDEX") {
			t.Errorf("the finding remains, or advises an index that lets one spelling replace another:\n%s", report)
		}
		a.sql("INSERT OR REPLACE INTO pages VALUES ('eve', 'A')")
		for user, want := range map[string]int{"ann": 2, "eve": 0} {
			notes := mustRun(t, "query", "notes", "--once", "--url", s.url, "--token", token(t, user, nil))
			if strings.Count(notes, "body") != want {
				t.Errorf("%s sees %s, want %d notes", user, notes, want)
			}
		}
	})
}

func TestDoctorFindsReferencesThatMatchAnotherSpelling(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const single, composite = "page text COLLATE NOCASE REFERENCES pages", "org int, page text COLLATE RTRIM, FOREIGN KEY (org, page) REFERENCES pages"
	for _, c := range []struct{ key, reference, index, want string }{
		{"id text PRIMARY KEY", "page text REFERENCES pages", "", ""},
		{"id text COLLATE nocase PRIMARY KEY", single, "", ""},
		{"id int PRIMARY KEY", single, "", ""},
		{"id INTEGER PRIMARY KEY", single, "", ""},
		{"org int, id text COLLATE RTRIM, PRIMARY KEY (org, id)", composite, "", ""},
		{"org int, id text, PRIMARY KEY (org, id)", composite, "", "pages under RTRIM"},
		{"id text PRIMARY KEY", single, "CREATE INDEX i ON pages (id COLLATE NOCASE)", "pages under NOCASE"},
		{"id text PRIMARY KEY", single, "CREATE UNIQUE INDEX i ON pages (id COLLATE NOCASE) WHERE owner IS NULL", "pages under NOCASE"},
		{"id text PRIMARY KEY, UNIQUE (owner, id COLLATE NOCASE)", single, "", "pages under NOCASE"},
		{"id int PRIMARY KEY, slug text UNIQUE", single + " (SLUG)", "", "pages under NOCASE"},
	} {
		path, _ := sqliteFile(t, fmt.Sprintf("CREATE TABLE pages (owner text, %s); CREATE TABLE members (id INTEGER PRIMARY KEY, %s); %s", c.key, c.reference, c.index))
		report := mustRun(t, "doctor", "-c", writeConfig(t, "database: sqlite:"+path+"\nentities: [{name: page, from: Pages}]"))
		if strings.Contains(report, "REFERENCE_COLLATION") != (c.want != "") || !strings.Contains(report, c.want) {
			t.Errorf("%+v:\n%s", c, report)
		}
	}
}

func TestPrintedTableRefersToACaseSensitiveKey(t *testing.T) {
	testenv.Rare(t)
	onCaseSensitiveKeys(t, func(t *testing.T, key string) {
		path, sql := sqliteFile(t, "CREATE TABLE pages ("+key+")")
		config := writeConfig(t, documentConfig("sqlite:"+path, "'page.{id}'"))
		report, _, _ := tw(t, nil, "doctor", "-c", config)
		sql(regexp.MustCompile(`(?s)CREATE TABLE.*END;`).FindString(report))
		sql("INSERT INTO pages VALUES ('a'); INSERT INTO edits (page_id, data) VALUES ('a', x'0000'); DELETE FROM pages")
		wantInText(t, mustRun(t, "doctor", "-c", config), `ok    documents[0]`)
	})
}

func TestDoctorCorrectsAReferenceThatMatchesAnotherSpellingOnPostgres(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), testenv.CreateNoCase+`
		CREATE TABLE pages (id varchar(9) PRIMARY KEY, owner text, slug text COLLATE nocase UNIQUE);
		CREATE TABLE notes (id int PRIMARY KEY, padded char(3) REFERENCES pages, "Folded" text COLLATE nocase,
			exact text COLLATE "C" REFERENCES pages, slug text COLLATE nocase REFERENCES pages (slug));
		INSERT INTO pages VALUES ('a', 'ann'), ('A', 'eve'), ('a ', 'eve'); INSERT INTO notes VALUES (1, 'a', 'a')`)
	// PostgreSQL 18 refuses such a foreign key.
	db.sql(`DO $$ BEGIN ALTER TABLE notes ADD FOREIGN KEY ("Folded") REFERENCES pages;
		EXCEPTION WHEN collation_mismatch THEN ALTER TABLE notes ALTER "Folded" TYPE text COLLATE "default"; END $$`)
	yaml := "database: " + db.url + "\nauth: {jwt: {secret: " + jwtSecret + `}}
entities:
  - {name: page, from: pages, visible: owner = $actor.id}
  - {name: note, from: notes, visible: padded IN VISIBLE page OR Folded IN VISIBLE page}
queries: [{name: notes, entity: note, guard: authenticated}]`
	a := &collatedApp{t, yaml, func(sql string) { db.sql(sql) }}
	if report := a.doctor(); strings.Contains(report, "(exact)") || strings.Contains(report, "(slug)") {
		t.Errorf("a correct reference is reported:\n%s", report)
	}
	a.applyFix("REFERENCE_COLLATION", `ALTER TABLE .* TYPE .*;`)
	s := serve(t, yaml, nil)
	for user, want := range map[string]int{"ann": 1, "eve": 0} {
		notes := mustRun(t, "query", "notes", "--once", "--url", s.url, "--token", token(t, user, nil))
		if strings.Count(notes, "padded") != want {
			t.Errorf("%s sees %s, want %d notes", user, notes, want)
		}
	}
}
