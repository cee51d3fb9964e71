package rowguards_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/stream"
)

const (
	inOrg        = "org = $actor.org"
	deleteSeven  = "DELETE FROM members; DELETE FROM projects WHERE id = 7"
	foreignSeven = "INSERT INTO projects (id, name, org) VALUES (7, 'mine', 'other'); INSERT INTO members VALUES (7, 'eve', 'editor')"
	runPath      = "/v1/durable-streams/reply.7.first"
)

// startRetaining starts a node that follows the projects when it returns.
func startRetaining(t *testing.T, db *app.Database, visible string, opts tidewire.Options) *node {
	n := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
		declareProjects(t, n, visible)
		check(t, n.DurableStream("reply.{id}.{run}", tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project"}}))
	})
	n.catchUp()
	return n
}

// catchUp waits for the feed, which on SQLite could join the next transaction with the last.
func (n *node) catchUp() { n.request("GET", "/v1/objects/project.8/log", "nobody/none", "") }

func (n *node) keepSecrets() {
	n.mustRequest("PUT", runPath, `"secret"`)
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
}

// wantRead checks that a response has some text. A log that opens without the entries of a deleted
// row counts as the text "deleted row", like a stream that is refused.
func (n *node) wantRead(token, path, want string) {
	n.t.Helper()
	status, text := n.request("GET", path, token, "")
	if first := firstOfLog(text); first > 1 && !strings.Contains(text, "secret") {
		if _, whole := n.request("GET", path, backendKey, ""); firstOfLog(whole) < first {
			text = "deleted row"
		}
	}
	if !strings.Contains(text, want) {
		n.t.Errorf("%s reads %s: %d %s, want %q", token, path, status, text, want)
	}
}

// firstOfLog returns zero for a response that is no page of a log.
func firstOfLog(response string) int {
	var page struct{ First int }
	_ = json.Unmarshal([]byte(response), &page)
	return page.First
}

func (n *node) wantBoth(token, want string) {
	n.t.Helper()
	n.wantRead(token, objectPath, want)
	n.wantRead(token, runPath, want)
}

func TestDataOfADeletedRowGoesOnlyToTheSameAudience(t *testing.T) {
	const (
		refused = "deleted row"
		move    = "UPDATE projects SET org = 'other' WHERE id = 7"
		undo    = "INSERT INTO projects VALUES (7, 'seven', 'acme'); INSERT INTO members VALUES (7, 'ann', 'editor')"
	)
	for name, c := range map[string]struct {
		visible      string
		transactions []string
		user, want   string
	}{
		"another tenant":   {inOrg, []string{deleteSeven, foreignSeven}, "eve/other", refused},
		"other members":    {isMember, []string{deleteSeven, foreignSeven}, "eve/other", refused},
		"twice":            {inOrg, []string{deleteSeven, foreignSeven, deleteSeven, foreignSeven}, "eve/other", refused},
		"a former tenant":  {inOrg, []string{move, deleteSeven, undo}, "ann/acme", refused},
		"a move":           {inOrg, []string{move}, "eve/other", "secret"},
		"an equal row":     {isMember, []string{deleteSeven, strings.ReplaceAll(undo, "ann", "eve")}, "eve/other", refused},
		"the same tenant":  {inOrg, []string{move, deleteSeven, foreignSeven}, "eve/other", "secret"},
		"the same members": {isMember, []string{deleteSeven, undo}, "ann/acme", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				n := startRetaining(t, db, c.visible, tidewire.Options{})
				n.keepSecrets()
				n.wantBoth("ann/acme", "secret")
				for _, statements := range c.transactions {
					db.Exec(statements)
					n.catchUp()
				}
				n.wantBoth(c.user, c.want)
				n.wantBoth(backendKey, "secret")
			})
		})
	}
}

// SQLite chooses keys by itself, and its feed can join transactions.
func TestReplacementInOneTransactionIsAReuse(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := startRetaining(t, db, inOrg, tidewire.Options{})
		n.keepSecrets()
		n.wantBoth("ann/acme", "secret")
		db.Exec(deleteSeven + ";" + foreignSeven)
		n.wantBoth("eve/other", "deleted row")
	})
}

func TestBackendDeletesOrHandsOverTheDataOfADeletedRow(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		opts := tidewire.Options{Streams: stream.NewMemory(stream.MemoryOptions{})}
		first := startRetaining(t, db, inOrg, opts)
		peer := startRetaining(t, db, inOrg, opts)
		first.keepSecrets()
		db.Exec(deleteSeven)
		first.catchUp()
		peer.catchUp()
		db.Exec(foreignSeven)
		peer.wantBoth("eve/other", "deleted row")
		first.wantBoth("eve/other", "deleted row")

		later := startRetaining(t, db, inOrg, opts) // Its feed has had none of this.
		later.wantBoth("eve/other", "deleted row")
		c := later.connect("eve/other")
		c.ask("stream/reply.7.first", "")
		if f := must(c.read()); f.Code != forbidden {
			t.Errorf("a subscription gets %+v, want a denial", f)
		}
		later.mustRequest("PUT", "/v1/durable-streams/reply.7.second", `"fresh"`)
		later.wantRead("eve/other", "/v1/durable-streams/reply.7.second", "fresh")
		later.mustRequest("DELETE", objectPath+"?keep=0", "")
		later.mustRequest("POST", objectPath, `{"text":"fresh"}`)
		first.wantRead("eve/other", objectPath, "fresh")

		const adopt = "/v1/row-guards/stream/reply.7.first/adopt"
		if status, _ := later.request("POST", adopt, "eve/other", ""); status != http.StatusUnauthorized {
			t.Errorf("a user hands the data over: status %d", status)
		}
		later.mustRequest("POST", adopt, "")
		first.wantRead("eve/other", runPath, "secret")
	})
}

func TestRowsOfARestoredDatabaseGetTheirData(t *testing.T) {
	t.Parallel()
	db, opts := openSQLite(t), tidewire.Options{Streams: stream.NewMemory(stream.MemoryOptions{})}
	t.Run("before the restore", func(t *testing.T) {
		n := startRetaining(t, db, inOrg, opts)
		n.keepSecrets()
		db.Exec(deleteSeven)
		n.catchUp()
		if status, text := n.request("POST", "/v1/row-guards/object/project.7/adopt", backendKey, ""); !strings.Contains(text, "RECORD_GONE") {
			t.Errorf("a deleted row adopts: %d %s", status, text)
		}
	})
	startRetaining(t, openSQLite(t), inOrg, opts).wantBoth("ann/acme", "secret")
}

func TestDataMayPrecedeItsRow(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		db.Exec(deleteSeven)
		n := startRetaining(t, db, inOrg, tidewire.Options{})
		n.keepSecrets()
		db.Exec(foreignSeven)
		n.wantBoth("eve/other", "secret")
	})
}

func TestDataFromBeforeTheRowGuardIsProtected(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		opts := tidewire.Options{Streams: stream.NewMemory(stream.MemoryOptions{})}
		startWith(t, db.Open(app.OpenOptions{}), opts, func(*tidewire.Node) {}).mustRequest("POST", objectPath, `{"text":"secret"}`)
		n := startRetaining(t, db, inOrg, opts)
		db.Exec(deleteSeven)
		n.catchUp()
		db.Exec(foreignSeven)
		n.wantRead("eve/other", objectPath, "deleted row")
	})
}
