package demo

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/storage/sqlite"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// table returns the board as lines, by lane and position.
func table(t *testing.T, db *sqlite.Database) string {
	t.Helper()
	var lines []string
	err := db.Write(context.Background(), func(tx *sqlite.Tx) error {
		lines = nil
		rows, err := tx.Query(`SELECT lane || ' ' || id || ' ' || title FROM cards ORDER BY lane, position, id`)
		for _, r := range rows {
			lines = append(lines, r[0].Text())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(lines, "\n")
}

// requests returns a function that sends a request to a handler. header has names and values in
// turns.
func requests(t *testing.T, h http.Handler) func(method, path, body string, header ...string) *httptest.ResponseRecorder {
	return func(method, path, body string, header ...string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
		for i := 0; i+1 < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
}

// The table itself says what a card may be, and a page is told in its words.
func TestTheBoardTakesCardsThatFit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cards, _, err := openBoard(t.Context(), dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	secret := make([]byte, 32)
	node, err := newNode(secret, "demo-0123456789abcdef", cards, Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	token, err := guestToken(secret, "guest-a", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	do, key := requests(t, node), 0
	ask := func(name, input string) *httptest.ResponseRecorder {
		key++
		return do("POST", "/v1/mutations/"+name, `{"input":`+input+`}`, "Authorization", "Bearer "+token, "Idempotency-Key", strconv.Itoa(key))
	}
	for _, c := range []struct {
		name, input string
		status      int
		says        string
	}{
		{"addCard", `{"title":"Two words","lane":"done","position":2}`, 200, `"id":5`},
		{"addCard", `{"title":" "}`, 403, "1 to 80 characters"},
		{"addCard", `{"title":"` + strings.Repeat("é", 81) + `"}`, 403, "1 to 80 characters"},
		{"addCard", `{"title":"x","lane":"nowhere"}`, 403, "MUTATION_REFUSED"},
		{"addCard", `{"title":"x","updated_at":"never"}`, 400, "INPUT_INVALID"},
		{"changeCard", `{"id":1,"title":"'); DROP TABLE cards; --"}`, 200, ""},
		{"changeCard", `{"id":1,"title":""}`, 403, "1 to 80 characters"},
		{"changeCard", `{"id":99,"title":"x"}`, 410, "RECORD_GONE"},
		{"changeCard", `{"id":2,"lane":"done","position":0.5}`, 200, `"position":0.5`},
		{"deleteCard", `{"id":4}`, 200, `"row":null`},
	} {
		if w := ask(c.name, c.input); w.Code != c.status || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s %.40s: %d %s, want %d %s", c.name, c.input, w.Code, w.Body, c.status, c.says)
		}
	}
	want := "doing 3 Chart the shoal\ndone 2 Paint the bow\ndone 5 Two words\ntodo 1 '); DROP TABLE cards; --"
	if diff := cmp.Diff(want, table(t, cards)); diff != "" {
		t.Error(diff)
	}
	err = cards.Write(t.Context(), func(tx *sqlite.Tx) error {
		_, err := tx.Exec(`WITH RECURSIVE n (i) AS (SELECT 5 UNION ALL SELECT i + 1 FROM n WHERE i < 200) INSERT INTO cards (title) SELECT 'x' FROM n`)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if w := ask("addCard", `{"title":"x"}`); w.Code != 403 || !strings.Contains(w.Body.String(), "the board has 200 cards") {
		t.Errorf("a full board: %d %s", w.Code, w.Body)
	}

	// The board is the same when it is opened again.
	before := table(t, cards)
	if err := cards.Close(); err != nil {
		t.Fatal(err)
	}
	again, _, err := openBoard(t.Context(), dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	if after := table(t, again); after != before {
		t.Error(cmp.Diff(before, after))
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}
