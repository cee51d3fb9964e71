package rowsecurity_test

import (
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

const bannedBoards = `CREATE TABLE boards (id int PRIMARY KEY, title text); INSERT INTO boards VALUES (1), (2);
	CREATE TABLE bans (board int PRIMARY KEY, who uuid, author uuid);
	INSERT INTO bans VALUES (1, '00000000-0000-4000-8000-000000000001');`

var ownBans = []query.Set{{Name: "banned", SQL: "SELECT board FROM bans WHERE who = $actor.id"}}

func TestAHiddenBanDeniesWrites(t *testing.T) {
	s := newDatabase(t, bannedBoards).serve(declarations{
		sets: ownBans,
		entities: []tidewire.Entity{
			{Name: "bans", From: "bans", Visible: "author = $actor.id"},
			{Name: "boards", From: "boards", Write: "id NOT IN SET banned", Writable: []string{"title"}},
		},
		writes: map[string]tidewire.Write{"by rule": {Entity: "boards", Update: object{"title": "x"}}},
		more: func(n *tidewire.Node) {
			clearTitle := &tidewire.Write{SQL: []string{"UPDATE boards SET title = NULL WHERE id = $id"}}
			check(n.Mutation(tidewire.Mutation{Name: "by require", Guard: tidewire.Public, Require: "$id NOT IN SET banned", Write: clearTitle}))
		},
	})
	banned := s.user(1)
	for _, name := range []string{"by rule", "by require"} {
		banned.wantWrite(name, object{"id": 1}, wire.CodeWriteForbidden)
		banned.wantWrite(name, object{"id": 2}, ok)
	}
}

func TestPoliciesFilterADenyListAsInPostgreSQL(t *testing.T) {
	d := newDatabase(t, bannedBoards+`ALTER TABLE bans ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON bans USING (author = auth.uid());
		ALTER TABLE boards ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON boards USING (id NOT IN (SELECT board FROM bans WHERE who = auth.uid()));
		CREATE TABLE copies AS SELECT id FROM boards; ALTER TABLE copies ADD PRIMARY KEY (id)`)
	byDatabase := secured("boards")
	byDatabase.EvaluatePolicies = true
	s := d.serve(declarations{
		sets:     ownBans,
		entities: []tidewire.Entity{secured("bans"), byDatabase, {Name: "copies", From: "copies", Visible: "id NOT IN SET banned"}},
		queries:  []tidewire.Query{list("boards"), list("copies")},
	})
	u := s.user(1)
	u.follow("copies", nil).wantIDs(u.follow("boards", nil).ids())
}
