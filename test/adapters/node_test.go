//go:build unix

package adapters_test

import (
	"encoding/json"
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
	own: []check{
		{"renewal", renewsOnlyANewKey},
		{"cookie-session", keepsASessionInACookie},
		{"store", touchesNoStoredSession},
		{"token", savesANewToken},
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
	jar.visit(t, s, "/own/visit", refresh)
	equal(t, "the stored session", stored(), before)
}

// express-session sends the last byte of a page only when the session has been saved.
func waitsForASlowStore(t *testing.T, s *site) {
	hasTags(t, s.get(t, "/slow-store?v=1"), "<!doctype html><html><head></head><body></body></html>")
}

// A refresh may bring the first form that a session has seen, and with it a CSRF secret.
func savesANewToken(t *testing.T, s *site) {
	for login, path := range map[string]string{"/login": "/own/token", "/cookie/login": "/cookie/token"} {
		jar := cookieJar{}
		jar.visit(t, s, login)
		jar.visit(t, s, path+"?v=first", refresh)
		equal(t, "the token of "+path, jar.visit(t, s, path+"?v=second").body, "first")
	}
}
