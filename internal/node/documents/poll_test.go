package documents

import (
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestAPollReadsOnlyNewRowsWhereThatSuffices(t *testing.T) {
	type sizes = map[int64]int64
	polledOf := func(all sizes) *polled {
		if all == nil {
			return nil
		}
		p := &polled{sizes: map[row.Value]int64{}}
		for id, size := range all {
			p.sizes[row.IntValue(id)] = size
		}
		return p
	}
	many := sizes{}
	for id := range int64(pollRows + 1) {
		many[id] = 1
	}
	for name, c := range map[string]struct {
		before, now sizes
		ids         []int64
		reload      bool
	}{
		"the first poll":           {nil, sizes{1: 9}, nil, true},
		"no change":                {sizes{1: 9}, sizes{1: 9}, nil, false},
		"a late commit's lower id": {sizes{2: 9}, sizes{1: 9, 2: 9, 3: 9}, []int64{1, 3}, false},
		"a compaction":             {sizes{1: 9, 2: 9}, sizes{3: 15}, nil, true},
		"an id that is used again": {sizes{1: 9}, sizes{1: 15}, nil, true},
		"too many rows":            {sizes{}, many, nil, true},
		"too many bytes":           {sizes{}, sizes{1: pollBytes + 1}, nil, true},
	} {
		values, reload := polledOf(c.now).news(polledOf(c.before))
		var ids []int64
		for _, v := range values {
			ids = append(ids, v.Int())
		}
		slices.Sort(ids)
		if !slices.Equal(ids, c.ids) || reload != c.reload {
			t.Errorf("%s: news = %v, %t; want %v, %t", name, ids, reload, c.ids, c.reload)
		}
	}
}
