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
}

// vector is one case of spec/vectors/adapters.json. Its play has the path /play/NAME.
type vector struct {
	play
	Name string `json:"name"`
	// Outage means that Tidewire is down. Earlier is then played while it is still up.
	Outage  bool  `json:"outage"`
	Earlier *play `json:"earlier"`
	Want    struct {
		// Ticket is "issued" for one from Tidewire, "none" or "paused". Empty means no ticket.
		Ticket string `json:"ticket"`
		// Tags means that the body has both tags. Otherwise it must be unchanged.
		Tags  bool   `json:"tags"`
		Nonce string `json:"nonce"`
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
	// All shared pages have had one route.
	equal(t, "the times that the log names the option", s.logged(t, `(?i)cached_?pages`), 1)
}

// passesTheOutage ends Tidewire for good.
func passesTheOutage(t *testing.T, s *site) {
	cases := vectors(t, true)
	for _, v := range cases {
		if v.Earlier != nil {
			s.judged(t, "earlier", *v.Earlier)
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
	name := regexp.MustCompile(`\W+`).ReplaceAllString(v.Name, "-")
	var got response
	if v.Outage {
		got = s.play(t, name, v.play)
	} else {
		got = s.judged(t, name, v.play)
	}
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
		return
	}
	equal(t, "paused", got.ticket() == "paused", false)
	sent := s.gateway.registrationOf(t, got).header
	for name, want := range v.Want.SentHeaders {
		equal(t, name, sent.Get(name), want)
	}
	if route := sent.Get("Tidewire-Route"); sent.Get("Tidewire-Template") != "" && !playTemplate.MatchString(route) {
		t.Errorf("Tidewire-Route = %q, want the template of /play/{name}", route)
	}
}

// playTemplate matches /play/{name} and /play/:name, with or without percent-encoding.
var playTemplate = regexp.MustCompile(`^(/|%2F)play(/|%2F)(%7Bname%7D|(:|%3A)name)$`)

// judged repeats a play until Tidewire has answered, if the adapter asks it at all. On a busy
// machine, any request may meet a pause.
func (s *site) judged(t *testing.T, name string, p play) (got response) {
	t.Helper()
	testenv.Eventually(t, "an answer from Tidewire for "+name, func() bool {
		s.gateway.takeAnswer()
		got = s.play(t, name, p)
		return got.ticket() == "" || got.ticket() == s.gateway.takeAnswer()
	})
	return got
}

// play has the fixture play a request, and returns the response without its compression.
func (s *site) play(t *testing.T, name string, p play) response {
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
	file, err := json.Marshal(map[string]any{
		"statements": statements, "status": cmp.Or(p.Status, http.StatusOK), "headers": headers, "body": body,
	})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(s.dir, name+".json"), file, 0o600))

	var request []string
	for name, value := range p.Request {
		request = append(request, name+": "+value)
	}
	got := s.once(t, "/play/"+name, request...)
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
