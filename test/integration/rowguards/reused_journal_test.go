package rowguards_test

import (
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestReplacementOutlastsAFullStoreAndAllNodes(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		replace = deleteSeven + ";" + foreignSeven
		save    = deleteSeven + ";" + equalSeven + ";" + addAnn
		// After an outage, such a row counts as proof that the project was never deleted.
		referrer = "CREATE TABLE notes (project integer PRIMARY KEY REFERENCES projects INITIALLY DEFERRED); INSERT INTO notes VALUES (7)"
	)
	for name, c := range map[string]struct {
		visible      string
		hasReferrer  bool
		transactions []string
		user, want   string
	}{
		"another owner":             {inOrg, false, []string{replace}, "eve/other", "deleted row"},
		"after an undo":             {inOrg, false, []string{deleteSeven, equalSeven, replace}, "eve/other", "deleted row"},
		"another owner, a referrer": {inOrg, true, []string{replace}, "eve/other", "deleted row"},
		"other members, a referrer": {isMember, true, []string{replace}, "eve/other", "deleted row"},
		"a save":                    {isMember, false, []string{save}, "ann/acme", "secret"},
		"a save that shares":        {isMember, true, []string{save + ";" + addBob + ";" + addEve}, "eve/other", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, store := openPostgres(t), newRecordStore()
			if c.hasReferrer {
				db.Exec(referrer)
			}
			opts := tidewire.Options{Streams: store}
			witness := startRetaining(t, db, c.visible, opts)
			witness.keepSecrets()
			witness.wantBoth("ann/acme", "secret")
			store.full.Store(true)
			witness.commitEach(db, c.transactions)
			witness.stop()
			store.full.Store(false)
			startRetaining(t, db, c.visible, opts).wantBoth(c.user, c.want)
		})
	}
}
