package rowguards_test

import (
	"bufio"
	"io"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
)

func TestNewRowUsesItsLogBehindTheWithheldEntries(t *testing.T) {
	t.Parallel()
	const ann = "ann/other"
	db := openSQLite(t)
	n := startRetaining(t, db, inOrg, tidewire.Options{})
	n.open("POST", objectPath, "ann/acme", `{"text":"secret"}`, "Idempotency-Key", "first")
	for range 4 {
		n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	}
	n.commitEach(db, []string{deleteSeven, sharedSeven})

	for _, step := range []struct{ method, query, key, want string }{
		{"GET", "", "", `"first":6,"head":5,"more":false,"entries":[]`},
		{"POST", "", "first", `"duplicate":false`},
		{"POST", "", "first", `"duplicate":true`},
		{"POST", "", "", `"seq":7`},
		{"GET", "?limit=1", "", `"first":6,"head":7,"more":true,"entries":[{"seq":6`},
		{"GET", "?after=5", "", `"entries":[{"seq":6`},
		{"GET", "?after=4", "", "it has 6 to 7"},
		{"GET", "?after=9", "", "it has 6 to 7"},
		{"DELETE", "?keep=0", "", "only a backend may remove"},
	} {
		response := n.open(step.method, objectPath+step.query, ann, `{"text":"fresh"}`, "Idempotency-Key", step.key)
		if got := string(must(io.ReadAll(response.Body))); !strings.Contains(got, step.want) || strings.Contains(got, "secret") {
			t.Errorf("%s %s: got %s, want %s", step.method, step.query, got, step.want)
		}
	}

	for lastEvent, wantsGap := range map[string]bool{"": false, "2": true, "5": false, "2-another": true, "9": true} {
		events := bufio.NewReader(n.open("GET", objectPath, ann, "", "Accept", "text/event-stream", "Last-Event-ID", lastEvent).Body)
		got := ""
		for !strings.Contains(got, "fresh") {
			got += must(events.ReadString('\n'))
		}
		if strings.Contains(got, "secret") || strings.Contains(got, "event: gap") != wantsGap {
			t.Errorf("after the event %q: got %q, want only new entries, and a gap: %t", lastEvent, got, wantsGap)
		}
	}

	n.mustRequest("POST", "/v1/row-guards/object/project.7/adopt", "")
	n.wantRead(ann, objectPath, "secret")
}
