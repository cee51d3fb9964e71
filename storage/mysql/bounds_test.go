package mysql

import "testing"

func TestPlaceBeforeTheLastCommits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		// groups has an x for each group with an XID. The first ends at 2, after a start at 1.
		groups    string
		end       place
		commits   int
		wantPlace place
	}{
		{"one commit", "xxx", 4, 1, 3},
		{"all commits", "xxx", 4, 3, 1},
		{"more commits than are known", "xxx", 4, 4, 0},
		{"later groups do not count", "xxxxx", 4, 2, 2},
		{"each commit may have two groups", "x-x-x", 6, 2, 3},
		{"only groups without transactions", "x----", 6, 2, 2},
		{"the end is no longer known", "xxx", 0, 1, 0},
	} {
		var recent recentGroups
		for i, kind := range "-" + c.groups {
			recent.add(groupEnd{at: place(i + 1), hasXID: kind == 'x'})
		}
		if got := recent.before(c.end, c.commits); got != c.wantPlace {
			t.Errorf("%s: got %d, want %d", c.name, got, c.wantPlace)
		}
	}
}

func TestOnlyRecentGroupsAreKept(t *testing.T) {
	t.Parallel()
	const last = 5 * keptGroups
	var recent recentGroups
	for at := range place(last) {
		recent.add(groupEnd{at: at + 1, hasXID: true})
	}
	if got := recent.before(last, keptGroups-1); got != last-keptGroups+1 {
		t.Errorf("got %d, want %d", got, last-keptGroups+1)
	}
	if len(recent.ends) > 2*keptGroups {
		t.Errorf("%d groups are kept", len(recent.ends))
	}
}
