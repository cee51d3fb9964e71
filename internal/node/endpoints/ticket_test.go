package endpoints

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

var tasks = row.Name{Schema: "public", Table: "tasks"}

func sampleTicket() ticket {
	byTeam := analysis.Path{{Table: tasks, Out: []string{"team_id"}}}.Encode()
	return ticket{
		issuer: 7, route: 1 << 31, issuedUnix: 40, began: 10, issued: 20, expires: 30,
		watches: []watch{
			{pathID{encoded: byTeam, columns: "ab", skipsInserts: true}, []uint32{1, 1 << 31}},
			{pathID{encoded: byTeam, isShort: true}, []uint32{1 << 15}},
		},
		ownWrites: map[row.Name]ownWrite{tasks: {inserts: true, columns: []string{"seen"}}},
	}
}

func TestOnlyANodeWithTheKeyOpensATicket(t *testing.T) {
	t.Parallel()
	withRole := func(role access.Role, keys ...string) *sealer {
		ids := map[string]auth.Identity{}
		for _, key := range keys {
			ids[key] = auth.Identity{Claims: map[string]any{access.RoleClaim: role}}
		}
		return newSealer(auth.NewAPIKeys(ids))
	}
	want, issuer := sampleTicket(), withRole(access.RoleBackend, "old")
	sealed, _ := issuer.seal(&want, "old")
	ofUnlistedKey, _ := issuer.seal(&want, "unlisted")
	for _, c := range []struct {
		name   string
		opener *sealer
		sealed string
		opens  bool
	}{
		{"another node during a rotation", withRole(access.RoleBackend, "new", "old"), sealed, true},
		{"a node without the key", withRole(access.RoleBackend, "new"), sealed, false},
		{"a key that may only view", withRole(access.RoleView, "old"), sealed, false},
		{"an unlisted key on its node", issuer, ofUnlistedKey, true},
		{"an unlisted key on another", withRole(access.RoleBackend, "old"), ofUnlistedKey, false},
		{"a cut ticket", issuer, sealed[:len(sealed)-4], false},
		{"none", newSealer(nil), "none", false},
	} {
		expected := ticket{}
		if c.opens {
			expected = want
		}
		if got := c.opener.open(c.sealed); !reflect.DeepEqual(got, expected) {
			t.Errorf("%s: open = %+v", c.name, got)
		}
	}
}

func TestEachLaterStepOfAPathIsWatched(t *testing.T) {
	t.Parallel()
	comments := analysis.Step{Table: row.Name{Schema: "public", Table: "comments"}, Out: []string{"task_id"}}
	joined := analysis.Path{comments, {Table: tasks, In: "id", Out: []string{"team_id"}}}
	d := newDraft(newTables(feed.NewMemory(), nil, nil))
	d.addWatch(analysis.Watch{Path: joined, Hashes: []uint32{7}}, &analysis.Plan{})
	want := []watch{
		{pathID{encoded: joined.Encode()}, []uint32{7}},
		{pathID{encoded: analysis.Path{{Table: tasks, Out: []string{"team_id"}}}.Encode()}, []uint32{7}},
	}
	if got := d.ticket(ticket{}).watches; !reflect.DeepEqual(got, want) {
		t.Errorf("the watches are %+v", got)
	}
}

func TestALongListGetsShortHashesAndThenTheWholeTable(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		values, tables int
		want           string
	}{
		{150, 1, "long 150"},
		{300, 1, "short"},
		{2000, 1, "whole"},
		{0, 3000, "timed"},
	} {
		d := newDraft(newTables(feed.NewMemory(), nil, nil))
		for i := range c.tables {
			w := analysis.Watch{Path: analysis.WholeTable(row.Name{Schema: "public", Table: fmt.Sprint("t", i)})}
			for value := range c.values {
				w.Path[0].Out = []string{"id"}
				w.Hashes = append(w.Hashes, analysis.Hash(0, fmt.Sprint(value)))
			}
			d.addWatch(w, &analysis.Plan{})
		}
		s := newSealer(nil)
		sealed := d.seal(s, newClock().ticket(0), "")
		opened := s.open(sealed)
		got := "timed"
		switch {
		case len(opened.watches) == 0:
			if opened.expires != opened.issued.add(timedLife) {
				t.Errorf("a ticket without watches lasts until %d", opened.expires)
			}
		case len(d.whole) == 1:
			got = "whole"
		case opened.watches[0].id.isShort:
			got = "short"
		default:
			got = fmt.Sprint("long ", len(opened.watches[0].hashes))
		}
		if got != c.want || len(sealed) > maxTicketLength {
			t.Errorf("%d values in %d tables: %s in %d characters", c.values, c.tables, got, len(sealed))
		}
	}
}

func TestAnotherClockWidensTheRequest(t *testing.T) {
	t.Parallel()
	own := clock{process: 1, started: time.Now()}
	for _, ahead := range []time.Duration{-time.Second / 2, time.Hour} {
		before := own.now()
		foreign := ticket{issuer: 2, began: 5e6, issued: 6e6, expires: 9e6}
		foreign.issuedUnix = time.Now().Add(ahead).UnixMicro()
		own.adopt(&foreign)
		if foreign.began > own.now().add(-2*time.Second) || foreign.issued < before {
			t.Errorf("with a clock %s ahead, the request at %d becomes %+v", ahead, before, foreign)
		}
	}
	if _, ok := own.parse(clock{process: 2}.format(5)); ok {
		t.Error("the instant of another process is accepted")
	}
}

func FuzzDecodeTicket(f *testing.F) {
	sample := sampleTicket()
	f.Add(sample.encode())
	sealer := newSealer(nil)
	f.Fuzz(func(t *testing.T, data []byte) {
		if opened := sealer.open(string(data)); opened.expires != 0 {
			t.Errorf("open = %+v", opened)
		}
		decoded := decodeTicket(slices.Clone(data))
		if again := decodeTicket(decoded.encode()); !reflect.DeepEqual(again, decoded) {
			t.Errorf("%+v is encoded as %+v", decoded, again)
		}
	})
}

func TestTheCostOfATicket(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ took, age, want time.Duration }{
		"the adapter's report":           {85 * ms, time.Second, 85 * ms},
		"the age less the usual timeout": {0, 335 * ms, 85 * ms},
		"an age below that timeout":      {0, 185 * ms, 185 * ms},
		"more than a page waits for":     {0, time.Hour, mostCost},
	} {
		issued := ticket{route: 1<<32 - 1, issued: instant(0).add(c.age), took: c.took}
		issued.expires = issued.issued
		if got := decodeTicket(issued.encode()); got.cost() != c.want || got.route != issued.route {
			t.Errorf("%s: the cost is %s on the route %d, want %s", name, got.cost(), got.route, c.want)
		}
	}
}
