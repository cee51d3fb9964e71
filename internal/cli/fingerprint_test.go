package cli

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
)

func TestAWriteIsBoundOnlyToTheClaimsThatItsRulesRead(t *testing.T) {
	t.Parallel()
	const ddl = `CREATE TABLE cards (id INTEGER PRIMARY KEY, user_id TEXT, org TEXT, actor TEXT);
		CREATE TABLE users (id TEXT PRIMARY KEY)`
	const (
		made      = `{"plan": "free", "o": {"id": "acme", "rol": "member"}}`
		otherPlan = `{"plan": "pro", "o": {"id": "acme", "rol": "member"}}`
		otherRole = `{"plan": "free", "o": {"id": "acme", "rol": "admin"}}`
		otherOrg  = `{"plan": "free", "o": {"id": "globex", "rol": "member"}}`
	)
	for _, c := range []struct {
		name, visible, insert, guard string
		runs, rejected               string // the claims with which the write is sent
	}{
		{"an entity's name inside a column's", "user_id = $actor.id", "{user_id: $actor.id}", "public", otherPlan, ""},
		{"an entity that the rule uses", "user_id IN VISIBLE user", "{user_id: $actor.id}", "public", otherOrg, otherPlan},
		{"a path in SQL", "org = $actor.o.id", "{org: $actor.o.id}", "public", otherRole, otherOrg},
		{"a path in CEL", "TRUE", "{org: x}", `actor.claims["o"].id != "actor"`, otherRole, otherOrg},
		{"a column named actor", "TRUE", "{actor: $actor.id}", "public", otherPlan, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			path, _ := sqliteFile(t, ddl+"; INSERT INTO users VALUES ('ann')")
			s := serve(t, `
auth: {jwt: {secret: `+jwtSecret+`}}
database: sqlite:`+path+`
entities:
  - {name: user, from: users, visible: "id = $actor.id OR $actor.plan = 'pro'"}
  - {name: card, from: cards, visible: '`+c.visible+`'}
mutations: [{name: add, entity: card, insert: `+c.insert+`, guard: '`+c.guard+`'}]
`, nil)
			tokenWith := func(text string) string {
				var claims map[string]any
				if err := json.Unmarshal([]byte(text), &claims); err != nil {
					t.Fatal(err)
				}
				return token(t, "ann", claims)
			}
			_, body := callAPI(t, "POST", s.url+"/v1/mutations", tokenWith(made), "", `{"mutations":[]}`)
			var answer struct {
				Author struct{ Actor, Identity string }
			}
			if err := json.Unmarshal([]byte(body), &answer); err != nil || answer.Author.Actor != "ann" {
				t.Fatalf("the author is %s: %v", body, err)
			}
			add := s.url + "/v1/mutations/add?identity=" + url.QueryEscape(answer.Author.Identity)
			if code, body := callAPI(t, "POST", add, tokenWith(c.runs), "1", `{"input":{}}`); code != 200 {
				t.Errorf("with %s: %d %s, want 200", c.runs, code, body)
			}
			if c.rejected == "" {
				return
			}
			if _, body := callAPI(t, "POST", add, tokenWith(c.rejected), "2", `{"input":{}}`); !strings.Contains(body, "IDENTITY_CHANGED") {
				t.Errorf("with %s: %s, want IDENTITY_CHANGED", c.rejected, body)
			}
		})
	}
}
