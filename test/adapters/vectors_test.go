//go:build unix

package adapters_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"encoding/json/v2"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/tidewire/tidewire/internal/testenv"
)

// play is one request, and what the application does for it. In a statement or a body, {100 KB} and
// {17 MB} stand for that many letters.
type play struct {
	// Request has the request's headers.
	Request map[string]string `json:"request"`
	// Statements default to one read.
	Statements []string `json:"statements"`
	// Status defaults to 200.
	Status int `json:"status"`
	// Headers are those of the response. Its type defaults to HTML.
	Headers map[string]string `json:"headers"`
	// Body defaults to a page. In it, {script} marks where the script's tag belongs.
	Body string `json:"body"`
	// Encoding is latin1, utf-16 or gzip, or empty for UTF-8.
	Encoding string `json:"encoding"`
	// Route is the first segment of the path, and Query follows that. The default is play.
	Route string `json:"route"`
	Query string `json:"query"`
	// README.md describes the rest.
	Session    map[string]any `json:"session"`
	Effect     string         `json:"effect"`
	Late       []string       `json:"late"`
	LateEffect string         `json:"lateEffect"`
}

// vector is one case of spec/vectors/adapters.json. Its play has the path /ROUTE/NAME.
type vector struct {
	play
	Name string `json:"name"`
	// Outage means that Tidewire is down.
	Outage bool `json:"outage"`
	// Earlier is played first, by the same browser and while Tidewire is up.
	Earlier *play `json:"earlier"`
	Want    struct {
		// Ticket is "issued" for one from Tidewire, "none" or "paused". Empty means no ticket.
		Ticket string `json:"ticket"`
		// Tags means that the body has both tags. Otherwise it must be unchanged.
		Tags  bool   `json:"tags"`
		Nonce string `json:"nonce"`
		// Watch means that a paused page has Tidewire's ticket for its notice.
		Watch bool `json:"watch"`
		// Session has what the browser's next request finds in its session.
		Session map[string]any `json:"session"`
		// Later is the ticket of the route's next page, which does nothing late.
		Later string `json:"later"`
		// Headers has a value or an element of some headers of the response. Empty means none.
		Headers map[string]string `json:"headers"`
		// Lacks has an element that a header of the response must not have.
		Lacks map[string]string `json:"lacks"`
		// SentHeaders has the values of some headers of the request for the ticket.
		SentHeaders map[string]string `json:"sentHeaders"`
	} `json:"want"`
}

// vectors returns the cases that have an outage, or those that have none.
func vectors(t *testing.T, outage bool) (all []vector) {
	data, err := os.ReadFile("../../spec/vectors/adapters.json")
	must(t, err)
	must(t, json.Unmarshal(data, &all, json.RejectUnknownMembers(true)))
	return slices.DeleteFunc(all, func(v vector) bool { return v.Outage != outage })
}

func passesTheCases(t *testing.T, s *site) {
	for _, v := range vectors(t, false) {
		t.Run(v.Name, func(t *testing.T) { v.check(t, s) })
	}
}

func logsASharedRouteOnce(t *testing.T, s *site) {
	for _, name := range []string{"first", "second"} {
		s.play(t, name, play{Headers: map[string]string{"Cache-Control": "public, max-age=60"}}, cookieJar{})
	}
	equal(t, "the times that the log names the option", s.logged(t, `(?i)cached_?pages`), 1)
}

// passesTheOutage ends Tidewire for good.
func passesTheOutage(t *testing.T, s *site) {
	cases := vectors(t, true)
	for _, v := range cases {
		if v.Earlier != nil {
			s.judged(t, "earlier", *v.Earlier, cookieJar{})
		}
	}
	s.gateway.stop()
	for _, v := range cases {
		t.Run(v.Name, func(t *testing.T) { v.check(t, s) })
	}
}

func (v vector) check(t *testing.T, s *site) {
	if testenv.Race && len(v.Statements) > 10 && !v.Outage {
		t.Skip("with the race detector, the node analyzes 1 MiB for longer than an adapter waits")
	}
	if v.Session != nil && !s.readsSessions || v.Effect+v.LateEffect != "" && !s.seesEffects {
		t.Skip("the adapter cannot see that")
	}
	name := regexp.MustCompile(`\W+`).ReplaceAllString(v.Name, "-")
	jar := cookieJar{}
	switch {
	case v.Outage:
		v.checkResponse(t, s, s.play(t, name, v.play, jar))
	case v.Want.Later != "":
		v.checkLate(t, s, name)
	case v.Session != nil:
		v.checkSession(t, s, name)
	default:
		v.checkResponse(t, s, s.judged(t, name, v.play, jar))
	}
}

// checkSession repeats the whole case if Tidewire has not answered, since a play changes its
// session.
func (v vector) checkSession(t *testing.T, s *site, name string) {
	var jar cookieJar
	var got response
	testenv.Eventually(t, "an answer from Tidewire", func() bool {
		jar = cookieJar{}
		s.play(t, "earlier", *v.Earlier, jar)
		s.gateway.takeAnswer()
		got = s.play(t, name, v.play, jar)
		return s.hasAnswer(got)
	})
	v.checkResponse(t, s, got)
	var session map[string]any
	next := s.play(t, "next", play{Session: map[string]any{}}, jar)
	must(t, json.Unmarshal([]byte(next.Header.Get("Played-Session")), &session))
	if !reflect.DeepEqual(session, v.Want.Session) {
		t.Errorf("the session = %v, want %v", session, v.Want.Session)
	}
}

// checkLate plays only once, since the adapter remembers what was late.
func (v vector) checkLate(t *testing.T, s *site, name string) {
	s.get(t, "/tasks/team?v=1", live)
	// On a busy machine, the page may have no ticket to take back.
	if got := s.play(t, name, v.play, cookieJar{}); got.ticket() != "none" {
		v.checkResponse(t, s, got)
		testenv.Eventually(t, "the report", func() bool {
			report, isKnown := s.gateway.lateReportOf(got.ticket())
			return isKnown && len(report.Statements) == len(v.Late) && report.header.Get("Tidewire-Acted") == v.LateEffect
		})
	}
	testenv.Eventually(t, "a page that includes what was late", func() bool {
		later := s.judged(t, name+"-later", play{Route: v.Route}, cookieJar{})
		sent := s.gateway.registrationOf(t, later)
		isIncluded := len(sent.Statements) > len(v.Late) && sent.header.Get("Tidewire-Acted") == v.LateEffect
		return isIncluded && (later.ticket() == "paused") == (v.Want.Later == "paused")
	})
}

func (v vector) checkResponse(t *testing.T, s *site, got response) {
	equal(t, "status", got.StatusCode, cmp.Or(v.Status, http.StatusOK))
	if v.Want.Tags {
		equal(t, "nonce", hasTagsAt(t, got, v.bodyWith(scriptMark), ""), v.Want.Nonce)
	} else if got.body != v.bodyWith("") {
		t.Errorf("the body has changed to:\n%.2000s", got.body)
	}
	if _, isNamed := v.Want.Headers["Tidewire-Ticket"]; !isNamed {
		equal(t, "Tidewire-Ticket", got.Header.Get("Tidewire-Ticket"), got.ticket())
	}
	for name, want := range v.Want.Headers {
		if value := got.Header.Get(name); value != want && (want == "" || !got.lists(name, want)) {
			t.Errorf("%s = %q, want %q", name, value, want)
		}
	}
	for name, element := range v.Want.Lacks {
		equal(t, name+" has "+element, got.lists(name, element), false)
	}
	if v.Want.Ticket != "issued" {
		equal(t, "ticket", got.ticket(), v.Want.Ticket)
	} else {
		equal(t, "paused", got.ticket() == "paused", false)
	}
	var issued registration
	if got.ticket() != "" && !v.Outage {
		issued = s.gateway.registrationOf(t, got)
	}
	equal(t, "Tidewire has given a watch", issued.Watch != "", v.Want.Watch)
	if meta := metaTag.FindStringSubmatch(got.body); v.Want.Tags {
		equal(t, "data-watch", meta[3], issued.Watch)
	}
	if _, isNamed := v.Want.Headers["Tidewire-Watch"]; !isNamed {
		equal(t, "Tidewire-Watch", got.Header.Get("Tidewire-Watch"), issued.Watch)
	}
	sent := issued.header
	for name, want := range v.Want.SentHeaders {
		equal(t, name, sent.Get(name), want)
	}
	if route := sent.Get("Tidewire-Route"); sent.Get("Tidewire-Template") != "" && !playTemplate.MatchString(route) {
		t.Errorf("Tidewire-Route = %q, want the template of /play/{name}", route)
	}
}

// playTemplate matches /play/{name} and /play/:name, with or without percent-encoding.
var playTemplate = regexp.MustCompile(`^(/|%2F)(play|late-\d)(/|%2F)(%7Bname%7D|(:|%3A)name)$`)

// judged repeats a play until Tidewire has answered, if the adapter asks it at all. On a busy
// machine, any request may meet a pause.
func (s *site) judged(t *testing.T, name string, p play, jar cookieJar) (got response) {
	t.Helper()
	testenv.Eventually(t, "an answer from Tidewire for "+name, func() bool {
		s.gateway.takeAnswer()
		got = s.play(t, name, p, jar)
		return s.hasAnswer(got)
	})
	return got
}

// hasAnswer reports whether a response has Tidewire's last answer, or needs none.
func (s *site) hasAnswer(got response) bool {
	return got.ticket() == "" || got.ticket() == s.gateway.takeAnswer()
}

// play has the fixture play a request, and returns the response without its compression.
func (s *site) play(t *testing.T, name string, p play, jar cookieJar) response {
	t.Helper()
	statements := []string{"SELECT title FROM tasks WHERE team_id = 1"}
	if p.Statements != nil {
		statements = statements[:0]
	}
	for _, statement := range p.Statements {
		statements = append(statements, padded(statement))
	}
	headers := map[string]string{"Content-Type": "text/html; charset=utf-8"}
	maps.Copy(headers, p.Headers)
	body := []byte(p.bodyWith(""))
	if p.Encoding == "gzip" {
		body = zipped(t, body)
	}
	members := map[string]any{
		"statements": statements, "status": cmp.Or(p.Status, http.StatusOK), "headers": headers, "body": body,
		"effect": p.Effect, "late": p.Late, "lateEffect": p.LateEffect,
	}
	if p.Session != nil {
		members["session"] = p.Session
	}
	file, err := json.Marshal(members)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(s.dir, name+".json"), file, 0o600))

	var request []string
	if len(jar) > 0 {
		request = append(request, jar.header())
	}
	for name, value := range p.Request {
		request = append(request, name+": "+value)
	}
	got := s.once(t, "/"+cmp.Or(p.Route, "play")+"/"+name+p.Query, request...)
	jar.keep(got)
	if p.Encoding == "gzip" {
		return unzipped(t, got)
	}
	return got
}

// bodyWith returns the body before compression, with a text where the script's tag belongs.
func (p play) bodyWith(script string) string {
	body := strings.Replace(padded(cmp.Or(p.Body, markedPageOf("a1"))), scriptMark, script, 1)
	switch p.Encoding {
	case "latin1":
		return strings.ReplaceAll(body, "é", "\xe9")
	case "utf-16":
		units, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+body))) // Numbers cannot fail.
		return string(units)
	}
	return body
}

var padded = strings.NewReplacer("{100 KB}", strings.Repeat("x", 100_000), "{17 MB}", strings.Repeat("x", 17_000_000)).Replace

func zipped(t *testing.T, body []byte) []byte {
	var out bytes.Buffer
	writer := gzip.NewWriter(&out)
	_, err := writer.Write(body)
	must(t, cmp.Or(err, writer.Close()))
	return out.Bytes()
}

func unzipped(t *testing.T, got response) response {
	t.Helper()
	reader, err := gzip.NewReader(strings.NewReader(got.body))
	must(t, err)
	body, err := io.ReadAll(reader)
	must(t, err)
	return response{got.Response, string(body)}
}
