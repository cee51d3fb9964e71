package endpoints

import "testing"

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

// Each viewer is due again as soon as it has had its turn, and then for another of the page's keys.
func TestTheViewersOfAPageTakeEvenTurns(t *testing.T) {
	t.Parallel()
	page := &path{}
	keys := []posting{{path: page, hash: 0}, {path: page, hash: 1}, {path: page, hash: 2}}
	var q queue
	for range 100 {
		q.add(&subscription{client: &namedClient{}, postings: keys, cause: cause{page, 0}})
	}
	turns := map[*subscription]int{}
	for n := range 300 {
		sub := q.next()
		q.remove(sub)
		turns[sub]++
		sub.cause = cause{page, uint32(n % len(keys))}
		q.add(sub)
	}
	for _, count := range turns {
		if count != 3 {
			t.Fatalf("a viewer has had %d turns, want 3", count)
		}
	}
}
