package endpoints

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// All tickets have expired, and one of them alone watches a second path.
func TestAChangeLetsAnOldTicketPassTheOthers(t *testing.T) {
	t.Parallel()
	shared, own := sampleTicket().watches[0].id, sampleTicket().watches[1].id
	deleted := &change{Change: feed.Change{Op: feed.Delete}, batch: &batch{}}
	joined := &change{Change: feed.Change{Op: feed.Invalidate}, batch: &batch{}}
	for name, c := range map[string]struct {
		trail  trail
		passes bool
	}{
		"a change by key":             {trail{hits: map[uint32][]*change{0: {deleted}}}, true},
		"a change of the whole table": {trail{untraced: []*change{joined, deleted}}, true},
		"a table that joins the feed": {trail{untraced: []*change{joined}}, false},
	} {
		m := &matcher{
			Service: New(Config{Database: feed.NewMemory()}), pacer: newPacer(1), open: map[*subscription]struct{}{},
			index: index{byID: map[pathID]*path{}, byTable: map[row.Name][]*path{}},
		}
		var expired []*subscription
		for team := range uint32(100) {
			watches := []watch{{shared, []uint32{team}}}
			expired = append(expired, &subscription{service: m.Service, client: &namedClient{}, watches: watches})
		}
		changed := expired[70]
		changed.watches = append(changed.watches, watch{own, []uint32{0}})
		m.admit(t.Context(), expired)
		m.notify(m.index.pathOf(own, m.now()), &c.trail)
		if first := changed.lane.next(); (first == changed) != c.passes {
			t.Errorf("%s: the page has the first turn: %v, want %v", name, first == changed, c.passes)
		}
	}
}
