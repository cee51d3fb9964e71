package relations_test

import (
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

func TestNarrowerConditionOnTheParentReadsNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(`CREATE TABLE joined (channel_id integer, person_id integer, last_read integer, PRIMARY KEY (channel_id, person_id));
			CREATE TABLE message (id integer PRIMARY KEY, channel_id integer, hidden integer);
			INSERT INTO joined VALUES (1, 1, 1);
			INSERT INTO message VALUES (1, 1, 0), (2, 1, 0), (3, 1, 0), (4, 1, 1), (5, 1, 0), (6, 2, 0)`)
		db.table("joined")
		db.table("message")
		e := start(db)
		const unread = "id > parent.last_read"
		sameChannel := map[string]string{"channel_id": "channel_id"}
		check(t,
			e.DeclareEntity(live.Entity{Name: "joined", From: "joined", Visible: "person_id = $actor.id"}),
			e.DeclareEntity(live.Entity{Name: "message", From: "message", Visible: "hidden = 0 AND channel_id IN (SELECT channel_id FROM joined WHERE person_id = $actor.id)"}),
			e.DeclareOver("joined", query.Definition{Name: "unread", Include: map[string]query.Include{
				"count": {Count: "message", On: sameChannel, Where: unread},
				"next":  {Many: "message", On: sameChannel, Where: unread, Limit: 1, Columns: keyOnly},
			}}, nil),
		)
		en := e.open("unread", "", 1)
		for _, step := range []struct {
			sql, want string
			reads     bool
		}{
			{"UPDATE joined SET last_read = 2", "[{2 [{3}]}]", false},
			{"INSERT INTO message VALUES (7, 1, 0); UPDATE joined SET last_read = 3; DELETE FROM message WHERE id = 5", "[{1 [{7}]}]", false},
			{"UPDATE joined SET last_read = 7", "[{0 []}]", false},
			{"INSERT INTO message VALUES (8, 1, 0), (9, 1, 1)", "[{1 [{8}]}]", false},
			{"UPDATE joined SET last_read = 0", "[{5 [{1}]}]", true},
			{"UPDATE joined SET last_read = NULL", "[{0 []}]", false},
		} {
			before := e.Stats().Selects
			db.exec(step.sql)
			e.settle(en)
			got := fmt.Sprint(rowsOf[struct {
				Count int
				Next  []struct{ ID int }
			}](en))
			if statements := e.Stats().Selects - before; got != step.want || (statements > 0) != step.reads {
				t.Errorf("%s: %s after %d statements, want %s with reads: %v", step.sql, got, statements, step.want, step.reads)
			}
		}
	})
}
