package rowguards_test

import (
	"context"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// switchGuard is a guard whose answer the test sets. A real one reads the same membership as the
// row guard, as Laravel's routes/channels.php does.
type switchGuard struct {
	allows    atomic.Bool
	questions atomic.Int32
}

func startWithSwitchGuard(t *testing.T, db *app.Database) (*node, *switchGuard) {
	a := &switchGuard{}
	guard := func(context.Context, tidewire.Access) error {
		defer a.questions.Add(1)
		if !a.allows.Load() {
			return tidewire.ErrDenied
		}
		return nil
	}
	return startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
		row := &tidewire.RowGuard{Entity: "project", NeverReused: app.OnMySQL()}
		check(t,
			n.Entity(tidewire.Entity{Name: "project", From: "projects", Visible: isMember}),
			n.Channel("project.{id}", tidewire.ChannelOptions{Guard: guard, Row: row}))
	}), a
}

// Bob reconnects while he is no member, so the application rejects him before the row guard can.
// His channel must still resume when he is added again.
func TestAChannelThatBothGuardsRejectResumesWithItsRow(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n, guard := startWithSwitchGuard(t, db)
		db.Exec(removeBob)
		bob := n.connect("bob")
		bob.ask("project.7", withStandby)
		if !bob.want("refused", forbidden).Standby {
			t.Fatal("the subscription is not in standby")
		}

		guard.allows.Store(true)
		db.Exec(addBob)
		bob.want("granted", "")
		bob.subscribe("project.7", withStandby)
		n.publish("project.7", "back")
		bob.wantData(`"back"`)
	})
}

// The application is asked about Bob again, before or after the row guard has seen his removal.
func TestStandbyOutlastsARecheck(t *testing.T) {
	for name, isRowFirst := range map[string]bool{"after the row guard": true, "before the row guard": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openSQLite(t)
			n, guard := startWithSwitchGuard(t, db)
			guard.allows.Store(true)
			bob := n.connect("bob")
			bob.subscribe("project.7", withStandby)

			guard.allows.Store(false)
			if isRowFirst {
				db.Exec(removeBob)
			} else {
				check(t, n.Reauthorize(t.Context(), "bob"))
			}
			if !bob.want("unsubscribed", forbidden).Standby {
				t.Fatal("the subscription is not in standby")
			}
			n.publish("project.7", "secret")
			db.Exec(removeBob)
			check(t, n.Reauthorize(t.Context(), "bob"))
			bob.wantNothing()

			db.Exec(addBob)
			guard.allows.Store(true)
			check(t, n.Reauthorize(t.Context(), "bob"))
			bob.want("granted", "")
		})
	}
}

// The application rejects Bob throughout. He must not learn which rows the row guard would allow.
func TestStandbyRevealsNoRowToAUserWhomTheGuardRejects(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	n, guard := startWithSwitchGuard(t, db)
	bob := n.connect("bob")
	for _, name := range []string{"project.7", "project.8", "project.9"} {
		bob.ask(name, withStandby)
		if !bob.want("refused", forbidden).Standby {
			t.Errorf("%s is not in standby", name)
		}
	}
	db.Exec(`INSERT INTO members VALUES (8, 'bob', 'viewer')`)
	testenv.Eventually(t, "a second question about each visible row", func() bool { return guard.questions.Load() >= 5 })
	n.publish("project.7", "secret")
	check(t, n.Reauthorize(t.Context(), "bob"))
	bob.wantNothing()
}
