package integration_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
)

// A client comes back to the same result after the log has dropped the patches that it missed,
// while the table's recent changes still lead back to its rows. It follows the rule of the released
// clients, which adopt the server's offset only together with a new epoch.
//
// Shows S28.
func TestLiveQueryResumesWhenTheLogIsTooShort(t *testing.T) {
	t.Parallel()
	const rows = 30
	var fill, deleteAll []feed.Write
	for id := range int64(rows) {
		fill = append(fill, card(id, "7", "a", ""))
		deleteAll = append(deleteAll, noCard(id))
	}
	// toggles alternates a title, so that the client's rows are always one commit away. The count
	// is odd, so that they are not the final rows.
	toggles := func(count int, title string) (commits [][]feed.Write) {
		titles := []string{title, "a"}
		for i := range count {
			commits = append(commits, []feed.Write{card(0, "7", titles[i%2], "")})
		}
		return commits
	}
	for name, tc := range map[string]struct {
		commits [][]feed.Write
		want    string // the frame that follows the response
	}{
		"a large commit":                {[][]feed.Write{deleteAll}, "patch"},
		"a large commit, and another":   {[][]feed.Write{deleteAll, {card(99, "7", "z", "")}}, "snapshot"},
		"more patches than it retains":  {toggles(301, "b"), "snapshot"},
		"more bytes than it may retain": {toggles(101, strings.Repeat("b", 30<<10)), "snapshot"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := cardsDB(t)
			db.Commit(fill...)
			q := board(tidewire.Public)
			q.Limit = 2 * rows
			s := startBoard(t, tidewire.Options{}, db, q)
			witness := s.connect()
			witness.query("1", "board", `{"list":"7"}`, "")
			first := witness.readLive()
			var current, returning list
			current.apply(t, first)
			returning.apply(t, first)
			for _, commit := range tc.commits {
				db.Commit(commit...)
				current.apply(t, witness.readLive())
			}

			c := s.connect()
			since := fmt.Sprintf(`,"since":{"offset":%d,"epoch":%q,"sum":%q}`, first.Version, first.Epoch, first.Sum)
			answer := c.query("1", "board", `{"list":"7"}`, since)
			if *answer.Recovered && answer.Epoch != returning.epoch {
				returning.version, returning.epoch = *answer.Offset, answer.Epoch
			}
			frame := c.readLive()
			returning.apply(t, frame)
			if frame.Type != tc.want || returning.titles() != current.titles() {
				t.Errorf("after a %s the client has %.80s, want a %s and %.80s", frame.Type, returning.titles(), tc.want, current.titles())
			}

			var streamed list
			streamed.apply(t, firstRowsEvent(t, s, fmt.Sprintf("%d@%s", first.Version, first.Epoch)))
			if streamed.titles() != current.titles() {
				t.Errorf("the event stream has %.80s, want %.80s", streamed.titles(), current.titles())
			}
		})
	}
}

// firstRowsEvent resumes the board as an event stream, and returns its first snapshot or patch.
func firstRowsEvent(t *testing.T, s *server, since string) liveMessage {
	t.Helper()
	params := url.Values{"input": {`{"list":"7"}`}, "since": {since}}
	resp := s.get(t, "/v1/queries/board/events?"+params.Encode(), http.StatusOK)
	defer func() { _ = resp.Body.Close() }()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		data, isData := strings.CutPrefix(lines.Text(), "data: ")
		if !isData {
			continue
		}
		var m liveMessage
		if err := json.Unmarshal([]byte(data), &m); err != nil {
			t.Fatal(err)
		}
		if m.Sum != "" {
			return m
		}
	}
	t.Fatalf("the event stream ended without rows: %v", lines.Err())
	return liveMessage{}
}
