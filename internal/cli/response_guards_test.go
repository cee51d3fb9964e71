package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestResponsesFollowAGuardThatComparesIDsAsText(t *testing.T) {
	const schema = `CREATE TABLE cards (id integer PRIMARY KEY, team bigint, owner integer, title text, pay integer);
		INSERT INTO cards VALUES (1, 3, 7, 'a', 7001)`
	guards := []string{
		`input.owner == actor.id`,
		`input.team in actor.claims.teams`,
		`input.team in actor.claims.numbers && input.owner == actor.id`,
		`"team:" + input.team in actor.claims.scopes`,
		`!(input.team in actor.claims.banned)`,
		`input.team <= actor.claims.level`,
	}
	var entities, queries, mutations string
	for i, guard := range guards {
		entities += fmt.Sprintf("\n- {name: e%d, from: cards, visible: 'TRUE', write: 'TRUE', writable: [title]}", i)
		queries += fmt.Sprintf("\n- {name: q%[1]d, entity: e%[1]d, where: team = $team AND owner = $owner, guard: '%s'}", i, guard)
		mutations += fmt.Sprintf("\n- {name: m%[1]d, entity: e%[1]d, update: {title: $title}, conflict: server-wins, guard: public}", i)
	}
	member := token(t, "7", map[string]any{"teams": []any{"3"}, "numbers": []any{3}, "scopes": []any{"team:3"}, "banned": []any{4}, "level": 3})
	stranger := token(t, "3", map[string]any{"teams": []any{"7"}, "numbers": []any{3}, "scopes": []any{"team:4"}, "banned": []any{3}, "level": 2})
	onEachEngine(t, func(t *testing.T, engine string) {
		var database string
		if engine == "sqlite" {
			path, _ := sqliteFile(t, schema)
			database = "sqlite:" + path
		} else {
			database = newAppDB(t, testenv.Postgres(t), schema).url
		}
		s := serve(t, "auth: {jwt: {secret: "+jwtSecret+"}}\nstreams: {objects: memory}\ndatabase: "+database+
			"\nentities:"+entities+"\nqueries:"+queries+"\nmutations:"+mutations, nil)
		for i, guard := range guards {
			for bearer, want := range map[string]int{member: http.StatusOK, stranger: http.StatusConflict} {
				key := fmt.Sprint("write-number-", i, "-", want)
				status, body := callAPI(t, "POST", fmt.Sprint(s.url, "/v1/mutations/m", i), bearer, key, `{"input": {"id": 1, "title": "a"}, "before": {"title": "a"}}`)
				if status != want || strings.Contains(body, `"pay"`) != (bearer == member) {
					t.Errorf("%s: got %d %s, want %d, and the pay only for the member", guard, status, body, want)
				}
			}
		}
		if log := s.stderr.String(); strings.Contains(log, "guard failed") {
			t.Errorf("a spelling that no client has sent was logged as a failure:\n%s", log)
		}
	})
}

func TestResponsesFollowAGuardOverOtherInputs(t *testing.T) {
	path, _ := sqliteFile(t, `CREATE TABLE cards (id integer PRIMARY KEY, team integer, day text, note text, title text, pay integer);
		CREATE TABLE teams (id integer PRIMARY KEY, org integer);
		INSERT INTO cards VALUES (1, 3, '2024-03-05', NULL, 'a', 7001); INSERT INTO teams VALUES (3, 5)`)
	cases := [][2]string{
		{"day >= $from AND day < $to", "input.from >= actor.claims.since"},
		{"team IN (SELECT id FROM teams WHERE org = $org)", "input.org == actor.claims.org"},
		{"team = $team AND (note IS NULL OR note > $from)", "input.team == actor.claims.team && input.from >= actor.claims.since"},
		{"team = $team AND ($note = '' OR note = $note)", "input.team == actor.claims.team"},
		{"team = $team AND title LIKE '%' || $text || '%'", "input.team == actor.claims.team"},
	}
	// No input equals a NULL, so nobody can query the row in the remaining cases. That is a fixed
	// filter, so the member's before is still compared.
	queryable := len(cases)
	cases = append(cases,
		[2]string{"team = $team AND note = $note", "input.team == actor.claims.team"},
		[2]string{"day >= $from AND note = $note", "input.from >= actor.claims.since"},
	)
	var entities, queries, mutations string
	for i, c := range cases {
		entities += fmt.Sprintf("\n- {name: e%d, from: cards, visible: 'TRUE', write: 'TRUE', writable: [title]}", i)
		queries += fmt.Sprintf("\n- {name: q%[1]d, entity: e%[1]d, where: %q, guard: %q}", i, c[0], c[1])
		mutations += fmt.Sprintf("\n- {name: m%[1]d, entity: e%[1]d, update: {title: $title}, conflict: server-wins, guard: public}", i)
	}
	s := serve(t, "auth: {jwt: {secret: "+jwtSecret+"}}\nstreams: {objects: memory}\ndatabase: sqlite:"+path+
		"\nentities:"+entities+"\nqueries:"+queries+"\nmutations:"+mutations, nil)
	member := token(t, "1", map[string]any{"since": "2024-01-01", "org": 5, "team": 3})
	stranger := token(t, "5", map[string]any{"since": "2025-01-01", "org": 3, "team": 5})
	for i, c := range cases {
		for bearer, want := range map[string]int{member: http.StatusOK, stranger: http.StatusConflict} {
			key := fmt.Sprint("write-number-", i, "-", want)
			status, body := callAPI(t, "POST", fmt.Sprint(s.url, "/v1/mutations/m", i), bearer, key, `{"input": {"id": 1, "title": "a"}, "before": {"title": "a"}}`)
			if status != want || strings.Contains(body, `"pay"`) != (bearer == member && i < queryable) {
				t.Errorf("%s: got %d %s, want %d, and the pay only if the user can query it", c, status, body, want)
			}
		}
	}
}
