package endpoints_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire/endpoints"
)

// judge stands for a Tidewire that pauses a page for each UPDATE.
type judge struct {
	opts    endpoints.Options
	log     strings.Builder
	reports chan []string // has the statements of each late report; closed by nobody
}

func newJudge(t *testing.T) *judge {
	t.Setenv("TIDEWIRE_ENABLED", "1")
	j := &judge{reports: make(chan []string, 100)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Statements []struct{ SQL string } }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
		}
		var texts []string
		for _, s := range body.Statements {
			texts = append(texts, s.SQL)
		}
		if r.Header.Get("Tidewire-Late") == "issued" {
			j.reports <- slices.Sorted(slices.Values(texts))
		}
		if strings.Contains(strings.Join(texts, ";"), "UPDATE") {
			_, _ = io.WriteString(w, `{"ticket":"paused","watch":"\"><b>"}`)
			return
		}
		_, _ = io.WriteString(w, `{"ticket":"issued"}`)
	}))
	t.Cleanup(server.Close)
	j.opts = endpoints.Options{URL: server.URL, Key: "key", Timeout: time.Minute}
	j.opts.Logger = slog.New(slog.NewTextHandler(&j.log, nil))
	return j
}

func TestLateWritesAreReportedAndPauseTheirRoute(t *testing.T) {
	j := newJudge(t)
	var ctx context.Context
	h := endpoints.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx = context.WithoutCancel(r.Context())
		endpoints.Record(ctx, "INSERT INTO sessions VALUES (1)")
		page(document)(w, r)
	}), j.opts)
	get(h, "/a")
	for _, sql := range []string{"SELECT 2", "INSERT INTO sessions VALUES (2)", "UPDATE a SET n = 1", "UPDATE a SET n = 2"} {
		endpoints.Record(ctx, sql)
	}
	if got, want := <-j.reports, []string{"UPDATE a SET n = 1"}; !slices.Equal(got, want) {
		t.Errorf("first report = %q, want %q", got, want)
	}
	endpoints.Record(ctx, "DELETE FROM b")
	if got, want := <-j.reports, []string{"DELETE FROM b", "UPDATE a SET n = 1"}; !slices.Equal(got, want) {
		t.Errorf("second report = %q, want %q", got, want)
	}
	for path, want := range map[string]string{"/a": "paused", "/b": "issued"} {
		got := get(h, path)
		if ticket := got.Header().Get("Tidewire-Ticket"); ticket != want {
			t.Errorf("ticket of %s = %q, want %q", path, ticket, want)
		}
		if strings.Contains(got.Body.String(), "data-watch") {
			t.Errorf("page %s has a watch that is not valid: %s", path, got.Body)
		}
	}
}

// tables gives each case a statement of its own, since the process remembers strays.
var tables atomic.Int64

func TestStrayWritePausesARouteAtItsThirdRequestInARow(t *testing.T) {
	// In steps, w is a request that overlaps the write, r is one that does not, o is a request of
	// another route, and j is the write outside a request. In want, P marks a paused page.
	for _, c := range []struct{ steps, want string }{
		{"wwwwr", "..PPP"},
		{"wwrww", "....."},
		{"wowowo", "....P."},
		{"jwwww", "....."},
		{"wwwjw", "..P.."},
	} {
		j := newJudge(t)
		table := fmt.Sprint("t", tables.Add(1))
		id := 0
		stray := func() {
			id++
			endpoints.Record(context.Background(), fmt.Sprintf("UPDATE %s SET n = %d RETURNING n", table, id))
		}
		h := endpoints.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "w" {
				stray()
			}
			page(document)(w, r)
		}), j.opts)
		got := ""
		for _, step := range c.steps {
			mark := "."
			if step == 'j' {
				stray()
			} else if get(h, map[rune]string{'w': "/a?w", 'r': "/a", 'o': "/b"}[step]).Header().Get("Tidewire-Ticket") == "paused" {
				mark = "P"
			}
			got += mark
		}
		if got != c.want {
			t.Errorf("pages of %s = %s, want %s", c.steps, got, c.want)
		}
		if got, want := strings.Count(j.log.String(), table), min(1, strings.Count(c.want, "P")); got != want {
			t.Errorf("the log of %s names the write %d times, want %d:\n%s", c.steps, got, want, &j.log)
		}
	}
}
