package integration_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/wire"
)

// A Go policy may read any column, so it cannot judge a row that still lacks its generated key.
func TestGoPolicyConcealsErrorsAndAllowsGeneratedKeys(t *testing.T) {
	t.Parallel()
	onDatabases(t, func(t *testing.T, db table) {
		key := map[row.Engine]string{row.SQLite: "integer", row.PostgreSQL: "serial"}[db.Engine()]
		db.exec(`CREATE TABLE notes (id ` + key + ` PRIMARY KEY, org text, code text UNIQUE); INSERT INTO notes (org, code) VALUES ('other', 'taken')`)
		ofOrg := func(_ json.RawMessage, r live.PolicyRow) (bool, error) {
			org, _ := r.Value("org")
			return org.Text() == "acme", nil
		}
		needsKey := func(actor json.RawMessage, r live.PolicyRow) (bool, error) {
			if id, _ := r.Value("id"); id.IsNull() {
				panic("no key")
			}
			return ofOrg(actor, r)
		}
		entities := []tidewire.Entity{
			{Name: "listed", Policy: ofOrg, PolicyColumns: []string{"org"}}, {Name: "unlisted", Policy: ofOrg}, {Name: "keyed", Policy: needsKey},
		}
		s := start(t, ofAcme(tidewire.Options{}, db.Database), func(n *tidewire.Node) error {
			for _, e := range entities {
				e.From, e.Writable = "notes", []string{"org", "code"}
				if err := n.Entity(e); err != nil {
					return err
				}
				insert := &tidewire.Write{Entity: e.Name, Insert: map[string]any{"org": "$org", "code": "$code"}}
				if err := n.Mutation(tidewire.Mutation{Name: e.Name, Guard: tidewire.Public, Write: insert}); err != nil {
					return err
				}
			}
			return nil
		})
		client := &notes{t: t, server: s}
		for _, e := range entities {
			for i, c := range []struct {
				org, code string
				want      wire.Code
			}{{"other", "taken", wire.CodeWriteForbidden}, {"other", "free", wire.CodeWriteForbidden}, {"acme", e.Name, ""}} {
				got := client.mutate("/"+e.Name, "", fmt.Sprint(e.Name, i), fmt.Sprintf(`{"input":{"org":%q,"code":%q}}`, c.org, c.code))
				if got.Code != c.want {
					t.Errorf("%s %v: %+v", e.Name, c, got)
				}
			}
		}
	})
}
