package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
)

const (
	viewKey      = "view-key-0123456789"
	readKey      = "read-key-0123456789"
	operatorKeys = "{name: viewer, key: " + viewKey + ", role: view}, {name: reader, key: " + readKey + ", role: read}"
)

// lastTraced returns the rule and operands of an actor's newest event.
func lastTraced(t *testing.T, s *running, key, actor string) string {
	t.Helper()
	var trace struct {
		Items []struct {
			Rule     string
			Operands []struct{ Name, Value string }
		}
	}
	_, body := callAPI(t, "GET", s.url+"/v1/trace?actor="+actor, key, "", "")
	if err := json.Unmarshal([]byte(body), &trace); err != nil || len(trace.Items) == 0 {
		t.Fatalf("trace of %s = %s", actor, body)
	}
	return fmt.Sprint(trace.Items[0].Rule, " ", trace.Items[0].Operands)
}

// Shows F21.
func TestTraceNamesWriteRules(t *testing.T) {
	const ddl = `CREATE TABLE notes (id integer PRIMARY KEY, owner text, team text); CREATE TABLE teams (id text PRIMARY KEY, org text);
		INSERT INTO notes VALUES (1, 'ann', 'web'), (2, 'bob', 'web'), (3, 'bob', 'ops')`
	onBothDatabases(t, ddl, func(t *testing.T, config string, _ func(string)) {
		s := serve(t, strings.Replace(config, "backend_keys: [", "backend_keys: ["+operatorKeys+", ", 1)+`
rules: [{name: ours, args: [team], where: $team IN (SELECT id FROM teams WHERE org = $actor.org)}]
entities:
  - {name: note, from: notes, visible: team = 'web', write: owner = $actor.id, delete: $actor.role = 'admin', writable: [owner, team], columns: [owner, team]}
  - {name: shared, from: notes, visible: team = 'web', insert: ours(team), writable: [team], columns: [owner, team]}
  - {name: checked, from: notes, policy: row.owner == actor.id, write: id > 0, hide: [team], writable: [owner]}
mutations:
  - {name: add, entity: note, insert: {id: $id, owner: $owner, team: web}, guard: public}
  - {name: give, entity: note, update: {owner: $owner}, guard: public}
  - {name: drop, entity: note, delete: true, guard: public}
  - {name: share, entity: shared, insert: {id: $id, team: $team}, guard: public}
  - {name: pass, entity: checked, update: {owner: $owner}, guard: public}
`, nil)
		const write, visible = "note.write: owner = $actor.id", "note.visible: team = 'web'"
		for i, step := range [][3]string{
			{"add", `{"id":4,"owner":"bob"}`, write + "\n" + visible + ` [{actor.id "ann"} {row.id 4} {row.owner "bob"} {row.team "web"}]`},
			{"give", `{"id":1,"owner":"bob"}`, write + "\n" + visible + ` [{actor.id "ann"} {row.id 1} {row.owner "bob"} {row.team "web"}]`},
			{"give", `{"id":2,"owner":"ann"}`, write + ` [{actor.id "ann"} {row.id 2} {row.owner "bob"} {row.team "web"}]`},
			{"give", `{"id":3,"owner":"ann"}`, visible + ` [{input.id 3}]`},
			{"drop", `{"id":1}`, `note.delete: $actor.role = 'admin' [{actor.claims.role } {row.id 1} {row.team "web"}]`},
			{"share", `{"id":4,"team":"ops"}`, `shared.insert: ours(team) [{actor.claims.org } {row.id 4} {row.team "ops"}]`},
			{"pass", `{"id":1,"owner":"bob"}`, `checked.policy [{row.id 1} {row.owner "bob"}]`},
			{"pass", `{"id":2,"owner":"ann"}`, `checked.policy [{row.id 2} {row.owner "bob"}]`},
		} {
			_, body := tryMutation(t, s, step[0], fmt.Sprint(i), step[1])
			if got := lastTraced(t, s, readKey, "ann"); got != step[2] {
				t.Errorf("%s(%s): trace has\n%s\nwant\n%s", step[0], step[1], got, step[2])
			}
			if strings.Contains(body+lastTraced(t, s, viewKey, "ann"), "bob") || strings.Contains(body, step[2][:10]) {
				t.Errorf("%s(%s) disclosed a value or a rule: %s", step[0], step[1], body)
			}
		}
		if _, body := callAPI(t, "GET", s.url+"/v1/findings", viewKey, "", ""); !strings.Contains(body, "the claim org") {
			t.Errorf("findings = %s, want the missing claim", body)
		}
	})
}

func TestTraceExplainsRejectedTokens(t *testing.T) {
	t.Parallel()
	right, wrong := strings.Repeat("r", 32), strings.Repeat("w", 32)
	s := serve(t, "streams: {objects: memory}\nbackend_keys: ["+operatorKeys+"]\nauth: {jwt: {secret: "+right+", issuer: us, audience: [app]}}", nil)
	const future = 9_000_000_000
	_, generic := callAPI(t, "GET", s.url+"/v1/channels/a/events", "opaque-credential", "", "")
	secrets := []string{"opaque-credential", "private"}
	for i, c := range []struct {
		secret, iss, aud string
		exp              int64
		rule, value      string
	}{
		{right, "us", "app", 1000, "expired", "token.exp 1000"},
		{right, "them", "app", future, `wrong issuer: want iss "us"`, `token.iss "them"`},
		{right, "us", "api", future, `wrong audience: want one of ["app"]`, `token.aud "api"`},
		{wrong, "us", "app", future, "wrong method or signature", `token.alg "HS256"`},
	} {
		actor, claims := fmt.Sprint("user", i), map[string]any{"iss": c.iss, "aud": c.aud, "email": "private"}
		token, err := auth.Sign([]byte(c.secret), auth.Identity{Subject: actor, Claims: claims, ExpiresAt: time.Unix(c.exp, 0)})
		if err != nil {
			t.Fatal(err)
		}
		secrets = append(secrets, strings.Split(token, ".")...)
		if _, body := callAPI(t, "GET", s.url+"/v1/channels/a/events", token, "", ""); body != generic {
			t.Errorf("the client got %s, want %s", body, generic)
		}
		if got := lastTraced(t, s, viewKey, actor); !strings.Contains(got, c.rule) || !strings.Contains(got, c.value) {
			t.Errorf("trace has %s, want %s and %s", got, c.rule, c.value)
		}
	}
	_, all := callAPI(t, "GET", s.url+"/v1/rejections?type=authenticate", readKey, "", "")
	if strings.Count(all, `"unverified":true`) != 5 || !strings.Contains(all, "malformed") {
		t.Errorf("rejections = %s, want all five", all)
	}
	for _, secret := range secrets {
		if strings.Contains(all, secret) {
			t.Errorf("rejections contain %s", secret)
		}
	}
}

func TestConsoleNamesTheNullClaimOfAFailedInsert(t *testing.T) {
	onBothDatabases(t, "CREATE TABLE notes (id integer PRIMARY KEY, org text NOT NULL)", func(t *testing.T, config string, _ func(string)) {
		s := serve(t, strings.Replace(config, "backend_keys: [", "backend_keys: ["+operatorKeys+", ", 1)+`
entities: [{name: note, from: notes}]
mutations: [{name: add, entity: note, insert: {id: $id, org: $actor.org}, guard: public}]
`, nil)
		_, body := callAPI(t, "POST", s.url+"/v1/mutations/add", token(t, "ann", map[string]any{"org": nil}), "1", `{"input":{"id":1}}`)
		if !strings.Contains(body, "NOT_NULL") {
			t.Errorf("the response is %s, want NOT_NULL", body)
		}
		if _, findings := callAPI(t, "GET", s.url+"/v1/findings", viewKey, "", ""); !strings.Contains(findings, "claim org, which is missing or null") {
			t.Errorf("the findings are %s, want the claim org", findings)
		}
	})
}
