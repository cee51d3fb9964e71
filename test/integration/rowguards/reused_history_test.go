package rowguards_test

import (
	"fmt"
	"net/http"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/stream"
)

const evesProject = `DELETE FROM members WHERE project_id = 7; DELETE FROM projects WHERE id = 7;
	INSERT INTO projects VALUES (7, 'of eve', 'other'); INSERT INTO members VALUES (7, 'eve', 'editor')`

// Ann writes in the chat of her project. When Eve's project gets its key, Eve must not read that,
// wherever she begins, until a backend gives it to her.
func TestNewRowGetsNoHistoryOfADeletedOne(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		if app.OnMySQL() {
			t.Skip("the fixture promises MySQL that keys are never reused")
		}
		n := start(t, db, tidewire.Options{})
		n.connect("ann").subscribe("log.7", "")
		old := must(n.Publish(t.Context(), "log.7", "of ann", tidewire.PublishOptions{}))
		db.Exec(evesProject)

		eve := n.connect("eve")
		eve.subscribe("log.7", `,"since":{"last":10}`)
		eve.wantNothing()
		n.publish("log.7", "of eve")
		eve.wantData(`"of eve"`)

		fromStart := n.connect("eve")
		fromStart.ask("log.7", fmt.Sprintf(`,"since":{"offset":0,"epoch":%q}`, old.Epoch))
		if f := fromStart.want("subscribed", ""); f.Recovered == nil || *f.Recovered {
			t.Errorf("got %+v, want a position that is not recovered", f)
		}
		fromStart.wantNothing()

		later := n.connect("eve")
		later.subscribe("log.7", `,"since":{"last":10}`)
		later.wantData(`"of eve"`)

		if status, text := n.request("POST", "/v1/row-guards/channel/log.7/adopt", backendKey, ""); status != http.StatusNoContent {
			t.Fatalf("adopt = %d %s", status, text)
		}
		adopted := n.connect("eve")
		adopted.subscribe("log.7", `,"since":{"last":10}`)
		adopted.wantData(`"of ann"`)
	})
}

// A history has no record of its row. It belongs to the row that has its key when a node with the
// row guard starts, and not to the next one.
func TestOlderHistoryBelongsToThePresentRow(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		if app.OnMySQL() {
			t.Skip("the fixture promises MySQL that keys are never reused")
		}
		options := tidewire.Options{Streams: stream.NewMemory(stream.MemoryOptions{})}
		earlier := startWith(t, db.Open(app.OpenOptions{}), options, func(n *tidewire.Node) {
			check(t, n.Channel("log.{id}", tidewire.ChannelOptions{History: &tidewire.History{}}))
		})
		earlier.publish("log.7", "of ann")
		earlier.stop()

		n := start(t, db, options)
		ann := n.connect("ann")
		ann.subscribe("log.7", `,"since":{"last":10}`)
		ann.wantData(`"of ann"`)

		db.Exec(evesProject)
		eve := n.connect("eve")
		eve.subscribe("log.7", `,"since":{"last":10}`)
		n.publish("log.7", "of eve")
		eve.wantData(`"of eve"`)
	})
}
