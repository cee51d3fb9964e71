package writes_test

import (
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
)

func (w *world) createAccounts() {
	w.exec(`CREATE TABLE accounts (id integer PRIMARY KEY, name text, password_hash text);
		INSERT INTO accounts VALUES (1, 'ann', 'LEAK')`)
}

// serveAccounts declares an entity with a query. Nil columns lack the hash.
func (w *world) serveAccounts(name, where string, columns []string, guard tidewire.Guard) {
	check(w.node.Entity(tidewire.Entity{
		Name: name, From: "accounts", Visible: "TRUE", Write: "TRUE", Columns: columns,
	}))
	def := query.Definition{Name: name, Where: where}
	check(w.node.Query(tidewire.Query{Entity: name, Guard: guard, Definition: def}))
}

func TestReturningHasASecretColumnOnlyWhereItIsListed(t *testing.T) {
	if worldKinds[0] == onMySQL {
		t.Skip("MySQL has no RETURNING")
	}
	onEach(t, func(t *testing.T, w *world) {
		w.createAccounts()
		want := func(user, returning string, hasHash bool) {
			t.Helper()
			sql := "UPDATE accounts SET name = 'ann' WHERE id = 1 RETURNING " + returning
			got := string(w.send(user, w.declare(tidewire.Write{SQL: []string{sql}}), nil).Result)
			if strings.Contains(got, "LEAK") != hasHash || !strings.Contains(got, `"name":"ann"`) {
				t.Errorf("RETURNING %s gives %s %s, want the hash: %t", returning, user, got, hasHash)
			}
		}
		want("ann", "*", false)
		want("ann", "name, password_hash", true) // Without an entity, to name it is to list it.

		w.serveAccounts("account", "name <> 'gone'", nil, tidewire.Public)
		want("ann", "*", false)
		want("ann", "name, password_hash AS h", false)

		isRoot := onlyIf(func(a tidewire.Access) bool { return a.Actor.ID == "root" })
		w.serveAccounts("credentials", "", []string{"name", "password_hash"}, isRoot)
		want("ann", "*", false)
		want("root", "*", true)
	})
}

func TestWhereProbesASecretColumnOnlyWhereItIsListed(t *testing.T) {
	onEach(t, func(_ *testing.T, w *world) {
		w.createAccounts()
		w.serveAccounts("account", "", nil, tidewire.Public)
		w.serveAccounts("credentials", "", []string{"password_hash"}, tidewire.Public)
		for entity, want := range map[string]string{"account": "WRITE_FORBIDDEN", "credentials": "ok"} {
			probe := w.declare(tidewire.Write{Entity: entity, Where: "password_hash = $guess", Delete: true})
			w.wantVerdict("ann", probe, object{"guess": "A"}, want)
		}
	})
}
