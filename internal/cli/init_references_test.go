package cli

import (
	"strings"
	"testing"
)

// acceptedProject returns what init writes for some tables beside users, with the suggested rules.
func acceptedProject(t *testing.T, tables string) string {
	path, _ := sqliteFile(t, "CREATE TABLE users (id text PRIMARY KEY, name text);"+tables)
	config, _ := initProject(t, "--database", "sqlite:"+path)
	return strings.NewReplacer(acceptSuggestions...).Replace(fileText(config))
}

func TestInitLetsClientsSetNoReferenceThatItCannotCheck(t *testing.T) {
	t.Parallel()
	for column, key := range map[string]string{"node_id": "user_id, id", "nodeid": "id"} {
		yaml := acceptedProject(t, `CREATE TABLE nodes (id integer NOT NULL, user_id text NOT NULL REFERENCES users, PRIMARY KEY (`+key+`));
			CREATE TABLE notes (id integer PRIMARY KEY, user_id text REFERENCES users, title text, `+column+` integer)`)
		mustRun(t, "check", "-c", writeConfig(t, yaml))
		wantInText(t, yaml, "updateNote", "not writable, because access may depend on it: "+column)
	}
}

func TestInitSuggestsRulesThatStartForAKeyThatIsAReference(t *testing.T) {
	t.Parallel()
	for _, columns := range []string{
		"node_id integer PRIMARY KEY, user_id text",
		"node_id integer PRIMARY KEY, user_id text REFERENCES users, title text",
		"node_id integer PRIMARY KEY REFERENCES nodes, user_id text REFERENCES users, title text",
		"node_id integer, user_id text REFERENCES users, title text, PRIMARY KEY (node_id, user_id)",
		"node_id integer PRIMARY KEY, user_id text, title text, other integer REFERENCES nodes",
		"node_id uuid PRIMARY KEY, user_id text, title text",
		"node_id integer, line integer, user_id text, title text, PRIMARY KEY (node_id, line)",
	} {
		t.Run(columns, func(t *testing.T) {
			t.Parallel()
			yaml := acceptedProject(t, `CREATE TABLE nodes (id integer PRIMARY KEY, user_id text);
				CREATE TABLE notes (`+columns+`)`)
			if _, _, err := tw(t, nil, "check", "-c", writeConfig(t, yaml)); err != nil {
				t.Errorf("%v in\n%s", err, yaml)
			}
			if strings.Contains(yaml, "createNote") {
				wantInText(t, yaml, "node_id: $node_id")
			}
		})
	}
}

func TestInitGivesBansNoMutations(t *testing.T) {
	t.Parallel()
	const ban = "user_id text REFERENCES users, creator_id text REFERENCES users, ends_at datetime"
	for _, c := range []struct {
		table, columns string
		isBan          bool
	}{
		{"user_blocks", ban, true},
		{"blocks", ban, true},
		{"suspensions", ban, true},
		{"forum_userban", ban, true},
		{"time_blocks", "user_id text REFERENCES users, ends_at datetime", false},
		{"blocks", "created_by text REFERENCES users, updated_by text REFERENCES users, data text", false},
	} {
		yaml := acceptedProject(t, "CREATE TABLE "+c.table+" (id integer PRIMARY KEY, "+c.columns+")")
		if isWritable := strings.Contains(yaml, "delete: true"); isWritable == c.isBan {
			t.Errorf("%s (%s) has mutations: %t", c.table, c.columns, isWritable)
		}
	}
}

func TestInitAsksForAUnitThatNothingShows(t *testing.T) {
	t.Parallel()
	yaml := acceptedProject(t, "CREATE TABLE notes (id integer PRIMARY KEY, user_id text, created_at integer)")
	wantInText(t, yaml, "nothing shows the unit of created_at: replace $now with $now.s or $now.ms")
}
