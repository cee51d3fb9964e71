package mysql

import (
	"strings"
	"testing"
)

func TestStatementsThatEmptyTables(t *testing.T) {
	t.Parallel()
	search := truncationSearch{
		server:   &server{variables: map[string]string{"lower_case_table_names": "0"}},
		database: "shop", followed: []string{"chats", "a`b"},
	}
	for _, c := range []struct{ in, statement, want string }{
		{"shop", "TRUNCATE chats", "chats"},
		{"shop", "/* seed */ truncate table `chats`", "chats"},
		{"other", "TRUNCATE shop . chats", "chats"},
		{"shop", "DROP TABLE IF EXISTS `x`,`a``b`,`shop`.`chats` /* by server */", "a`b chats"},
		{"shop", "CREATE OR REPLACE TABLE chats (id int)", "chats"},
		{"", "DROP DATABASE IF EXISTS `shop`", "chats a`b"},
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
		if got := strings.Join(search.emptiedBy(c.statement, c.in), " "); got != c.want {
			t.Errorf("%s in %q: got %q, want %q", c.statement, c.in, got, c.want)
		}
	}
}
