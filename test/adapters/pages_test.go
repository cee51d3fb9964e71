//go:build unix

package adapters_test

import (
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var pageChecks = []check{
	{"script", servesTheScript},
	{"page", addsTheTags},
	{"refresh", refreshesAPage},
	{"redirect", reportsARedirect},
	{"gzip", keepsCompression},
	{"etag", keepsConditionalRequests},
	{"shared", logsASharedRouteOnce},
	{"post", leavesAPostAlone},
	{"time", allowsAWriteOfATime},
	{"session", keepsTheSession},
}

const (
	scriptPath = "/_tidewire/script"
	scriptMark = "{script}"
)

// markedPageOf returns the fixtures' page, with a mark where the script's tag belongs.
func markedPageOf(titles string) string {
	return "<!doctype html><html><head>" + scriptMark + "<title>Café</title></head><body><p>" + titles + "</p></body></html>"
}

func pageOf(titles string) string { return strings.Replace(markedPageOf(titles), scriptMark, "", 1) }

var (
	scriptTag = regexp.MustCompile(`<script src="([^"]*)` + scriptPath + `"(?: nonce="([^"]*)")?></script>`)
	metaTag   = regexp.MustCompile(`<meta name="tidewire" content="([^"]*)" data-url="([^"]*)"(?: data-watch="([^"]*)")?>$`)
)

// hasTags checks that a response is a page with the script first in its head and the ticket last,
// and returns the script's nonce.
func hasTags(t *testing.T, got response, page string) (nonce string) {
	t.Helper()
	return hasTagsAt(t, got, strings.Replace(page, "<head>", "<head>"+scriptMark, 1), "")
}

// hasTagsAt is hasTags for a page that marks the script's place, of an application below a root.
func hasTagsAt(t *testing.T, got response, marked, root string) (nonce string) {
	t.Helper()
	script := scriptTag.FindStringSubmatch(got.body)
	meta := metaTag.FindStringSubmatch(got.body)
	if got.StatusCode != http.StatusOK || script == nil || meta == nil {
		t.Fatalf("status %d, want a page with both tags:\n%.2000s", got.StatusCode, got.body)
	}
	equal(t, "the script's root", script[1], root)
	equal(t, "the ticket in the page", meta[1], got.ticket())
	equal(t, "data-url", html.UnescapeString(meta[2]), publicURL)
	equal(t, "data-url is escaped", meta[2] != publicURL, true)
	if rest := strings.NewReplacer(script[0], scriptMark, meta[0], "").Replace(got.body); rest != marked {
		t.Errorf("the page = %.2000q, want %.2000q", rest, marked)
	}
	return script[2]
}

func servesTheScript(t *testing.T, s *site) {
	got := s.once(t, scriptPath)
	equal(t, "status", got.StatusCode, http.StatusOK)
	equal(t, "the body is Tidewire's script", got.body == s.ask(http.MethodGet, "/v1/page.js", nil).Body.String(), true)
	equal(t, "the type is JavaScript", strings.Contains(got.Header.Get("Content-Type"), "javascript"), true)
	equal(t, "max-age=3600", got.lists("Cache-Control", "max-age=3600"), true)
}

func addsTheTags(t *testing.T, s *site) {
	got := s.get(t, "/page/plain?v=1")
	equal(t, "nonce", hasTags(t, got, pageOf("a1")), "")
	equal(t, "Tidewire-Page", s.gateway.registrationOf(t, got).header.Get("Tidewire-Page"), "1")
	equal(t, "its own Cache-Control", got.lists("Cache-Control", "max-age=60"), true)
	equal(t, "Vary has Tidewire-Live", got.lists("Vary", "Tidewire-Live"), true)

	page := s.connect(t)
	sid := page.watch("/page/plain?v=8")
	s.rename(8)
	equal(t, "signalled", page.isSignalled(sid), true)
}

func refreshesAPage(t *testing.T, s *site) {
	got := s.get(t, "/page/plain?v=1", refresh)
	hasTags(t, got, pageOf("a1"))
	equal(t, "Tidewire-Page", s.gateway.registrationOf(t, got).header.Get("Tidewire-Page"), "1")
	equal(t, "no-store", got.lists("Cache-Control", "no-store"), true)
}

func reportsARedirect(t *testing.T, s *site) {
	got := s.get(t, "/status?v=302", refresh)
	equal(t, "status", got.StatusCode, http.StatusNoContent)
	equal(t, "Tidewire-Redirect", got.Header.Get("Tidewire-Redirect"), "1")
	equal(t, "no-store", got.lists("Cache-Control", "no-store"), true)
	equal(t, "ticket", got.ticket(), "")
	equal(t, "status without the header", s.get(t, "/status?v=302").StatusCode, http.StatusFound)
}

func keepsCompression(t *testing.T, s *site) {
	got := s.get(t, "/page/gzip?v=1", "Accept-Encoding: gzip, deflate, br, zstd")
	equal(t, "Content-Encoding", got.Header.Get("Content-Encoding"), "gzip")
	hasTags(t, unzipped(t, got), pageOf("a1"))
	hasTags(t, s.get(t, "/page/gzip?v=1"), pageOf("a1"))
}

func keepsConditionalRequests(t *testing.T, s *site) {
	condition := "If-None-Match: " + s.get(t, "/page/etag?v=1").Header.Get("ETag")
	unchanged := s.get(t, "/page/etag?v=1", condition)
	equal(t, "status", unchanged.StatusCode, http.StatusNotModified)
	equal(t, "body", unchanged.body, "")
	hasTags(t, s.get(t, "/page/etag?v=1", `If-None-Match: "tidewire"`, refresh), pageOf("a1"))
}

func leavesAPostAlone(t *testing.T, s *site) {
	posted, err := s.try(http.MethodPost, "/page/plain?v=1")
	must(t, err)
	equal(t, "body", posted.body, pageOf("a1"))
	equal(t, "ticket", posted.ticket(), "")
}

// The framework writes the time in its own way.
func allowsAWriteOfATime(t *testing.T, s *site) {
	seen := s.get(t, "/page/seen?v=10")
	s.gateway.registrationOf(t, seen)
	equal(t, "a page that writes a time is paused", seen.ticket() == "paused", false)
}

// cookieJar has the cookies of one browser, by name.
type cookieJar map[string]string

func (jar cookieJar) header() string {
	var pairs []string
	for name, value := range jar {
		pairs = append(pairs, name+"="+value)
	}
	return "Cookie: " + strings.Join(pairs, "; ")
}

// visit sends a request with the cookies, and keeps those of the response.
func (jar cookieJar) visit(t *testing.T, s *site, path string, headers ...string) response {
	t.Helper()
	got := s.once(t, path, append(headers, jar.header())...)
	equal(t, "the status of "+path, got.StatusCode, http.StatusOK)
	jar.keep(got)
	return got
}

func (jar cookieJar) keep(got response) {
	for _, cookie := range got.Cookies() {
		jar[cookie.Name] = cookie.Value
		if cookie.MaxAge < 0 {
			delete(jar, cookie.Name)
		}
	}
}

func (r response) setsCookie(name string) bool {
	return slices.ContainsFunc(r.Cookies(), func(c *http.Cookie) bool { return c.Name == name })
}

func keepsTheSession(t *testing.T, s *site) {
	if s.sessionCookie == "" {
		t.Skip("the framework has no sessions")
	}
	keepsTheSessionAt(t, s, "/page/flash?v=1")
}

// keepsTheSessionAt checks the refreshes of a page that shows flash messages.
func keepsTheSessionAt(t *testing.T, s *site, path string) {
	jar := cookieJar{}
	jar.visit(t, s, "/login")
	times := func() string { return "" }
	if s.sessionTimes != "" {
		s.db.Exec(s.ageSessions)
		times = func() string { return strings.Join(slices.Sorted(slices.Values(s.db.Column(s.sessionTimes))), ",") }
	}
	before := times()
	for _, header := range []string{refresh, live} {
		got := jar.visit(t, s, path, header)
		equal(t, header+" renews the cookie", got.setsCookie(s.sessionCookie), false)
		equal(t, "the sessions' times after "+header, times(), before)
	}

	next := jar.visit(t, s, path)
	equal(t, "the next page has the message", strings.Contains(next.body, "Welcome"), true)
	equal(t, "the next page renews the cookie", next.setsCookie(s.sessionCookie), true)
	equal(t, "the next page renews the row", times() != before, s.sessionTimes != "")
	equal(t, "the next page is paused", next.ticket() == "paused", false)
	equal(t, "a later page has the message", strings.Contains(jar.visit(t, s, path).body, "Welcome"), false)
}

// renewsOnlyANewKey checks the routes /own/visit, which saves its session, and /own/rotate.
func renewsOnlyANewKey(t *testing.T, s *site) {
	jar := cookieJar{}
	jar.visit(t, s, "/login")
	renews := func(header string) bool { return jar.visit(t, s, "/own/visit", header).setsCookie(s.sessionCookie) }
	equal(t, "a refresh renews the cookie", renews(refresh), false)
	equal(t, "a request for JSON renews the cookie", renews(live), false)
	before := jar[s.sessionCookie]
	jar.visit(t, s, "/own/rotate", refresh)
	equal(t, "the key has changed", jar[s.sessionCookie] != before, true)
}

// keepsASessionInACookie checks the routes below /cookie, whose cookie holds the whole session.
func keepsASessionInACookie(t *testing.T, s *site) {
	const path = "/cookie/flash?v=1"
	jar := cookieJar{}
	jar.visit(t, s, "/cookie/login", refresh)
	equal(t, "the cookies that a refresh sets", len(jar.visit(t, s, path, refresh).Cookies()), 0)
	equal(t, "the next page has the message", strings.Contains(jar.visit(t, s, path).body, "Welcome"), true)
	equal(t, "a later page has the message", strings.Contains(jar.visit(t, s, path).body, "Welcome"), false)
}
