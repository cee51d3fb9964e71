package rowguards_test

import (
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

const (
	// openSecond does not end during a test, however slow the machine is.
	openSecond = "'2100-02-03 04:05:06'"
	twinSeven  = "INSERT INTO projects VALUES (7, 'seven', 'acme', " + openSecond + ")"
)

func TestRowsFromOneSecondAreToldApartByTheirUsers(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const withheld, save = "deleted row", deleteSeven + ";" + twinSeven + ";"
	for name, c := range map[string]struct {
		visible          string
		running, stopped []string
		user, want       string
	}{
		"other members":           {isMember, []string{deleteSeven, twinSeven, addEve}, nil, "eve", withheld},
		"in one transaction":      {isMember, []string{save + addEve}, nil, "eve", withheld},
		"in an outage":            {isMember, nil, []string{save + addEve}, "eve", withheld},
		"another owner, migrated": {inOrg, nil, []string{strings.Replace(save, "acme", "other", 1), migrate}, "eve/other", withheld},
		"an undo":                 {isMember, []string{deleteSeven, twinSeven, addAnn}, nil, "ann", "secret"},
		"a save":                  {isMember, []string{save + addAnn}, nil, "ann", "secret"},
		"a move":                  {inOrg, []string{moveSeven}, []string{migrate}, "eve/other", "secret"},
		"an undo in an outage":    {isMember, nil, []string{save + addAnn}, "ann", "secret"},
		"a share in an outage":    {isMember, nil, []string{addEve}, "eve", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				if db.Kind == app.Postgres && c.stopped != nil && c.want == withheld {
					t.Skip("an equal time of creation leaves no evidence of a reuse in an outage")
				}
				addCreationTime(db, openSecond)
				if db.Kind == app.Postgres {
					db.Exec("ALTER TABLE projects ALTER created_at TYPE timestamp(0)")
				}
				opts := tidewire.Options{Streams: newRemoteStore()}
				n := startRetaining(t, db, c.visible, opts)
				n.keepSecrets()
				n.wantBoth("ann/acme", "secret")
				n.commitEach(db, c.running)
				if c.stopped != nil {
					n.stop()
					for _, statements := range c.stopped {
						db.Exec(statements)
					}
					n = startRetaining(t, db, c.visible, opts)
				}
				n.wantBoth(c.user, c.want)
			})
		})
	}
}
