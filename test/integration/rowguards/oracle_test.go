package rowguards_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// The test changes memberships at random, and after each commit publishes the step's number to the
// channels of each project, on a random node. The database says who was a member at each step.
//
// A message is delivered a little later than it is published, so a user who is added meanwhile may
// get it, and one who is removed meanwhile may miss it. So that nothing is in doubt, the test lets
// the messages arrive before it adds anybody, and before it removes those who are to get them. A
// removal is always followed by a message at once, which is the race that the barrier decides.

const oracleProjects = 2

// oracleUsers has names that MySQL's usual collations take for equal.
var oracleUsers = []string{"u0", "U0", "ü0", "u1", "U1", "u2"}

// follower is a user on one node, who subscribes to one channel whenever that is possible.
type follower struct {
	user, channel string
	project       int

	mu   sync.Mutex
	live bool
	got  []int
	want []int // owned by the test
}

func (f *follower) run(c *client) {
	c.ask(f.channel, withStandby)
	for {
		next, err := c.readWithin(c.t.Context()) // A user may be no member for minutes.
		if err != nil {
			return
		}
		f.mu.Lock()
		switch next.Type {
		case "subscribed", "unsubscribed":
			f.live = next.Type == "subscribed"
		case "message":
			var step int
			_ = json.Unmarshal(next.Data, &step) // Zero is no step, and fails the comparison.
			f.got = append(f.got, step)
		}
		f.mu.Unlock()
		// A history whose key has been reused opens only when the feed has caught up.
		if next.Type == "refused" && next.Code == "GUARD_FAILED" {
			select {
			case <-time.After(time.Duration(next.RetryAfterMs) * time.Millisecond):
				c.ask(f.channel, withStandby)
			case <-c.t.Context().Done():
				return
			}
		}
		if next.Type == "granted" {
			c.ask(f.channel, withStandby)
		}
	}
}

// settled reports whether the follower is subscribed exactly if it is a member, and has as many
// messages as it is due.
func (f *follower) settled(member bool) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.live == member && len(f.got) >= len(f.want)
}

func randomChange(r *rand.Rand) (sql string, adds bool) {
	user, project, team := oracleUsers[r.IntN(len(oracleUsers))], 1+r.IntN(oracleProjects), 1+r.IntN(2)
	restore := fmt.Sprintf(`INSERT INTO projects (id) VALUES (%d) ON CONFLICT DO NOTHING; `, project)
	switch r.IntN(12) {
	case 0, 1, 2, 3:
		return restore + fmt.Sprintf(`INSERT INTO members VALUES (%d, '%s', 'viewer') ON CONFLICT DO NOTHING`, project, user), true
	case 4, 5:
		return restore + fmt.Sprintf(`INSERT INTO teams VALUES (%d, %d) ON CONFLICT DO NOTHING;
			INSERT INTO teammates VALUES (%[1]d, '%[3]s') ON CONFLICT DO NOTHING`, team, project, user), true
	case 6, 7:
		const next = `(SELECT min(user_id) AS id FROM members WHERE user_id >= '%s') AS next_member`
		return fmt.Sprintf(`DELETE FROM members WHERE user_id = (SELECT id FROM `+next+`)`, user), false
	case 8:
		return fmt.Sprintf(`DELETE FROM teammates WHERE user_id <= '%s'`, user), false
	case 9:
		return fmt.Sprintf(`UPDATE teams SET project_id = NULL WHERE id = %d`, team), false
	case 10:
		return fmt.Sprintf(`DELETE FROM teams WHERE id = %d`, team), false
	}
	return fmt.Sprintf(`DELETE FROM projects WHERE id = %d`, project), false
}

func TestExactlyTheMembersGetEachMessage(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		runOracle(t, db, startCluster(t, db, 3), testenv.Size(15, 100))
	})
}

// The feeds stall for long enough that reads take their place, and then deliver what is old.
func TestExactlyTheMembersGetEachMessageWhileFeedsComeAndGo(t *testing.T) {
	testenv.Rare(t)
	const steps = 40
	onBoth(t, func(t *testing.T, db *app.Database) {
		nodes := startClusterWith(t, db, 2, tidewire.Options{IdleTimeout: time.Hour})
		ctx, cancel := context.WithCancel(t.Context())
		var stalls sync.WaitGroup
		defer stalls.Wait()
		defer cancel()
		pause := func(d time.Duration) {
			select {
			case <-time.After(d):
			case <-ctx.Done():
			}
		}
		for i, n := range nodes {
			stalls.Go(func() {
				for ctx.Err() == nil {
					resume := n.feed.stall()
					pause(time.Duration(12+5*i) * time.Second)
					resume()
					pause(time.Second)
				}
			})
		}
		runOracle(t, db, nodes, steps)
	})
}

func runOracle(t *testing.T, db *app.Database, nodes []*node, steps int) {
	r := testenv.Rand(t)
	var followers []*follower
	for _, user := range oracleUsers {
		for project := 1; project <= oracleProjects; project++ {
			for _, kind := range []string{"project", "log"} {
				f := &follower{user: user, channel: fmt.Sprint(kind, ".", project), project: project}
				followers = append(followers, f)
				go f.run(nodes[r.IntN(len(nodes))].connect(f.user))
			}
		}
	}
	var members []string
	isMember := func(f *follower) bool { return slices.Contains(members, fmt.Sprint(f.project, " ", f.user)) }
	settle := func() {
		for _, f := range followers {
			testenv.Eventually(t, f.user+" on "+f.channel, func() bool { return f.settled(isMember(f)) })
		}
	}
	removals := 0
	for step := 1; step <= steps; step++ {
		sql, adds := randomChange(r)
		before := len(members)
		db.Exec(sql)
		publish := func() {
			for _, f := range followers[:2*oracleProjects] {
				nodes[r.IntN(len(nodes))].publish(f.channel, step)
			}
		}
		if !adds {
			publish()
		}
		members = db.Column(`SELECT project_id || ' ' || user_id FROM members
			UNION ALL SELECT t.project_id || ' ' || m.user_id FROM teams t JOIN teammates m ON m.team_id = t.id WHERE t.project_id IS NOT NULL`)
		removals += max(0, before-len(members))
		if adds {
			settle()
			publish()
		}
		for _, f := range followers {
			if isMember(f) {
				f.want = append(f.want, step)
			}
		}
		settle()
	}
	t.Logf("%d removals", removals)
	for _, f := range followers {
		f.mu.Lock()
		if !slices.Equal(f.got, f.want) {
			t.Errorf("%s on %s got the steps\n%v, but was a member at\n%v", f.user, f.channel, f.got, f.want)
		}
		f.mu.Unlock()
	}
}
