package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/testenv"
)

// claimIDs are values of claims, with the neighbours that a rounded number would become.
var claimIDs = []string{
	"0", "-7", "41", "42", "999999", "1000000", "1000001", "9007199254740992", "9007199254740993", "9007199254740994", "9223372036854775806", "9223372036854775807",
	"9223372036854775808", "18446744073709551616", "18446744073709551617", "1e6", "true", "null", "ann",
}

// claimCases are claims of every JSON type. id is the user whose channel the claim opens, and n the
// row that it shows; empty means none.
var claimCases = []struct{ claim, id, n string }{
	{`0`, "0", "0"},
	{`-7`, "-7", "-7"},
	{`42`, "42", "42"},
	{`999999`, "999999", "999999"},
	{`1000000`, "1000000", "1000000"},
	{`1e6`, "1000000", "1000000"},
	{`42.0`, "42", "42"},
	{`9007199254740992`, "9007199254740992", "9007199254740992"},
	{`9007199254740993`, "9007199254740993", "9007199254740993"},
	{`9223372036854775807`, "9223372036854775807", "9223372036854775807"},
	{`9223372036854775808`, "9223372036854775808", ""}, // beyond int64, so the column cannot have this value
	{`18446744073709551617`, "18446744073709551617", ""},
	{`42.5`, "", ""},
	{`1e300`, "", ""},
	{`"42"`, "42", ""}, // not a number; see below for $actor
	{`"1e6"`, "1e6", ""},
	{`"ann"`, "ann", ""},
	{`""`, "", ""},
	{`true`, "true", ""},
	{`null`, "", ""},
	{`[42]`, "", ""},
	{`{"id":42}`, "", ""},
	{``, "", ""}, // missing
}

// Shows S03, S04.
func TestClaimsOfEveryTypeGiveExactlyTheirOwn(t *testing.T) {
	t.Parallel()
	rows := []string{}
	for i, id := range claimIDs[:12] {
		rows = append(rows, fmt.Sprintf("(%d, %s)", i, id))
	}
	path, _ := sqliteFile(t, `CREATE TABLE things (id INTEGER PRIMARY KEY, n INTEGER NOT NULL, t TEXT GENERATED ALWAYS AS (CAST(n AS TEXT)) STORED); INSERT INTO things VALUES `+strings.Join(rows, ","))
	s := serve(t, `
auth: {jwt: {secret: `+jwtSecret+`}, api_keys: [{name: program, key: program-key-0123456789}]}
backend_keys: [{name: b, key: backend-key-0123456789}]
streams: {objects: memory}
database: sqlite:`+path+`
channels:
  - {pattern: 'user.{id}', guard: 'params.id == string(actor.claims.uid)'}
queries:
  - {name: visible, from: things, visible: n = $actor.uid, guard: public}
  - {name: text, from: things, visible: t = $actor.uid, guard: public}
  - {name: policy, from: things, policy: row.n == actor.claims.uid, guard: public}
  - {name: guarded, from: things, visible: "TRUE", guard: 'actor.claims.uid == 9007199254740993'}
`, nil)
	check := func(name, credential string, claims map[string]any, id, n string) {
		t.Helper()
		var want []string
		if id != "" {
			want = []string{id}
		}
		native := rawClient(t, s.url, credential)
		native.say(`{"type":"hello","protocol":1}`)
		if got := nativeChannels(native); !slices.Equal(got, want) {
			t.Errorf("%s opens the channels of %v, want %v", name, got, want)
		}
		if got := goWSChannels(t, s.url, credential); !slices.Equal(got, want) {
			t.Errorf("%s opens to a go-ws client the channels of %v, want %v", name, got, want)
		}
		for _, query := range []string{"visible", "text", "policy"} {
			shown := n
			if name == `"42"` && query != "policy" {
				shown = "42" // a parameter is converted to the type of its column if possible
			} else if query == "text" {
				shown = "" // a number does not equal a text
			}
			if got := native.rowsOf(query); got != shown {
				t.Errorf("%s shows in %s the rows %q, want %q", name, query, got, shown)
			}
			if got := rowsOverHTTP(t, s.url, query, claims); got != shown {
				t.Errorf("%s as the actor of a request shows in %s the rows %q, want %q", name, query, got, shown)
			}
		}
		if got, want := native.rowsOf("guarded") != "", name == "9007199254740993"; got != want {
			t.Errorf("%s may ask the guarded query: %v, want %v", name, got, want)
		}
	}
	for _, c := range claimCases {
		claims := map[string]any{}
		if c.claim != "" {
			claims["uid"] = json.RawMessage(c.claim)
		}
		check(c.claim, token(t, "ann", claims), claims, c.id, c.n)
	}
	check("an API key", "program-key-0123456789", nil, "", "") // keys have no claims
}

// nativeChannels returns the ids for which the client may subscribe to user.ID.
func nativeChannels(r raw) (ids []string) {
	r.t.Helper()
	for i, id := range claimIDs {
		r.say(fmt.Sprintf(`{"type":"subscribe","sid":"c%d","channel":"user.%s"}`, i, id))
		if m := r.answer(); m["type"] == "subscribed" {
			ids = append(ids, id)
		}
	}
	return ids
}

// answer returns the answer to a subscribe command.
func (r raw) answer() map[string]any {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), testenv.Patience)
	defer cancel()
	for {
		_, b, err := r.conn.Read(ctx)
		if err != nil {
			r.t.Fatal(err)
		}
		var m map[string]any
		if err := json.Unmarshal(b, &m); err != nil {
			r.t.Fatal(err)
		}
		if m["type"] == "subscribed" || m["type"] == "refused" {
			return m
		}
	}
}

// rowsOf subscribes to a live query and returns the column n of its rows.
func (r raw) rowsOf(query string) string {
	r.t.Helper()
	r.say(fmt.Sprintf(`{"type":"subscribe","sid":%q,"query":%q}`, query, query))
	if r.answer()["type"] != "subscribed" {
		return ""
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), testenv.Patience)
	defer cancel()
	_, b, err := r.conn.Read(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	return column(r.t, b)
}

// column returns the column n of a snapshot.
func column(t *testing.T, snapshot []byte) string {
	t.Helper()
	var m struct {
		Rows []struct{ N json.RawMessage }
	}
	if err := json.Unmarshal(snapshot, &m); err != nil {
		t.Fatalf("%s: %v", snapshot, err)
	}
	var all []string
	for _, r := range m.Rows {
		all = append(all, strings.Trim(string(r.N), `"`))
	}
	return strings.Join(all, " ")
}

func rowsOverHTTP(t *testing.T, base, query string, claims map[string]any) string {
	t.Helper()
	actor := maps.Clone(claims)
	if actor == nil {
		actor = map[string]any{}
	}
	actor["id"] = "ann"
	text, err := json.Marshal(actor)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/v1/queries/"+query+"?actor="+url.QueryEscape(string(text)), nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer backend-key-0123456789")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return column(t, body)
}

// goWSChannels does the same as nativeChannels in the protocol of go-ws, which only answers refused
// subscriptions.
func goWSChannels(t *testing.T, base, token string) (ids []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	conn, _, err := websocket.Dial(ctx, strings.Replace(base, "http", "ws", 1)+"/ws", &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"Bearer " + token}}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	for _, id := range claimIDs {
		for _, m := range []string{`{"type":"subscribe","data":"user.` + id + `"}`, `{"type":"ping"}`} {
			if err := conn.Write(ctx, websocket.MessageText, []byte(m)); err != nil {
				t.Fatal(err)
			}
		}
		for refused := false; ; {
			_, b, err := conn.Read(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(string(b), `"pong"`) {
				if !refused {
					ids = append(ids, id)
				}
				break
			}
			refused = true
		}
	}
	return ids
}

// Shows S07.
func TestTenantMayBeAClaimOfAnyType(t *testing.T) {
	t.Parallel()
	s := serve(t, `
auth: {jwt: {secret: `+jwtSecret+`}, tenant_claim: org}
limits: {subscriptions_per_tenant: 2}
streams: {objects: memory}
channels: [{pattern: 'a.*', guard: public}]
`, nil)
	for _, claim := range []string{`42`, `9007199254740993`, `9007199254740992`, `18446744073709551616`, `1.5`, `"red"`, `true`, `["a","b"]`, `{"id":7}`} {
		c := rawClient(t, s.url, token(t, "ann", map[string]any{"org": json.RawMessage(claim)}))
		c.say(`{"type":"hello","protocol":1}`)
		subscribed := 0
		for i := range 4 {
			c.say(fmt.Sprintf(`{"type":"subscribe","sid":"%d","channel":"a.%d"}`, i, i))
			if c.answer()["type"] == "subscribed" {
				subscribed++
			}
		}
		if subscribed != 2 {
			t.Errorf("org is %s: %d subscriptions with a limit of 2", claim, subscribed)
		}
	}
	// A claim that is a text names the same tenant.
	c := rawClient(t, s.url, token(t, "ann", map[string]any{"org": "42"}))
	c.say(`{"type":"hello","protocol":1}`, `{"type":"subscribe","sid":"1","channel":"a.1"}`)
	if m := c.answer(); m["code"] != "SUBSCRIPTION_LIMIT" {
		t.Errorf(`"42" beside 42: %v, want SUBSCRIPTION_LIMIT`, m)
	}
	if log := s.stderr.String(); strings.Contains(log, "tenant_claim") {
		t.Errorf("the log complains:\n%s", log)
	}
	for range 2 {
		none := rawClient(t, s.url, token(t, "ann", nil))
		none.say(`{"type":"hello","protocol":1}`, `{"type":"subscribe","sid":"1","channel":"a.1"}`)
		none.answer()
	}
	if log := s.stderr.String(); strings.Count(log, "tenant_claim") != 1 {
		t.Errorf("the log does not say once that an actor has no tenant:\n%s", log)
	}
}
