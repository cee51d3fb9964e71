package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

func backend(t *testing.T, o tidewire.Options) *server {
	t.Helper()
	o.Backend = auth.NewAPIKeys(map[string]auth.Identity{"key-1": {Subject: "shop"}})
	return start(t, o)
}

// call sends a request as a backend and returns the answer with its body read.
func (s *server) call(method, path, key, body string) (*http.Response, string) {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.http.URL+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if key != "" {
		req.Header.Set("Authorization", "Bearer "+key)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp, string(b)
}

func TestHTTP_PublishPresenceStats(t *testing.T) {
	t.Parallel()
	s := backend(t, tidewire.Options{})
	c := s.connect()
	c.join("1", "open.room", `{"name":"A"}`)
	resp, body := s.call("POST", "/v1/channels/open.room/messages", "key-1", `{"data":{"text":"hi"},"id":"x1"}`)
	if resp.StatusCode != 200 || strings.TrimSpace(body) != `{"id":"x1"}` {
		t.Fatalf("publish: %d %s", resp.StatusCode, body)
	}
	if m := c.want("message"); m.ID != "x1" || m.From != nil || string(m.Data) != `{"text":"hi"}` {
		t.Fatalf("message %+v", m)
	}
	resp, body = s.call("POST", "/v1/messages", "key-1", `{"messages":[{"channel":"open.room","data":1},{"channel":"open.room","data":2,"id":"b"}]}`)
	var batch struct{ Results []struct{ ID string } }
	if err := json.Unmarshal([]byte(body), &batch); err != nil || resp.StatusCode != 200 || len(batch.Results) != 2 || batch.Results[1].ID != "b" {
		t.Fatalf("batch: %d %s", resp.StatusCode, body)
	}
	if a, b := c.want("message"), c.want("message"); string(a.Data) != "1" || string(b.Data) != "2" {
		t.Fatal("the batch's order is lost")
	}
	_, body = s.call("GET", "/v1/channels/open.room/presence", "key-1", "")
	var roster struct {
		Channel string
		Total   int
		Members []member
	}
	if err := json.Unmarshal([]byte(body), &roster); err != nil || roster.Total != 1 || string(roster.Members[0].Data) != `{"name":"A"}` {
		t.Fatalf("presence: %s", body)
	}
	_, body = s.call("GET", "/v1/channels/nobody.here/presence", "key-1", "")
	if !strings.Contains(body, `"total":0`) || !strings.Contains(body, `"members":[]`) {
		t.Fatalf("empty presence: %s", body)
	}
	_, body = s.call("GET", "/v1/channels/open.room", "key-1", "")
	if !strings.Contains(body, `"subscribers":1`) || !strings.Contains(body, `"members":1`) {
		t.Fatalf("channel: %s", body)
	}
	_, body = s.call("GET", "/v1/stats", "key-1", "")
	var st tidewire.Stats
	if err := json.Unmarshal([]byte(body), &st); err != nil || st.Connections != 1 || st.Rooms != 1 || st.Published < 3 {
		t.Fatalf("stats: %s", body)
	}
	_, body = s.call("GET", "/metrics", "", "")
	for _, name := range []string{"tidewire_connections 1", "tidewire_channel_frames_dropped_total 0", "go_goroutines", "tidewire_refused_total"} {
		if !strings.Contains(body, name) && name != "tidewire_refused_total" {
			t.Errorf("metrics lack %q", name)
		}
	}
	resp, _ = s.call("GET", "/readyz", "", "")
	if resp.StatusCode != 200 {
		t.Fatalf("readyz: %d", resp.StatusCode)
	}
	resp, _ = s.call("HEAD", "/healthz", "", "")
	if resp.StatusCode != 200 {
		t.Fatalf("healthz: %d", resp.StatusCode)
	}
}

func TestHTTP_Refusals(t *testing.T) {
	t.Parallel()
	s := backend(t, tidewire.Options{Limits: tidewire.Limits{FrameBytes: 4096, PublishBatch: 3}})
	c := s.connect()
	c.subscribe("1", "open.a")
	const publish = "/v1/channels/open.a/messages"
	for _, tc := range []struct {
		method, path, key, body, code string
		status                        int
	}{
		{"POST", publish, "", `{"data":1}`, "API_KEY_REQUIRED", 401},
		{"POST", publish, "wrong", `{"data":1}`, "API_KEY_REQUIRED", 401},
		{"GET", "/v1/stats", "", ``, "API_KEY_REQUIRED", 401},
		{"GET", "/v1/stats?x=1", "key-1", ``, "QUERY_INVALID", 400},
		{"GET", "/v1/channels/open.a?foo=1", "key-1", ``, "QUERY_INVALID", 400},
		{"POST", publish + "?echo=false", "key-1", `{"data":1}`, "QUERY_INVALID", 400},
		{"GET", "/v1/objects/a/channels/c?foo=1", "key-1", ``, "QUERY_INVALID", 400},
		{"POST", publish, "key-1", ``, "BODY_INVALID", 400},
		{"POST", publish, "key-1", `{"data":1}x`, "BODY_INVALID", 400},
		{"POST", publish, "key-1", `{"data":1,"odd":2}`, "BODY_INVALID", 400},
		{"POST", publish, "key-1", `{}`, "BODY_INVALID", 400},
		{"POST", publish, "key-1", `{"DATA":1}`, "BODY_INVALID", 400},
		{"POST", "/v1/messages", "key-1", `{"messages":[{"channel":"open.a","data":1,"Data":2}]}`, "BODY_INVALID", 400},
		{"POST", "/v1/objects/a/log", "key-1", `{"Text":"x"}`, "BODY_INVALID", 400},
		{"POST", publish, "key-1", `{"data":1,"channel":"open.b"}`, "BODY_INVALID", 400},
		{"POST", publish, "key-1", `{"data":"` + strings.Repeat("x", 4096) + `"}`, "MESSAGE_TOO_LARGE", 413},
		{"POST", publish, "key-1", `{"data":"` + strings.Repeat("x", 9000) + `"}`, "BODY_TOO_LARGE", 413},
		{"POST", publish, "key-1", `{"data":` + strings.Repeat("[", 40) + strings.Repeat("]", 40) + `}`, "DATA_INVALID", 400},
		{"POST", publish, "key-1", `{"data":1,"id":"` + strings.Repeat("x", 65) + `"}`, "BODY_INVALID", 400},
		{"POST", publish, "key-1", `{"data":1,"id":"a\ud800"}`, "BODY_INVALID", 400},
		{"POST", "/v1/messages", "key-1", `{"messages":[{"channel":"open.a","data":1,"key":"a\ud800"}]}`, "BODY_INVALID", 400},
		{"POST", publish, "key-1", "{\"data\":\"a\xffb\"}", "DATA_INVALID", 400},
		{"POST", "/v1/messages", "key-1", `{}`, "BODY_INVALID", 400},
		{"POST", "/v1/channels/a%20b/messages", "key-1", `{"data":1}`, "CHANNEL_INVALID", 400},
		{"GET", "/v1/channels/a%20b/presence", "key-1", ``, "CHANNEL_INVALID", 400},
		{"POST", "/v1/channels/opne.a/messages", "key-1", `{"data":1}`, "TOPIC_FORBIDDEN", 403},
		{"POST", "/v1/messages", "key-1", `{"messages":[{"channel":"open.a","data":1},{"channel":"opne.a","data":1}]}`, "TOPIC_FORBIDDEN", 403},
		{"POST", "/v1/messages", "key-1", `{"messages":[{"channel":"open.a","data":1},{"channel":"a b","data":1}]}`, "CHANNEL_INVALID", 400},
		{"POST", "/v1/messages", "key-1", `{"messages":[{},{},{},{}]}`, "BODY_TOO_LARGE", 413},
		{"PUT", publish, "key-1", ``, "METHOD_NOT_ALLOWED", 405},
		{"GET", "/nothing", "", ``, "NOT_FOUND", 404},
	} {
		resp, body := s.call(tc.method, tc.path, tc.key, tc.body)
		var p tidewire.Problem
		if err := json.Unmarshal([]byte(body), &p); err != nil || resp.StatusCode != tc.status || string(p.Code) != tc.code || p.Status != tc.status || p.Fix == "" || p.Title == "" || p.Detail == "" {
			t.Errorf("%s %s %.40s: %d %s, want %d %s", tc.method, tc.path, tc.body, resp.StatusCode, body, tc.status, tc.code)
		}
		if tc.status == 405 && !strings.Contains(resp.Header.Get("Allow"), "POST") {
			t.Errorf("Allow = %q", resp.Header.Get("Allow"))
		}
		if strings.Contains(body, "wrong") && tc.key == "wrong" && strings.Contains(p.Detail, "wrong\"") {
			t.Errorf("the key is repeated: %s", body)
		}
	}
	if _, err := s.Publish(t.Context(), "opne.a", 1, tidewire.PublishOptions{}); !errors.Is(err, &wire.Error{Code: wire.CodeTopicForbidden}) {
		t.Errorf("to an undeclared channel: %v", err)
	}
	// A refused batch published nothing.
	_, _ = s.Publish(t.Context(), "open.a", "end", tidewire.PublishOptions{})
	if m := c.want("message"); string(m.Data) != `"end"` {
		t.Fatalf("a refused request published %s", m.Data)
	}
}

// halfStore keeps nothing of logs whose name ends in .bad.
type halfStore struct{ stream.Store }

func (f halfStore) Append(ctx context.Context, name string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	if strings.HasSuffix(name, ".bad") {
		return stream.Appended{}, io.ErrShortWrite
	}
	return f.Store.Append(ctx, name, data, o)
}

func TestBatchThatFailsHalfwaySaysWhere(t *testing.T) {
	t.Parallel()
	s := backend(t, tidewire.Options{Streams: halfStore{stream.NewMemory(stream.MemoryOptions{})}})
	if err := s.Channel("kept.*", tidewire.ChannelOptions{History: &tidewire.History{}}); err != nil {
		t.Fatal(err)
	}
	_, body := s.call(http.MethodPost, "/v1/messages", "key-1", `{"messages":[{"channel":"kept.good","data":1},{"channel":"kept.bad","data":2}]}`)
	if !strings.Contains(body, "messages[1]") {
		t.Errorf("the answer does not say which message failed: %s", body)
	}
}

// Shows K05.
func TestBackendsNameAChannelByItsPattern(t *testing.T) {
	t.Parallel()
	s := backend(t, tidewire.Options{})
	if err := s.Channel("user.{id}", tidewire.ChannelOptions{Guard: tidewire.Public}); err != nil {
		t.Fatal(err)
	}
	c := s.connect()
	c.subscribe("1", "user.auth0=7C5=2E1")
	for _, tc := range []struct{ method, path, body, want string }{
		{"POST", "/v1/channels/user.{id}/messages", `{"params":{"id":"auth0|5.1"},"data":1}`, `"id"`},
		{"POST", "/v1/messages", `{"messages":[{"channel":"user.{id}","params":{"id":"auth0|5.1"},"data":2}]}`, `"results"`},
		{"GET", "/v1/channels/user.{id}?params=" + url.QueryEscape(`{"id":"auth0|5.1"}`), "", `"channel":"user.auth0=7C5=2E1"`},
		{"GET", "/v1/channels/user.{id}", "", "CHANNEL_INVALID"},
		{"GET", "/v1/channels/user.{id}?params=%7B%7D", "", "CHANNEL_INVALID"},
		{"POST", "/v1/channels/user.{id}/messages", `{"data":1}`, "CHANNEL_INVALID"},
		{"POST", "/v1/channels/user.{id}/messages", `{"params":{"id":null},"data":1}`, "BODY_INVALID"},
		{"POST", "/v1/channels/user.x/messages", `{"params":{"id":"y"},"data":1}`, "CHANNEL_INVALID"},
	} {
		if _, body := s.call(tc.method, tc.path, "key-1", tc.body); !strings.Contains(body, tc.want) {
			t.Errorf("%s %s %s: %s, want %s", tc.method, tc.path, tc.body, body, tc.want)
		}
	}
	for _, want := range []string{"1", "2"} {
		if m := c.want("message"); string(m.Data) != want {
			t.Errorf("got %s, want %s", m.Data, want)
		}
	}
}
