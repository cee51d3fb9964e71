package rowguards_test

import (
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestReplacementOutlastsAFullStoreAndAllNodes(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		replace = deleteSeven + ";" + foreignSeven
		save    = deleteSeven + ";" + equalSeven + ";" + addAnn
	)
	for name, c := range map[string]struct {
		visible      string
		transactions []string
		user, want   string
	}{
		"another owner":      {inOrg, []string{replace}, "eve/other", "deleted row"},
		"after an undo":      {inOrg, []string{deleteSeven, equalSeven, replace}, "eve/other", "deleted row"},
		"other members":      {isMember, []string{replace}, "eve/other", "deleted row"},
		"a save":             {isMember, []string{save}, "ann/acme", "secret"},
		"a save that shares": {isMember, []string{save + ";" + addBob + ";" + addEve}, "eve/other", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, store := openPostgres(t), newRecordStore()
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
