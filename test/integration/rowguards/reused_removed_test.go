package rowguards_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/base/logs"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/stream"
)

const (
	removeEve     = "DELETE FROM members WHERE user_id = 'eve'"
	numberMembers = "ALTER TABLE members DROP CONSTRAINT members_pkey, ADD id serial PRIMARY KEY"
)

// shareWithEve starts a node whose records of project 7 list Eve.
func shareWithEve(t *testing.T, db *app.Database, opts tidewire.Options) *node {
	db.Exec(addEve)
	n := startRetaining(t, db, isMember, opts)
	n.keepSecrets()
	n.wantBoth("eve/other", "secret")
	return n
}

func (n *node) appendNews() {
	n.mustRequest("POST", runPath, `"news"`)
	n.mustRequest("POST", objectPath, `{"text":"news"}`)
}

func TestUndoKeepsTheDataForTheRemainingMembers(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := shareWithEve(t, db, tidewire.Options{})
		n.commitEach(db, []string{removeEve})
		n.appendNews()
		for _, step := range []string{deleteSeven, equalSeven, addAnn} {
			n.commitEach(db, []string{step})
			n.appendNews()
		}
		n.wantBoth("ann/acme", "secret")
	})
}

// PostgreSQL's feed does not say which row has lost a membership with an id of its own.
func TestUndoGivesARemovedMemberNoLaterData(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		if db.Kind == app.Postgres {
			db.Exec(numberMembers)
		}
		store := newRemoteStore()
		n := shareWithEve(t, db, tidewire.Options{Streams: store})
		n.commitEach(db, []string{removeEve})
		n.appendNews()
		for _, scope := range []string{"object project.{}", "stream reply.{}.{}"} {
			testenv.Eventually(t, "a record without Eve", func() bool { return len(recordOfSeven(t, store, scope).Members.Hashes) == 2 })
		}
		n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
		n.wantBoth("eve/other", "deleted row")
	})
}

type storedRecord struct {
	Created any
	Members struct{ Hashes []string }
}

// recordOfSeven returns the record of project 7 under a scope.
func recordOfSeven(t *testing.T, store stream.Store, scope string) (record storedRecord) {
	log := fmt.Sprintf("%s%.16x", logs.RecordPrefix, sha256.Sum256([]byte(scope+"\x007")))
	for _, entry := range must(stream.Last(t.Context(), store, log, 1)).Entries {
		check(t, json.Unmarshal(entry.Data, &record))
	}
	return record
}
