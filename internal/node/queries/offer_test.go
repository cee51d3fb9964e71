package queries

import (
	"slices"
	"testing"

	"github.com/tidewire/tidewire/wire"
)

func TestARepeatDuringTheReadKeepsOnlyTheSameOffer(t *testing.T) {
	t.Parallel()
	for have, want := range map[string][]uint32{
		"0000000100000002": {1, 2},
		"0000000200000001": nil,
		"00000001":         nil,
		"":                 nil,
	} {
		s := &subscription{lists: &lists{}, edits: true, have: []uint32{1, 2}}
		if err := s.Repeat(wire.Command{Have: have}); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(s.have, want) {
			t.Errorf("after a repeat with %q the offer is %v, want %v", have, s.have, want)
		}
	}
}
