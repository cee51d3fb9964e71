package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// ormFixture returns a database with the tables of testdata/orm, and a function that writes their
// configuration with some replacements.
func ormFixture(t *testing.T) (*appDB, func(replacements ...string) string) {
	t.Helper()
	db := newAppDB(t, testenv.Postgres(t), fileText("testdata/orm/schema.sql"))
	return db, func(replacements ...string) string {
		yaml := strings.NewReplacer(replacements...).Replace(fileText("testdata/orm/tidewire.yaml"))
		return writeConfig(t, "database: "+db.url+"\n"+yaml)
	}
}

// js/e2e/orm.test.ts compiles and runs the file.
func TestTypesWithORMKeepTheFingerprints(t *testing.T) {
	t.Parallel()
	_, config := ormFixture(t)
	orm, hint, err := tw(t, nil, "types", "-c", config(), "--orm")
	if err != nil || hint != "" {
		t.Fatal(err, hint)
	}
	testenv.Written(t, "testdata/orm/tidewire.gen.ts", []byte(orm), *update)

	fingerprints := regexp.MustCompile(`fingerprint: '\w+'`)
	want := fingerprints.FindAllString(mustRun(t, "types", "-c", config()), -1)
	if got := fingerprints.FindAllString(orm, -1); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("fingerprints = %v, want %v", got, want)
	}
}

func TestTypesWithORMKeepALocalTimeAsText(t *testing.T) {
	t.Parallel()
	_, config := ormFixture(t)
	local := config("timestamps: utc", "timestamps: local", "type: timestamptz", "type: timestamp")
	wantInText(t, mustRun(t, "types", "-c", local, "--orm"), "readonly createdAt: string\n", "readonly dueAt: Date | null\n")
}

func TestTypesCheckHonorsORM(t *testing.T) {
	t.Parallel()
	db, config := ormFixture(t)
	orm := file(t, "orm.gen.ts", mustRun(t, "types", "-c", config(), "--local", "--orm"))
	plain := file(t, "plain.gen.ts", mustRun(t, "types", "-c", config()))
	check := func(args ...string) string {
		_, _, err := tw(t, nil, append([]string{"types"}, args...)...)
		return sprint(err)
	}
	const stale = "types: the file is out of date; regenerate it with "
	if got := check("-c", config(), "--check", orm); got != "<nil>" {
		t.Errorf("a current file: %s", got)
	}
	if got := check("-c", config(), "--orm", "--check", plain); got != stale+"`tidewire types --orm`" {
		t.Errorf("turning the option on: %s", got)
	}
	aliased := config("$short_code", "$code_text", "name: short_code,", "name: code_text, aliases: [short_code],")
	if got := check("-c", aliased, "--check", orm); got != stale+"`tidewire types --local --orm`" {
		t.Errorf("an input with an alias: %s", got)
	}
	wantInText(t, check("-c", config("{max: 4}", "{max: 3}"), "--check", orm), "input short_code has stricter limits")

	// The types stay the same, but an open page no longer finds the column.
	db.sql(`ALTER TABLE tasks RENAME start_day TO "startDay"`)
	wantInText(t, check("-c", config(), "--check", orm), `query "tasks": column start_day was removed`)
}

func TestTypesWithORMRefuseEqualNames(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE cards(id INTEGER PRIMARY KEY, list_id INTEGER, "listId" INTEGER, made_at DATETIME NOT NULL)`)
	config := func(query string) string {
		return writeConfig(t, "database: sqlite:"+path+"\nentities: [{name: card, from: cards}]\nqueries: [{name: cards, entity: card, guard: public, "+query+"}]\n")
	}
	_, _, err := tw(t, nil, "types", "--orm", "-c", config("limit: 5"))
	wantConfigError(t, err, `query "cards": --orm gives "listId" and "list_id" the same name`)
	_, _, err = tw(t, nil, "types", "--orm", "-c", config("columns: [id], where: id = $card_id OR id = $cardId"))
	wantConfigError(t, err, `"cardId" and "card_id"`)
	wantInText(t, mustRun(t, "types", "--orm", "-c", config("columns: [list_id, made_at]")), "readonly madeAt: string | number\n")
}

func TestDevWritesTypesWithORM(t *testing.T) {
	t.Parallel()
	path, _ := sqliteFile(t, `CREATE TABLE cards(id INTEGER PRIMARY KEY, list_id INTEGER)`)
	types := t.TempDir() + "/tidewire.gen.ts"
	startDev(t, "", "--database", path, "--types", types, "--orm")
	testenv.Eventually(t, "the types", func() bool { return strings.Contains(fileText(types), "readonly listId: number") })
}
