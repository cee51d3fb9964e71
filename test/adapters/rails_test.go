//go:build unix

package adapters_test

import (
	"bufio"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

var rails = fixture{
	command: func(t testing.TB, port string) []string {
		puma := testenv.Program(t, "puma")
		return []string{puma, "-e", "production", "-t", "5", "-b", "tcp://127.0.0.1:" + port, "testdata/rails/config.ru"}
	},
	testClient: func(t testing.TB) []string {
		return []string{testenv.Program(t, "ruby"), "testdata/rails/test_client.rb"}
	},
	hasWorkers:    true,
	schema:        "CREATE TABLE visits (id integer PRIMARY KEY)",
	sessionCookie: "_session",
	readsSessions: true,
	seesEffects:   true,
	own: []check{
		{"routes", namesRailsRoutes},
		{"long tags", readsLongTags},
		{"root", keepsRailsScriptOnItsOrigin},
		{"noise", leavesOutRailsOwnStatements},
		{"databases", timesOtherDatabases},
		{"job", pausesAPageThatEnqueues},
		{"threads", followsOtherThreads},
		{"policy", copiesTheNonceOfRails},
		{"bodies", passesFilesAndEnumerators},
		{"times", savesNoSessionForTimes},
		{"rotation", keepsRotatedTokens},
		{"csrf", keepsANewCSRFToken},
		{"captcha", keepsAChallengeValid},
		{"flash", keepsTheMessagesThatJSONAdds},
		{"id", savesANewIDInARefresh},
		{"after reply", reportsAWriteAfterTheReply},
	},
}

func TestRails(t *testing.T)      { conform(t, rails) }
func BenchmarkRails(b *testing.B) { measure(b, rails) }

func TestRailsUnits(t *testing.T) {
	for _, name := range []string{"session_change", "late_actions", "recording"} {
		passes(t, testenv.Program(t, "ruby"), "../../ruby/test/"+name+"_test.rb")
	}
}

// passes runs a file of unit tests with its interpreter.
func passes(t *testing.T, interpreter, file string) {
	t.Helper()
	if output, err := exec.Command(interpreter, file).CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", file, err, output)
	}
}

// A mounted Rack application has routes that Rails does not know, so it is named by its path.
func namesRailsRoutes(t *testing.T, s *site) {
	for _, c := range []struct{ path, route, template string }{
		{"/rails/teams/1/tasks.json", "/rails/teams/:v/tasks", "1"},
		{"/rails/second/secret", "/rails/second/*rest", "1"},
		{"/rails/shops/secret/teams/1", "/teams/:v", "1"},
		{"/rails/rack/tasks", "/rails/rack/tasks", ""},
	} {
		sent := s.gateway.registrationOf(t, s.get(t, c.path, live)).header
		route, err := url.PathUnescape(sent.Get("Tidewire-Route"))
		must(t, err)
		equal(t, "the route of "+c.path, route, c.route)
		equal(t, "Tidewire-Template of "+c.path, sent.Get("Tidewire-Template"), c.template)
	}
}

// The regular expressions of Ruby and PHP have limits that these bodies could reach.
func readsLongTags(t *testing.T, s *site) {
	long := strings.Repeat("-x =", 1<<20)
	for _, body := range []string{
		"<!doctype html><!-- " + long + " --><html><head>" + scriptMark,
		"<html " + long + "><head>" + scriptMark,
		"<!doctype html>" + scriptMark + "<p " + long,
	} {
		hasTagsAt(t, s.judged(t, "long", play{Body: body}, cookieJar{}), body, "")
	}
}

func keepsRailsScriptOnItsOrigin(t *testing.T, s *site) {
	got := s.another(t, `RAILS_RELATIVE_URL_ROOT=//\a"b`).once(t, "/page/plain?v=1")
	hasTagsAt(t, got, markedPageOf("a1"), "/%5Ca%22b")
}

// The route reads the catalog, uses the query cache, and writes to Solid Cache and a session store.
func leavesOutRailsOwnStatements(t *testing.T, s *site) {
	sent := s.gateway.registrationOf(t, s.get(t, "/rails/cached?v=1"))
	if len(sent.Statements) != 1 || !strings.Contains(sent.Statements[0].SQL, "team_id") {
		t.Errorf("statements = %v, want only the read of tasks", sent.Statements)
	}
}

func timesOtherDatabases(t *testing.T, s *site) {
	for _, path := range []string{"/rails/other?v=1", "/rails/replica?v=1"} {
		sent := s.gateway.registrationOf(t, s.get(t, path))
		equal(t, "the timer for "+path, len(sent.Timed) > 0, true)
		if len(sent.Statements) != 2 || !strings.Contains(sent.Statements[0].SQL, "team_id") || sent.Statements[1].SQL != "" {
			t.Errorf("the statements of %s = %v, want the read of tasks and an unknown one", path, sent.Statements)
		}
	}
}

func pausesAPageThatEnqueues(t *testing.T, s *site) {
	equal(t, "ticket", s.get(t, "/rails/enqueue?v=1").ticket(), "paused")
	equal(t, "the effect of a scheduled job", s.get(t, "/rails/schedule?v=1").Header.Get("Tidewire-Acted"), "job")
}

// The first route has a query with load_async, and the second uses ActionController::Live.
func followsOtherThreads(t *testing.T, s *site) {
	page := s.connect(t)
	for _, path := range []string{"/rails/async?v=20", "/rails/threaded?v=20"} {
		sid := page.watch(path)
		s.rename(20)
		equal(t, path+" is signalled", page.isSignalled(sid), true)
	}
}

func copiesTheNonceOfRails(t *testing.T, s *site) {
	got := s.get(t, "/rails/policy?v=1")
	nonce := hasTags(t, got, pageOf("a1"))
	equal(t, "the policy", got.Header.Get("Content-Security-Policy"), "script-src 'strict-dynamic' 'nonce-"+nonce+"'")
}

func passesFilesAndEnumerators(t *testing.T, s *site) {
	file := s.once(t, "/rails/file?v=1", live)
	equal(t, "the file", file.body, pageOf("a1"))
	equal(t, "the file's ticket", file.ticket(), "")

	stream, err := s.open(http.MethodGet, "/rails/endless?v=1")
	must(t, err)
	line, err := bufio.NewReader(stream.Body).ReadString('\n')
	must(t, err)
	must(t, stream.Body.Close())
	equal(t, "the stream's first line", line, pageOf("a1")+"\n")
}

// Devise's timeout, and many that are written by hand, keep the last request's time in the session.
func savesNoSessionForTimes(t *testing.T, s *site) {
	jar := cookieJar{}
	jar.visit(t, s, "/rails/touch?v=1")
	equal(t, "a refresh renews the cookie", jar.visit(t, s, "/rails/touch?v=1", refresh).setsCookie(s.sessionCookie), false)
}

func keepsRotatedTokens(t *testing.T, s *site) {
	jar := cookieJar{}
	jar.visit(t, s, "/login")
	jar.visit(t, s, "/rails/rotate?remember=second", live)
	equal(t, "the token in a cookie", jar["remember"], "second")
	equal(t, "what the live request sees", jar.visit(t, s, "/rails/rotate?to=third", live).body, `["third",null]`)
	equal(t, "what the next request sees", jar.visit(t, s, "/rails/rotate").body, `["third","Welcome"]`)
}

// A refresh may bring the first form that a session has seen.
func keepsANewCSRFToken(t *testing.T, s *site) {
	jar := cookieJar{}
	jar.visit(t, s, "/login")
	token := jar.visit(t, s, "/rails/form", refresh).body
	equal(t, "the token is valid", jar.visit(t, s, "/rails/verify?token="+url.QueryEscape(token)).body, "true")
}

// The page stores a new random token at each request, and its form sends that back.
func keepsAChallengeValid(t *testing.T, s *site) {
	const path = "/rails/captcha?v=1"
	jar := cookieJar{}
	jar.visit(t, s, path)
	loaded := jar.visit(t, s, path)
	equal(t, "the load is paused", loaded.ticket() == "paused", false)
	equal(t, "the effect of a refresh", jar.visit(t, s, path, refresh).Header.Get("Tidewire-Acted"), "secret")
	spinner := regexp.MustCompile(`a1,(\w+)`).FindStringSubmatch(loaded.body)[1]
	equal(t, "the form is valid", jar.visit(t, s, "/rails/solve?spinner="+spinner).body, "true")
}

func keepsTheMessagesThatJSONAdds(t *testing.T, s *site) { keepsAddedMessages(t, s, "/rails") }

// keepsAddedMessages checks the routes notify, which adds a flash message, and flashes.
func keepsAddedMessages(t *testing.T, s *site, prefix string) {
	for header, want := range map[string]string{live: `["Welcome","Saved"]`, refresh: `["Welcome",null]`} {
		jar := cookieJar{}
		jar.visit(t, s, "/login")
		equal(t, "what "+header+" sees", jar.visit(t, s, prefix+"/notify", header).body, "[null]")
		equal(t, "the messages after "+header, jar.visit(t, s, prefix+"/flashes").body, want)
		equal(t, "the messages of a later request", jar.visit(t, s, prefix+"/flashes").body, "[null,null]")
	}
}

func savesANewIDInARefresh(t *testing.T, s *site) { savesNewIDs(t, s, "/rails") }

// savesNewIDs checks the routes renew, which keeps the session's values, and logout.
func savesNewIDs(t *testing.T, s *site, prefix string) {
	for route, want := range map[string]string{"/renew": `["Welcome",null]`, "/logout": "[null,null]"} {
		jar := cookieJar{}
		jar.visit(t, s, "/login")
		equal(t, route+" sets the cookie", jar.visit(t, s, prefix+route+"?v=1", refresh).setsCookie(s.sessionCookie), true)
		equal(t, "the messages after "+route, jar.visit(t, s, prefix+"/flashes").body, want)
	}
}

func reportsAWriteAfterTheReply(t *testing.T, s *site) {
	reportsLateWrite(t, s, "/rails/after_reply?v=12")
}

// reportsLateWrite checks a page that counts its view after its response.
func reportsLateWrite(t *testing.T, s *site, path string) {
	t.Helper()
	// On a busy machine, the page may have no ticket to take back.
	if ticket := s.once(t, path).ticket(); ticket != "none" {
		testenv.Eventually(t, "the report of "+path, func() bool {
			_, isKnown := s.gateway.lateReportOf(ticket)
			return isKnown
		})
	}
	testenv.Eventually(t, "a pause of "+path, func() bool { return s.once(t, path, refresh).ticket() == "paused" })
}
