package cli

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestInitDeclaresFilterAndSort(t *testing.T) {
	const ddl = `CREATE TABLE users (id text PRIMARY KEY);
		CREATE TABLE boards (id SERIAL PRIMARY KEY, "or" text, "-rank" int UNIQUE);
		CREATE TABLE cards (id SERIAL PRIMARY KEY, user_id text REFERENCES users, board_id int REFERENCES boards,
			title text, points int, due int, seen int, api_token text UNIQUE, extra json);
		CREATE INDEX cards_title ON cards (title, seen);
		CREATE INDEX cards_board ON cards (board_id, points);
		CREATE INDEX cards_user ON cards (user_id, due);
		CREATE INDEX cards_partial ON cards (seen) WHERE points > 0;
		CREATE INDEX cards_expression ON cards (lower(title), seen);
		INSERT INTO users VALUES ('ann'), ('bob');
		INSERT INTO cards (user_id, title, points) VALUES ('ann', 'b', 1), ('ann', 'a', 2), ('ann', 'c', 3), ('bob', 'd', 3)`
	withEachDatabase(t, ddl, func(t *testing.T, url string, sql func(string)) {
		if strings.HasPrefix(url, "postgres") {
			sql(`ALTER TABLE cards ADD spot point, ADD tags text[]; CREATE INDEX ON cards USING hash (seen)`)
		}
		config, _ := initProject(t, "--database", url)
		wantInText(t, fileText(config),
			`filter: [id, "-rank"]`+"\n    sort: [id]\n",
			"filter: [id, user_id, board_id, title, points, due, seen]\n    sort: [id, user_id, board_id, title, due]\n",
			"filter: [id, user_id, title, points, due, seen]\n    sort: [points]\n",
		)
		s := serveProject(t, config, acceptSuggestions...)
		const input = `{"filter": {"points": {"gte": 2}}, "sort": ["-title"]}`
		testenv.Eventually(t, "two of Ann's cards, by title", func() bool {
			out, _, _ := tw(t, env{"TIDEWIRE_TOKEN": token(t, "ann", nil)}, "query", "cards", "--input", input, "--once", "--url", s.url)
			rows := strings.Split(strings.TrimSpace(out), "\n")
			return len(rows) == 2 && strings.Contains(rows[0], `"title":"c"`) && strings.Contains(rows[1], `"title":"a"`)
		})
	})
}
