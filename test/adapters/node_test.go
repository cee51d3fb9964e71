//go:build unix

package adapters_test

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func nodeCommand(t testing.TB, _ string) []string {
	program := testenv.Program(t, "node")
	for _, path := range []string{"testdata/node/node_modules", "../../js/dist/endpoints/index.js"} {
		if _, err := os.Stat(path); err != nil {
			testenv.Missing(t, path+", which make adapter-deps provides,")
		}
	}
	return []string{program, "testdata/node/app.mjs"}
}

var node = fixture{
	command: nodeCommand,
	testClient: func(t testing.TB) []string {
		// Jest and Vitest set this variable.
		return slices.Concat([]string{"env", "NODE_ENV=test"}, nodeCommand(t, ""), []string{"test"})
	},
	sessionCookie: "connect.sid",
	readsSessions: true,
	own: []check{
		{"renewal", renewsOnlyANewKey},
		{"cookie-session", keepsASessionInACookie},
		{"store", touchesNoStoredSession},
		{"other sessions", appliesTheRulesToOtherSessions},
		{"flash", keepsTheFlashMessagesOfJSON},
		{"slow store", waitsForASlowStore},
	},
}

func TestNode(t *testing.T)      { conform(t, node) }
func BenchmarkNode(b *testing.B) { measure(b, node) }

func touchesNoStoredSession(t *testing.T, s *site) {
	jar := cookieJar{}
	jar.visit(t, s, "/login")
	key, _, _ := strings.Cut(strings.TrimPrefix(jar[s.sessionCookie], "s%3A"), ".")
	stored := func() string {
		var sessions map[string]json.RawMessage
		must(t, json.Unmarshal([]byte(s.once(t, "/expiries").body), &sessions))
		return string(sessions[key])
	}
	before := stored()
	equal(t, "the store has an expiry", strings.Contains(before, "expires"), true)
	for _, header := range []string{refresh, live} {
		jar.visit(t, s, "/own/visit", header)
		equal(t, "the stored session after "+header, stored(), before)
	}
}

// express-session sends the last byte of a page only when the session has been saved.
func waitsForASlowStore(t *testing.T, s *site) {
	hasTags(t, s.get(t, "/slow-store?v=1"), "<!doctype html><html><head></head><body></body></html>")
}

// appliesTheRulesToOtherSessions repeats the cases of sessions in other arrangements.
func appliesTheRulesToOtherSessions(t *testing.T, s *site) {
	for _, c := range []struct{ session, compression string }{
		{"cookie", ""}, {"cookie", "inside"}, {"slow", ""}, {"slow", "inside"}, {"store", "outside"},
	} {
		t.Run(c.session+"-"+c.compression, func(t *testing.T) {
			other := s.another(t, "FIXTURE_SESSION="+c.session, "FIXTURE_COMPRESSION="+c.compression)
			for _, v := range vectors(t, false) {
				if v.Session == nil {
					continue
				}
				if c.compression != "" {
					v.Encoding = "gzip"
					headers := map[string]string{"Accept-Encoding": "gzip"}
					maps.Copy(headers, v.Request)
					v.Request = headers
				}
				t.Run(v.Name, func(t *testing.T) { v.check(t, other) })
			}
		})
	}
}

func keepsTheFlashMessagesOfJSON(t *testing.T, s *site) {
	for _, c := range []struct{ login, notify, page string }{
		{"/login", "/own/notify", "/page/flash?v=1"},
		{"/cookie/login", "/cookie/notify", "/cookie/flash?v=1"},
	} {
		jar := cookieJar{}
		jar.visit(t, s, c.login)
		for _, header := range []string{refresh, live} {
			equal(t, "the messages that "+header+" sees", jar.visit(t, s, c.notify, header).body, "[]")
		}
		equal(t, c.page+" has both messages", strings.Contains(jar.visit(t, s, c.page).body, "<p>Welcome,Added</p>"), true)
	}
}
