package endpoints

import (
	"testing"
	"time"
)

func TestCausesTakeTurnsAndConnectionsWithinThem(t *testing.T) {
	t.Parallel()
	// due has one subscription for each letter, which names its connection.
	type due struct {
		hash        uint32
		connections string
	}
	for name, c := range map[string]struct {
		due  []due
		want string
	}{
		"a quiet page passes a crowd":       {[]due{{1, "abcd"}, {2, "q"}}, "aqbcd"},
		"connections take turns in a crowd": {[]due{{1, "aaabc"}}, "abcaa"},
		"a crowd's member has a quiet page": {[]due{{1, "abcd"}, {2, "d"}}, "adbcd"},
		"a connection opens only a few lines": {
			[]due{{1, "a"}, {2, "a"}, {3, "a"}, {4, "a"}, {5, "a"}, {6, "a"}, {7, "a"}, {8, "q"}},
			"aaaaaqaa",
		},
	} {
		var q queue
		clients := map[rune]*namedClient{}
		for _, d := range c.due {
			for _, letter := range d.connections {
				if clients[letter] == nil {
					clients[letter] = &namedClient{name: string(letter)}
				}
				q.add(&subscription{client: clients[letter], cause: cause{hash: d.hash}})
			}
		}
		got := ""
		for q.length > 0 {
			sub := q.next()
			q.remove(sub)
			got += sub.client.(*namedClient).name
		}
		if got != c.want || len(q.opened) > 0 {
			t.Errorf("%s: the order is %q, want %q; %d openers remain", name, got, c.want, len(q.opened))
		}
	}
}

// drain returns how long a pacer takes to signal its due subscriptions, from a time on.
func drain(p *pacer, from instant, waiting, due int) time.Duration {
	for range due {
		p.wide.add(&subscription{client: &namedClient{}})
	}
	for took := time.Duration(0); ; took += gatherTime {
		now := from.add(took)
		p.noteLoad(now, waiting)
		for sub := p.next(now); sub != nil; sub = p.next(now) {
			p.wide.remove(sub)
		}
		if p.length() == 0 {
			return took.Round(time.Second)
		}
	}
}

// The first second's signals are the burst. No signalled page subscribes again.
func TestTheRateFollowsTheLoadUnlessItIsFixed(t *testing.T) {
	t.Parallel()
	start := instant(0).add(time.Hour)
	for name, c := range map[string]struct {
		limit, waiting, due int
		want                time.Duration
	}{
		"a small node":            {0, 0, 1000, 9 * time.Second},
		"a restart":               {0, 0, 50_000, 29 * time.Second},
		"a crowd on a large node": {0, 27_000, 3000, 2 * time.Second},
		"a fixed limit":           {100, 0, 6000, 59 * time.Second},
		"a high fixed limit":      {500, 0, 1000, time.Second},
	} {
		if got := drain(&pacer{limit: c.limit}, start, c.waiting, c.due); got != c.want {
			t.Errorf("%s takes %s, want %s", name, got, c.want)
		}
	}

	var p pacer
	drain(&p, start, 30_000, 1)
	if got := drain(&p, start.add(time.Minute), 0, 1000); got != 9*time.Second {
		t.Errorf("a node whose pages have left takes %s, want 9s", got)
	}
}
