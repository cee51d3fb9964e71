package endpoints

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

func TestAChangeLetsAnOldTicketPassTheOthers(t *testing.T) {
	t.Parallel()
	m := &matcher{
		Service: New(Config{Database: feed.NewMemory()}), pacer: newPacer(1), open: map[*subscription]struct{}{},
		index: index{byID: map[pathID]*path{}, byTable: map[row.Name][]*path{}},
	}
	id := sampleTicket().watches[0].id
	var expired []*subscription
	for team := range uint32(100) {
		watches := []watch{{id, []uint32{team}}}
		expired = append(expired, &subscription{service: m.Service, client: &namedClient{}, watches: watches})
	}
	m.admit(t.Context(), expired)
	deleted := &change{Change: feed.Change{Op: feed.Delete}, batch: &batch{stamp: m.now()}}
	m.notify(m.index.pathOf(id, m.now()), &trail{hits: map[uint32][]*change{70: {deleted}}})
	for sub := range m.pacer.ready(m.now()) {
		if sub != expired[70] {
			t.Error("an unchanged page has the first turn")
		}
		return
	}
	t.Error("no page has a turn")
}
