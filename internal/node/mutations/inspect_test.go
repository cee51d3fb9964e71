package mutations

import (
	"encoding/json"
	"testing"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/mutation"
)

func TestAWriteThatMatchedNoRowDiffersFromOneWithUnknownRows(t *testing.T) {
	none := mutation.Record{Of: "task", Matched: []json.RawMessage{}}
	one := mutation.Record{Of: "task", ID: json.RawMessage("7")}
	for _, c := range []struct {
		records []mutation.Record
		want    bool
	}{{nil, false}, {[]mutation.Record{none}, true}, {[]mutation.Record{none, one}, false}} {
		if got := appliedOf(access.Actor{}, "m", c.records).MatchedNone; got != c.want {
			t.Errorf("MatchedNone of %v = %t, want %t", c.records, got, c.want)
		}
	}
}
