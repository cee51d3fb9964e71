package rowguards_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// Eve's project gets the key of Ann's. A page that is rendered for Eve must not have Ann's chat.
func TestReadForAUserHasNoHistoryOfADeletedRow(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		if app.OnMySQL() {
			t.Skip("the fixture promises MySQL that keys are never reused")
		}
		n := start(t, db, tidewire.Options{})
		read := func(user, position string) (int, string) {
			actor := url.QueryEscape(`{"id":"` + user + `"}`)
			return n.request("GET", "/v1/channels/log.7/messages?actor="+actor+position, backendKey, "")
		}
		n.publish("log.7", "of ann")
		if _, text := read("ann", ""); !strings.Contains(text, "of ann") {
			t.Fatalf("Ann gets %s, want her message", text)
		}
		db.Exec(evesProject)
		if status, text := read("ann", ""); status != http.StatusForbidden {
			t.Errorf("Ann gets %d %s, want 403", status, text)
		}
		if _, text := read("eve", ""); !strings.Contains(text, `"messages":[]`) {
			t.Errorf("Eve gets %s, want no message", text)
		}

		n.connect("eve").subscribe("log.7", "")
		n.publish("log.7", "of eve")
		for _, position := range []string{"&last=10", "&offset=1"} {
			_, text := read("eve", position)
			isHers := strings.Contains(text, "of eve") && !strings.Contains(text, "of ann")
			if !isHers || !strings.Contains(text, `"first":2`) {
				t.Errorf("with %s, Eve gets %s, want only her message", position, text)
			}
		}
		if status, text := read("eve", "&offset=0"); status != http.StatusGone {
			t.Errorf("from the start, Eve gets %d %s, want 410", status, text)
		}
	})
}
