package live

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

func TestDeparturesKeepFewLargeTransactions(t *testing.T) {
	const cellBytes = 1 << 20
	large := row.Row{row.TextValue(strings.Repeat("x", cellBytes))}
	var d departures
	for commit := uint64(1); commit <= 100; commit++ {
		d.groupOpened(commit)
		d.commit(&feed.Tx{Changes: []feed.Change{{Op: feed.Insert, New: large}}}, false)
	}
	if kept := len(d.recent) * cellBytes; kept == 0 || kept > 16<<20 {
		t.Fatalf("%d bytes are kept", kept)
	}
	if missed := d.add(nil, &departure{commit: 1}); missed.scope != anyRow {
		t.Errorf("a removal behind forgotten transactions has the risk %+v", missed)
	}
}
