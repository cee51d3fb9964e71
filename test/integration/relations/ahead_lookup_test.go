package relations_test

import (
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/base/timing"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

const (
	leaveProject = "DELETE FROM member WHERE id = 1"
	joinProject  = "INSERT INTO member VALUES (1, 1, 'ann')"
)

// openLookedUp returns a page with the lane of the tasks 20 and 21, whose changed rows are read by
// their keys. A row of "hold" hides its task.
func openLookedUp(t *testing.T, setup string) (projects, *rawPage) {
	db := app.NewDatabase(t, app.Postgres)
	l := startProjects(t, db, "project = $project", tidewire.Entity{RowSecurity: true, EvaluatePolicies: true},
		`CREATE TABLE hold (task integer PRIMARY KEY); GRANT SELECT ON hold TO colleague;
		CREATE POLICY unheld ON task AS RESTRICTIVE USING (NOT EXISTS (SELECT FROM hold h WHERE h.task = task.id));
		ALTER TABLE member REPLICA IDENTITY FULL; INSERT INTO task VALUES (20, 1, 8), (21, 1, 8);`+setup)
	p := openRawPage(t, l.url, "ann")
	p.askForLane("plain", 1, 8, "null")
	p.want("subscribed", "snapshot")
	p.sync()
	return l, p
}

// nextChanges returns the sorted keys of the next patch. Those of removed rows are negative.
func (p *rawPage) nextChanges() (keys []int) {
	for _, op := range p.want("patch")[0].Ops {
		if op.Del != nil {
			keys = append(keys, -*op.Del)
		} else {
			keys = append(keys, op.Put.ID)
		}
	}
	slices.Sort(keys)
	return keys
}

func TestALookupThatIsAheadOfTheFeedSplitsNoTransaction(t *testing.T) {
	testenv.Rare(t)
	const insert, rewrite = "INSERT INTO task VALUES (22, 1, 8)", "DELETE FROM task WHERE id = 20; INSERT INTO task VALUES (20, 1, 8)"
	for name, c := range map[string]struct {
		setup, delivered, withheld string
		want                       []int
	}{
		"a new membership":  {leaveProject, insert, joinProject, []int{20, 21, 22}},
		"a lost membership": {"", rewrite, leaveProject, []int{-21, -20}},
		"deleted rows":      {"", rewrite, "DELETE FROM task WHERE lane = 8", []int{-21, -20}},
		"hidden rows":       {"", rewrite, "INSERT INTO hold VALUES (20), (21)", []int{-21, -20}},
		"released rows":     {"INSERT INTO hold VALUES (21), (22)", insert, "DELETE FROM hold", []int{21, 22}},
		"a released row that is deleted": {
			"INSERT INTO hold VALUES (21)", "DELETE FROM hold;" + insert, "DELETE FROM task WHERE id IN (20, 21)", []int{-20, 22},
		},
		"another row, which needs no whole read": {"", insert, "INSERT INTO task VALUES (23, 1, 8)", []int{22}},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Extend(t, timing.RevokeAfter)
			l, p := openLookedUp(t, c.setup)
			resumeFeed := l.readAhead(c.delivered, c.withheld)
			l.Exec("SELECT pg_sleep(0.05)") // A result that does not wait has time to show.
			resumeFeed()
			if got := p.nextChanges(); !slices.Equal(got, c.want) {
				t.Errorf("the first patch changes %v, want %v", got, c.want)
			}
		})
	}
}

func TestALookupRevokesARowAlthoughTheFeedIsStuck(t *testing.T) {
	l, p := openLookedUp(t, "")
	l.readAhead("INSERT INTO hold VALUES (20)", "DELETE FROM task WHERE id = 21")
	if got := p.nextChanges(); !slices.Contains(got, -20) {
		t.Errorf("the first patch changes %v, want it to remove 20", got)
	}
}

func TestALostMembershipEndsTheWaitOfALookup(t *testing.T) {
	testenv.Extend(t, timing.RevokeAfter)
	l, p := openLookedUp(t, "")
	l.reads.probing.Lock()
	defer l.reads.probing.Unlock()
	resumeFeed := l.readAhead("INSERT INTO task VALUES (22, 1, 8)", leaveProject)
	resumeFeed()
	if got, want := p.nextChanges(), []int{-21, -20}; !slices.Equal(got, want) {
		t.Errorf("the first patch changes %v, want %v", got, want)
	}
}
