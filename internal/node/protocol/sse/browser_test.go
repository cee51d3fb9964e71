package sse

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/wire"
)

// browserRequest has the headers of an EventSource, and then the given names and values.
func browserRequest(changes ...string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/events", nil)
	r.Header = http.Header{
		"Accept": {"text/event-stream"}, "Cache-Control": {"no-cache"}, "User-Agent": {"Mozilla/5.0"},
		"Sec-Fetch-Mode": {"cors"}, "Sec-Fetch-Dest": {"empty"},
	}
	for i := 0; i < len(changes); i += 2 {
		r.Header.Set(changes[i], changes[i+1])
	}
	return r
}

// respond answers with an error, or for nil with a stream that ends at once.
func respond(r *http.Request, draining bool, err error) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	problems := rest.Problems{Refused: func(wire.Code) {}, Logger: slog.New(slog.DiscardHandler)}
	reconnects := Reconnects{Draining: func() bool { return draining }, DrainWindow: 20 * time.Second}
	reconnects.wrap(func(w http.ResponseWriter, _ *http.Request) {
		if err != nil {
			problems.Write(w, err)
			return
		}
		w.Header().Set("Content-Type", contentType)
		fmt.Fprint(w, "data: 1\n\n")
	})(w, r)
	return w
}

func TestOnlyAnEventSourceGetsAnotherStatus(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		changes []string
		want    int
	}{
		"EventSource":           {nil, 200},
		"EventSource over HTTP": {[]string{"Sec-Fetch-Mode", "", "Sec-Fetch-Dest", ""}, 200},
		"a page's fetch":        {[]string{"Cache-Control", ""}, 503},
		"a fetch with a token":  {[]string{"Authorization", "Bearer a"}, 503},
		"a library":             {[]string{"User-Agent", "Go-http-client/1.1"}, 503},
		"Node's fetch":          {[]string{"Sec-Fetch-Dest", ""}, 503},
		"several types":         {[]string{"Accept", "text/event-stream, application/json"}, 503},
	} {
		if got := respond(browserRequest(c.changes...), true, wire.Draining()); got.Code != c.want || strings.Contains(got.Body.String(), "retry:") != (c.want == 200) {
			t.Errorf("%s: got %d %s, want %d", name, got.Code, got.Body, c.want)
		}
	}
}

func TestEveryRetryableCodeKeepsAnEventSourceOpen(t *testing.T) {
	t.Parallel()
	for _, info := range wire.Codes() {
		got := respond(browserRequest("Last-Event-ID", "7@e"), false, wire.Errorf(info.Code, "two\nlines"))
		stream := regexp.MustCompile(`^retry: \d+\nid: 7@e\nevent: closed\ndata: .*"` + string(info.Code) + `".*\n\n$`)
		if (got.Code == 200) != info.Retry || stream.MatchString(got.Body.String()) != info.Retry {
			t.Errorf("%s: got %d %s", info.Code, got.Code, got.Body)
		}
	}
}

func TestEventSourceIsToldHowLongToWait(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		draining    bool
		err         error
		least, most int
	}{
		"an ordinary end":         {false, nil, 1500, 4500},
		"a limit with a delay":    {false, &wire.Error{Code: wire.CodeSubscriptionLimit, Retry: 8 * time.Second}, 8000, 9500},
		"a very short delay":      {false, &wire.Error{Code: wire.CodeAcceptBudget, Retry: time.Millisecond}, 1000, 2500},
		"an end while draining":   {true, nil, 24_000, 25_500},
		"a refusal when draining": {true, wire.Draining(), 24_000, 25_500},
	} {
		body := respond(browserRequest(), c.draining, c.err).Body.String()
		last := 0
		for _, m := range regexp.MustCompile(`(?m)^retry: (\d+)\n`).FindAllStringSubmatch(body, -1) {
			last, _ = strconv.Atoi(m[1])
		}
		if last < c.least || last > c.most {
			t.Errorf("%s: the last retry is %d, want %d to %d:\n%s", name, last, c.least, c.most, body)
		}
	}
}

func TestPositionComesFromTheHeaderOrTheURL(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ query, header, want string }{
		{"since=7@a", "", `"since":{"epoch":"a","offset":7}`},
		{"since=7@a&last=3", "", `"since":{"epoch":"a","offset":7}`},
		{"since=7@a", "9@b", `"since":{"epoch":"b","offset":9}`},
		{"since=&last=3", "", `"since":{"last":3}`},
		{"since=7", "", "since must be the id of an event"},
	} {
		r := browserRequest("Last-Event-ID", c.header)
		r.URL.RawQuery = c.query
		command, err := Command(r)
		if got := fmt.Sprint(string(command), err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
