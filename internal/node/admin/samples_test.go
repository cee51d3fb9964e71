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

func TestSamplesAddSharesAndKeepTheLongestPeriod(t *testing.T) {
	t.Parallel()
	quiet := Sample{Values: map[string]float64{"share": 0.5, "period": 30}}
	crowded := Sample{Values: map[string]float64{"share": 2, "period": 90}}
	want := map[string]float64{"share": 2.5, "period": 90}
	for _, nodes := range [][2]Sample{{quiet, crowded}, {crowded, quiet}} {
		sum := nodes[0]
		sum.add(nodes[1])
		if !maps.Equal(sum.Values, want) {
			t.Errorf("sum = %v, want %v", sum.Values, want)
		}
	}
}
