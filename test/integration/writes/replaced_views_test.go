package writes_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
)

// This test is not parallel, because it changes a deadline of the whole process.
func TestWriteRuleFollowsAReplacedView(t *testing.T) {
	for _, kind := range []string{onSQLite, onPostgres} {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t, kind, nil)
			w.exec("CREATE VIEW open_tickets AS SELECT id FROM tickets; CREATE TABLE votes (id INTEGER PRIMARY KEY, ticket_id INTEGER)")
			check(w.node.Set(query.Set{Name: "open", Unfiltered: true, SQL: "SELECT id FROM open_tickets"}))
			check(w.node.Entity(tidewire.Entity{Name: "vote", From: "votes", Write: "ticket_id IN SET open", Writable: []string{"ticket_id"}}))
			vote := w.declare(tidewire.Write{Entity: "vote", Insert: object{"id": "$id", "ticket_id": "$ticket"}})
			w.wantVerdict("ann", vote, object{"id": 1, "ticket": 4}, "ok")

			w.exec("DROP VIEW open_tickets; CREATE VIEW open_tickets AS SELECT id FROM tickets WHERE locked = 0")
			defer timing.WriteRules.Extend(-timing.WriteRules.Duration())()
			w.wantVerdict("ann", vote, object{"id": 2, "ticket": 4}, "WRITE_FORBIDDEN")
			w.wantVerdict("ann", vote, object{"id": 3, "ticket": 1}, "ok")
		})
	}
}
