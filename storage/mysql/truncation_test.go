package mysql

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestStatementsThatEmptyTables(t *testing.T) {
	t.Parallel()
	search := truncationSearch{
		server:   &server{variables: map[string]string{"lower_case_table_names": "0"}},
		database: "shop", followed: []string{"chats", "a`b"},
	}
	// A plus stands for the creation of a followed table.
	for _, c := range []struct{ in, statement, want string }{
		{"shop", "TRUNCATE chats", "chats"},
		{"shop", "/* seed */ truncate table `chats`", "chats"},
		{"other", "TRUNCATE shop . chats", "chats"},
		{"shop", "DROP TABLE IF EXISTS `x`,`a``b`,`shop`.`chats` /* by server */", "a`b chats"},
		{"shop", "CREATE OR REPLACE TABLE chats (id int)", "chats +"},
		{"shop", "CREATE TABLE `chats` (id int, b int)", "+"},
		{"shop", "CREATE TABLE IF NOT EXISTS chats (id int)", ""},
		{"shop", "CREATE TABLE copy LIKE chats", ""},
		{"", "DROP DATABASE IF EXISTS `shop`", "a`b chats"},
		{"shop", "DROP DATABASE other", ""},
		{"other", "TRUNCATE chats", ""},
		{"shop", "TRUNCATE other.chats", ""},
		{"shop", "TRUNCATE Chats", ""},
		{"shop", "DROP TEMPORARY TABLE chats", ""},
		{"shop", "ALTER TABLE chats DROP title", ""},
		{"shop", "CREATE OR REPLACE TABLE copy SELECT id, chats FROM chats", ""},
		{"shop", "DROP TABLE x,", ""},
		{"shop", "TRUNCATE", ""},
	} {
		search.emptied = map[string]bool{}
		search.hasCreated = false
		search.noteStatement(c.statement, c.in)
		found := slices.Sorted(maps.Keys(search.emptied))
		if search.hasCreated {
			found = append(found, "+")
		}
		if got := strings.Join(found, " "); got != c.want {
			t.Errorf("%s in %q: got %q, want %q", c.statement, c.in, got, c.want)
		}
	}
}
