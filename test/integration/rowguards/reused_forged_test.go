package rowguards_test

import (
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// A former member knows every column of a project, and may insert one like it once it is deleted.
func TestTimeOfCreationThatClientsMaySetIdentifiesNoRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const forged = "INSERT INTO projects VALUES (7, 'seven', 'acme', " + importTime + ");"
	for name, c := range map[string]struct{ writable, members, user, want string }{
		"a forged row":      {"created_at", addEve, "eve/other", "deleted row"},
		"an undo":           {"created_at", addAnn, "ann/acme", "secret"},
		"set by the server": {"name", addEve, "eve/other", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				addCreationTime(db, importTime)
				n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) {
					declareProjects(t, n, isMember)
					check(t, n.Entity(tidewire.Entity{Name: "draft", From: "projects", Visible: "FALSE", Insert: "TRUE", Writable: []string{c.writable}}))
				})
				n.catchUp()
				n.mustRequest("POST", objectPath, `{"text":"secret"}`)
				n.wantRead("ann/acme", objectPath, "secret")
				n.commitEach(db, []string{"DELETE FROM members", "DELETE FROM projects WHERE id = 7", forged, c.members})
				n.wantRead(c.user, objectPath, c.want)
			})
		})
	}
}
