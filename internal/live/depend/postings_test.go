package depend

import (
	"maps"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestPostingsBehaveAsSets(t *testing.T) {
	r, all := testenv.Rand(t), make([]watcher, 3*fewWatchers)
	ps, model := postings{}, [2]map[*watcher]struct{}{{}, {}}
	for step := range 5000 {
		p, w := r.Uint64N(2), &all[r.IntN(len(all))]
		if r.IntN(2) == 0 {
			ps.add(p, w)
			model[p][w] = struct{}{}
		} else {
			ps.remove(p, w)
			delete(model[p], w)
		}
		got := map[*watcher]struct{}{}
		ps.collect(p, got)
		if _, want := model[p][w]; ps.has(p, w) != want || !maps.Equal(got, model[p]) {
			t.Fatalf("step %d: %d watchers, want %d", step, len(got), len(model[p]))
		}
	}
	for p, set := range model {
		for w := range set {
			ps.remove(uint64(p), w)
		}
	}
	if len(ps) > 0 {
		t.Errorf("%d empty postings are kept", len(ps))
	}
}
