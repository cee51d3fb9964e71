package integration_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/wire"
)

// notes is an application with a table of notes.
type notes struct {
	*server
	t    *testing.T
	db   *sqlite.Database
	shut atomic.Bool // the guard denies
}

type note struct {
	Text string `json:"text"`
}

func openNotes(t *testing.T, o tidewire.Options, more ...func(*notes, *tidewire.Node) error) *notes {
	t.Helper()
	db, err := sqlite.OpenDatabase(filepath.Join(t.TempDir(), "notes.db"), sqlite.DatabaseOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	a := &notes{t: t, db: db}
	a.exec(`CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL, author TEXT)`)
	o.Database, o.Authenticate = db, bearer
	a.server = start(t, o, func(n *tidewire.Node) error {
		err := n.Mutation(tidewire.Mutation{
			Name: "addNote", Aliases: []string{"newNote"},
			Guard: func(context.Context, tidewire.Access) error {
				if a.shut.Load() {
					return tidewire.ErrDenied
				}
				return nil
			},
			Run: sqlite.Mutate(db, func(_ context.Context, tx *sqlite.Tx, c *mutation.Call, in note) (any, error) {
				switch in.Text {
				case "":
					return nil, mutation.Refuse("TEXT_EMPTY", "a note needs a text")
				case "broken":
					return nil, errors.New("the secret reason")
				}
				_, err := tx.Exec(`INSERT INTO notes (text, author) VALUES (?, ?)`, in.Text, c.Actor.ID)
				return map[string]string{"text": in.Text}, err
			}),
		})
		for _, f := range more {
			err = errors.Join(err, f(a, n))
		}
		return err
	})
	return a
}

func (a *notes) exec(sql string) {
	a.t.Helper()
	err := a.db.Write(a.t.Context(), func(tx *sqlite.Tx) error {
		_, err := tx.Exec(sql)
		return err
	})
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *notes) texts() string {
	a.t.Helper()
	var out []string
	err := a.db.Write(a.t.Context(), func(tx *sqlite.Tx) error {
		rows, err := tx.Query(`SELECT text FROM notes ORDER BY id`)
		for _, r := range rows {
			out = append(out, r[0].Text())
		}
		return err
	})
	if err != nil {
		a.t.Fatal(err)
	}
	return strings.Join(out, " ")
}

// written is the answer to a write, of any form.
type written struct {
	Result   json.RawMessage
	Records  []struct{ Of, ID, Row json.RawMessage }
	Row      json.RawMessage
	Repeated bool
	Now      int64
	Results  []struct {
		written
		Error *tidewire.Problem
	}
	tidewire.Problem
	status int
	header http.Header
}

func (a *notes) mutate(path, token, key, body string, header ...string) (out written) {
	a.t.Helper()
	req, err := http.NewRequestWithContext(a.t.Context(), http.MethodPost, a.http.URL+"/v1/mutations"+path, strings.NewReader(body))
	if err != nil {
		a.t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		a.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		a.t.Fatalf("%s: %v", text, err)
	}
	out.status, out.header = resp.StatusCode, resp.Header
	return out
}

func want(t *testing.T, got written, status int, code wire.Code) {
	t.Helper()
	if got.status != status || got.Code != code {
		t.Errorf("answered %d %s (%s), want %d %s", got.status, got.Code, got.Detail, status, code)
	}
}

// The answer to a write was lost, and a deployment has renamed it: it is repeated, and not refused.
func TestAWriteIsDoneOnceWhenItIsRenamed(t *testing.T) {
	t.Parallel()
	var done atomic.Int64
	run := mutation.Mutation{Store: mutation.NewMemory(), Run: func(context.Context, mutation.Tx, *mutation.Call) (any, []mutation.Record, error) {
		return done.Add(1), nil, nil
	}}
	for i, m := range []tidewire.Mutation{{Name: "edit"}, {Name: "change", Aliases: []string{"edit"}}} {
		m.Guard, m.Run = tidewire.Public, run
		a := &notes{t: t, server: start(t, tidewire.Options{Authenticate: bearer}, func(n *tidewire.Node) error { return n.Mutation(m) })}
		if got := a.mutate("/edit", "ok-alice", "k", `{"input":1}`); got.status != 200 || got.Repeated != (i > 0) || string(got.Result) != "1" {
			t.Errorf("%s: %+v", m.Name, got)
		}
	}
}

// Shows L01 and L03.
func TestAWriteWithAKeyIsDoneOnce(t *testing.T) {
	t.Parallel()
	a := openNotes(t, tidewire.Options{})
	for i := range 3 {
		got := a.mutate("/addNote", "ok-alice", `"k/1"`, `{"input":{"text":"a"}}`)
		if got.status != 200 || got.Repeated != (i > 0) || string(got.Result) != `{"text":"a"}` || got.Now == 0 {
			t.Errorf("%d: %+v", i, got)
		}
	}
	want(t, a.mutate("/addNote", "ok-alice", "k/1", `{"input":{"text":"b"}}`), 422, wire.CodeKeyReused)
	if got := a.mutate("/addNote", "ok-bob", "k/1", `{"input":{"text":"c"}}`); got.status != 200 || got.Repeated { // another actor's key
		t.Errorf("%+v", got)
	}
	if got := a.mutate("/newNote", "ok-alice", "k/1", `{"input":{"text":"a"}}`); !got.Repeated { // an alias
		t.Errorf("%+v", got)
	}
	week := fmt.Sprint(7 * 24 * 3600 * 1000)
	want(t, a.mutate("/addNote", "ok-alice", "k/9", `{"input":{"text":"late"},"sentAgoMs":`+week+`}`), 410, wire.CodeMutationExpired)
	if got := a.texts(); got != "a c" {
		t.Errorf("the notes are %q", got)
	}
}

// Shows L04.
func TestWritesAreRefusedWithACode(t *testing.T) {
	t.Parallel()
	a := openNotes(t, tidewire.Options{}, func(a *notes, n *tidewire.Node) error {
		return n.Mutation(tidewire.Mutation{Name: "closed", Run: sqlite.Mutate(a.db, func(context.Context, *sqlite.Tx, *mutation.Call, note) (any, error) {
			return nil, errors.New("nobody may come here")
		})})
	})
	empty := a.mutate("/addNote", "ok-alice", "1", `{"input":{"text":""}}`)
	want(t, empty, 403, wire.CodeMutationRefused)
	if empty.Reason != "TEXT_EMPTY" || empty.Detail != "a note needs a text" {
		t.Errorf("%+v", empty)
	}
	broken := a.mutate("/addNote", "ok-alice", "2", `{"input":{"text":"broken"}}`)
	want(t, broken, 500, wire.CodeInternal)
	if strings.Contains(broken.Detail, "secret") {
		t.Errorf("the client is told %q", broken.Detail)
	}
	for _, c := range []struct {
		path, key, body string
		status          int
		code            wire.Code
	}{
		{"/addNote", "", `{"input":{"text":"a"}}`, 400, wire.CodeBodyInvalid},
		{"/addNote", "a,b", `{"input":{"text":"a"}}`, 400, wire.CodeBodyInvalid},
		{"/addNote", strings.Repeat("k", 129), `{"input":{"text":"a"}}`, 400, wire.CodeBodyInvalid},
		{"/addNote", "3", `{"input":{"text":"a"},"sentAgoMs":-1}`, 400, wire.CodeBodyInvalid},
		{"/addNote", "3", `{"input":{"text":"a","author":"ok-bob"}}`, 400, wire.CodeInputInvalid},
		{"/addNote", "3", `{"input":{"Text":"a"}}`, 400, wire.CodeInputInvalid},
		{"/addNote", "3", `{"input":{"text":7}}`, 400, wire.CodeInputInvalid},
		{"/addNote", "3", `{"input":[]}`, 400, wire.CodeInputInvalid},
		{"/addNote", "3", `{"input":{"text":"` + strings.Repeat("a", 256<<10) + `"}}`, 413, wire.CodeBodyTooLarge},
		{"/closed", "3", `{"input":{"text":"a"}}`, 403, wire.CodeTopicForbidden},
		{"/unknown", "3", `{"input":{"text":"a"}}`, 404, wire.CodeMutationUnknown},
		{"", "", `{"mutations":[` + strings.Repeat(`{"key":"1","name":"addNote"},`, 250) + `{"key":"1","name":"addNote"}]}`, 413, wire.CodeBodyTooLarge},
	} {
		got := a.mutate(c.path, "ok-alice", c.key, c.body)
		if got.status != c.status || got.Code != c.code {
			t.Errorf("%s %.60s: %d %s (%s), want %d %s", c.path, c.body, got.status, got.Code, got.Detail, c.status, c.code)
		}
		if strings.Contains(c.body, `"Text"`) && !strings.HasSuffix(got.Detail, `unknown field "Text": names are case-sensitive`) {
			t.Errorf("a name that differs in its case: %s", got.Detail)
		}
		if strings.Contains(c.body, `"text":7`) && got.Detail != "the input of addNote: text must be a string (got number)" {
			t.Errorf("a value that does not fit: %s", got.Detail)
		}
		if strings.Contains(got.Detail, "addNote") && c.path == "/unknown" {
			t.Errorf("a refusal lists what exists: %s", got.Detail)
		}
	}
	if got := a.texts(); got != "" {
		t.Errorf("the notes are %q", got)
	}
}

// The key of a backend opens all else over HTTP, so who tries it is told what a write takes.
func TestABackendKeyDoesNotWrite(t *testing.T) {
	t.Parallel()
	a := openNotes(t, tidewire.Options{Backend: auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}})})
	if got := a.mutate("/addNote", apiKey, "1", `{"input":{"text":"a"}}`); got.Code != wire.CodeSocketUnauthenticated || !strings.Contains(got.Detail, "backend key") {
		t.Errorf("%s: %s", got.Code, got.Detail)
	}
}

func TestABackendThatIsSlowIsNotTheDatabase(t *testing.T) {
	t.Parallel()
	hangs := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // then the server notices that the caller is gone
		<-r.Context().Done()
	}))
	t.Cleanup(hangs.Close)
	caller, err := app.New(app.Options{URL: hangs.URL, Secret: "0123456789abcdef", Timeout: 20 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(caller.Close)
	a := openNotes(t, tidewire.Options{}, func(_ *notes, n *tidewire.Node) error {
		return n.Mutation(tidewire.Mutation{Name: "checkout", Guard: tidewire.Public, Run: app.Mutation{Caller: caller, Path: "/checkout"}})
	})
	want(t, a.mutate("/checkout", "ok-alice", "1", `{}`), 502, wire.CodeAppUnavailable)
}

// Somebody who lost a right after a write was done must not be told that it was not.
func TestARepetitionIsAnsweredAfterTheRightIsGone(t *testing.T) {
	t.Parallel()
	a := openNotes(t, tidewire.Options{})
	if got := a.mutate("/addNote", "ok-alice", "1", `{"input":{"text":"a"}}`); got.status != 200 {
		t.Fatalf("%+v", got)
	}
	a.shut.Store(true)
	if got := a.mutate("/addNote", "ok-alice", "1", `{"input":{"text":"a"},"sentAgoMs":10}`); got.status != 200 || !got.Repeated {
		t.Errorf("%+v", got)
	}
	want(t, a.mutate("/addNote", "ok-alice", "2", `{"input":{"text":"a"},"sentAgoMs":10}`), 403, wire.CodeTopicForbidden)
	want(t, a.mutate("/addNote", "ok-bob", "1", `{"input":{"text":"a"},"sentAgoMs":10}`), 403, wire.CodeTopicForbidden)
}

// Shows L11.
func TestABatchStopsBehindWhatCannotBeDoneNow(t *testing.T) {
	t.Parallel()
	a := openNotes(t, tidewire.Options{})
	body := `{"mutations":[
		{"key":"1","name":"addNote","input":{"text":"a"}},
		{"key":"2","name":"addNote","input":{"text":""}},
		{"key":"3","name":"addNote","input":{"text":"b"}},
		{"key":"4","name":"addNote","input":{"text":"broken"}},
		{"key":"5","name":"addNote","input":{"text":"c"}}]}`
	for i := range 2 {
		got := a.mutate("", "ok-alice", "", body)
		if len(got.Results) != 4 {
			t.Fatalf("%d results: %+v", len(got.Results), got)
		}
		for n, code := range []wire.Code{"", wire.CodeMutationRefused, "", wire.CodeInternal} {
			r := got.Results[n]
			if code == "" && (r.Error != nil || r.Repeated != (i > 0) || r.Now == 0) || code != "" && (r.Error == nil || r.Error.Code != code) {
				t.Errorf("%d.%d: %+v", i, n, r)
			}
		}
	}
	if got := a.texts(); got != "a b" {
		t.Errorf("the notes are %q", got)
	}
}

func TestABatchEndsWhenItsResultsAreLarge(t *testing.T) {
	t.Parallel()
	a := openNotes(t, tidewire.Options{}, func(a *notes, n *tidewire.Node) error {
		return n.Mutation(tidewire.Mutation{Name: "large", Guard: tidewire.Public, Run: sqlite.Mutate(a.db, func(_ context.Context, _ *sqlite.Tx, _ *mutation.Call, in note) (any, error) {
			return strings.Repeat("a", 200<<10), nil
		})})
	})
	var writes []string
	for i := range 20 {
		writes = append(writes, fmt.Sprintf(`{"key":"%d","name":"large","input":{"text":"a"}}`, i))
	}
	if got := a.mutate("", "ok-alice", "", `{"mutations":[`+strings.Join(writes, ",")+`]}`); len(got.Results) != 6 {
		t.Errorf("%d results, want the 6 that pass 1 MiB", len(got.Results))
	}
}

func TestPagesOfOtherOriginsWrite(t *testing.T) {
	t.Parallel()
	a := openNotes(t, tidewire.Options{AllowedOrigins: []string{"https://app.example"}})
	ask := func(origin string) *http.Response {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodOptions, a.http.URL+"/v1/mutations/addNote", bytes.NewReader(nil))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Origin", origin)
		req.Header.Set("Access-Control-Request-Method", "POST")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		return resp
	}
	ok := ask("https://app.example")
	if ok.StatusCode != 204 || ok.Header.Get("Access-Control-Allow-Origin") != "https://app.example" || !strings.Contains(ok.Header.Get("Access-Control-Allow-Headers"), "Idempotency-Key") {
		t.Errorf("%d %v", ok.StatusCode, ok.Header)
	}
	if other := ask("https://evil.example"); other.StatusCode != 403 || other.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("%d %v", other.StatusCode, other.Header)
	}
	for _, text := range []string{"a", ""} { // a page may read a refusal too
		got := a.mutate("/addNote", "ok-alice", "1"+text, `{"input":{"text":"`+text+`"}}`, "Origin", "https://app.example")
		if got.header.Get("Access-Control-Allow-Origin") != "https://app.example" || got.header.Get("Access-Control-Allow-Credentials") != "true" {
			t.Errorf("%v", got.header)
		}
	}
	want(t, a.mutate("/addNote", "ok-alice", "2", `{"input":{"text":"b"}}`, "Origin", "https://evil.example"), 403, wire.CodeOriginForbidden)
	if got := a.texts(); got != "a" {
		t.Errorf("the notes are %q", got)
	}
}
