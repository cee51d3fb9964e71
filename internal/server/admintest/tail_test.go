package admintest_test

import (
	"encoding/json"
	"regexp"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
)

// leave closes a stream and returns the id of its last event.
func (r *response) leave() (id string) {
	for _, m := range regexp.MustCompile(`(?m)^id: (.*)`).FindAllStringSubmatch(r.String(), -1) {
		id = m[1]
	}
	r.close()
	return id
}

// Shows D37.
func TestChannelTailResumes(t *testing.T) {
	withNode(t, func(n *node) {
		const tail = "GET /channels/kept/events?last=1"
		id := n.call("user", tail).leave()
		n.publish("kept", "one", json.RawMessage("[1,\n\n2]"))
		id = n.call("user", tail, id).want(`"one"`, "[1,2]", "event: message").leave()
		n.publish("kept", "three", "four")
		resumed := n.call("user", tail, id)
		time.Sleep(3 * time.Minute)
		n.publish("kept", "five")
		resumed.want(`"recovered":true`, "![1,2]", "three", "four", "five", "\n:\n\n")
	})
}

// Shows D37.
func TestQueryTailResumes(t *testing.T) {
	withNode(t, func(n *node) {
		insert := func(id, org string) {
			n.db.Commit(feed.Write{Table: cards, New: row.Row{row.TextValue(id), row.TextValue(org)}})
		}
		const tail = `GET /queries/cards/events?actor={"org":"a"}`
		first := n.call("key-read", tail).want("event: snapshot")
		insert("first", "a")
		insert("hidden", "b")
		id := first.want("event: patch", "first", "!hidden").leave()
		insert("second", "a")
		n.call("key-read", tail, id).want("second", "!first", "!snapshot")
		n.call("key-read", tail, "1@other").want(`"recovered":false`, "snapshot", "first", "second")
	})
}

func TestTailEndsWithItsAccess(t *testing.T) {
	withNode(t, func(n *node) {
		open := func(credential, channel string) *response {
			return n.call(credential, "GET /channels/"+channel+"/events").want("event: subscribed")
		}
		kicked, key, expiring := open("kicked", "kept"), open("key-read", "org.7"), open("user", "kept")
		n.call("key-backend", "POST /actors/kicked/disconnect")
		kicked.want("event: closed")
		n.revoked.Store(true)
		time.Sleep(2 * time.Second)
		key.want("event: closed")
		expiring.want("!event: closed")
		time.Sleep(62 * time.Minute)
		expiring.want("grant expired")

		denied, drained := open("user", "kept"), open("user", "open.a")
		next, err := tidewire.New(tidewire.Options{Database: n.db})
		must(n.t, err, next.Channel("open.*", tidewire.ChannelOptions{Guard: tidewire.Public}))
		must(n.t, n.Redeclare(n.t.Context(), next, nil))
		denied.want("event: unsubscribed", "TOPIC_FORBIDDEN")
		n.stop()
		drained.want("service restart")
	})
}

// Shows D20.
func TestDeletedHistoryCannotBeRead(t *testing.T) {
	withNode(t, func(n *node) {
		const tail, history = "GET /channels/kept/events?last=9", "GET /channels/kept/messages"
		behind, connected := n.call("user", tail).leave(), n.call("user", tail)
		n.publish("kept", "alpha", "bravo", "charlie")
		n.call("key-admin", "DELETE /channels/kept/messages?through=2").want(`"offset":3`, `"first":3`)
		n.call("key-read", history).want("!bravo", "charlie")
		n.call("user", tail, behind).want(`"recovered":false`, "!bravo")
		n.call("key-admin", "DELETE /channels/kept/messages").want(`"offset":0`)
		n.publish("kept", "delta")
		n.call("key-read", history).want("!charlie", "delta")
		n.call("user", tail).want("!charlie", "delta")
		connected.want(`"recovered":false`, "delta")
	})
}
