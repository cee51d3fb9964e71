package rowguards_test

import (
	"context"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// openedNotice opens page 7 as Ann, in the way of tidewire/yjs.
func (n *node) openedNotice() string {
	ctx, cancel := context.WithTimeout(n.t.Context(), testenv.Patience)
	defer cancel()
	conn, _, err := websocket.Dial(ctx, n.url+"/v1/hocuspocus?notices", nil)
	check(n.t, err)
	defer func() { _ = conn.CloseNow() }()
	check(n.t, conn.Write(ctx, websocket.MessageBinary, []byte("\x06page.7\x02\x00\x08ann/acme")))
	_, notice, err := conn.Read(ctx)
	if err != nil || !strings.Contains(string(notice), `"opened"`) {
		n.t.Fatalf("got %q (error %v), want the notice opened", notice, err)
	}
	return string(notice)
}

func TestMarksSayNothingOfColumnsThatTheUserCannotRead(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		entity    tidewire.Entity
		granted   string
		wantMarks bool
	}{
		"shown":       {tidewire.Entity{Visible: inOrg}, "id", true},
		"hidden":      {tidewire.Entity{Visible: inOrg, Columns: []string{"name"}}, "id", false},
		"granted":     {tidewire.Entity{RowSecurity: true}, "id, org, created_at", true},
		"not granted": {tidewire.Entity{RowSecurity: true}, "id, name", false},
	} {
		t.Run(name, func(t *testing.T) {
			db := openPostgres(t)
			createReader.Do(func() { db.Exec("CREATE ROLE reader") })
			db.Exec(`ALTER TABLE projects ADD created_at timestamptz DEFAULT now(), ENABLE ROW LEVEL SECURITY;
				CREATE POLICY reads ON projects USING (org = 'acme'); GRANT SELECT (` + c.granted + `) ON projects TO reader;
				CREATE TABLE edits (id serial PRIMARY KEY, page integer NOT NULL REFERENCES projects, data bytea)`)
			c.entity.Name = "project"
			c.entity.From = "projects"
			opts := tidewire.Options{RowSecurity: tidewire.RowSecurity{Role: "reader", AnonymousRole: "reader"}}
			n := startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
				row := &tidewire.RowGuard{Entity: "project"}
				check(t, n.Entity(c.entity), n.Document("page.{id}", tidewire.DocumentOptions{Guard: tidewire.Authenticated, Row: row, Updates: "edits"}))
			})
			if notice := n.openedNotice(); strings.Contains(notice, "marks") != c.wantMarks {
				t.Errorf("the notice is %q, want marks: %v", notice, c.wantMarks)
			}
		})
	}
}
