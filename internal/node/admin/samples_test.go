package admin

import (
	"maps"
	"testing"
)

func TestSamplesKeepWhatOnlyOneNodeHas(t *testing.T) {
	t.Parallel()
	plain := Sample{Values: map[string]float64{"reads": 1}}
	signalling := Sample{Values: map[string]float64{"reads": 2, "signals": 5}}
	want := map[string]float64{"reads": 3, "signals": 5}
	for _, nodes := range [][2]Sample{{plain, signalling}, {signalling, plain}} {
		sum := nodes[0]
		sum.add(nodes[1])
		if !maps.Equal(sum.Values, want) {
			t.Errorf("sum = %v, want %v", sum.Values, want)
		}
	}
}
