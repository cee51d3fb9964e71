package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestInitKeepsClientsFromWritingAsTheAssistant(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		ddl, table, role := "", "messages", "text"
		if engine == "postgres" {
			ddl, table, role = "CREATE TYPE speaker AS ENUM ('assistant', 'user');", "entries", "speaker"
		}
		b := newWriteBed(t, engine, ddl+`CREATE TABLE users (id text PRIMARY KEY, name text);
			CREATE TABLE conversations (id integer PRIMARY KEY, user_id text REFERENCES users, status text);
			CREATE TABLE `+table+` (id integer PRIMARY KEY, conversation_id integer NOT NULL REFERENCES conversations,
				author_id text REFERENCES users, role `+role+` NOT NULL, body text, status text, usage integer)`)
		url := regexp.MustCompile(`database: (.*)`).FindStringSubmatch(b.config)[1]
		path, _ := initProject(t, "--database", url)
		config := fileText(path)
		wantInText(t, config, "role: user", "writable: [conversation_id, body]", "writable: [status]", "clients cannot choose role")
		for _, unwanted := range []string{"$role", "$usage", "updateMessage", "updateEntry"} {
			if strings.Contains(config, unwanted) {
				t.Errorf("the configuration has %s:\n%s", unwanted, config)
			}
		}
		_, query, _ := strings.Cut(config, "name: "+table+"ByConversation")
		query, _, _ = strings.Cut(query, "name: ")
		if !strings.Contains(query, "author: {one: user") || strings.Contains(query, "one: conversation") {
			t.Errorf("want the author alone to be included:\n%s", query)
		}
	})
}
