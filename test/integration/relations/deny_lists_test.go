package relations_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// User 1 is banned from the boards 1 and 2, of which the second ban is lifted. User 2 has banned
// them, and user 1 has banned user 3 from board 3.
const bansDDL = `CREATE TABLE boards (id integer PRIMARY KEY); INSERT INTO boards VALUES (1), (2), (3), (4);
	CREATE TABLE users (id integer PRIMARY KEY, is_admin boolean, role text);
	CREATE TABLE moderators (id integer PRIMARY KEY, board integer, who integer);
	CREATE TABLE members (board integer, who integer, role text, PRIMARY KEY (board, who));
	INSERT INTO members VALUES (1, 1, 'member'), (2, 2, 'admin'), (1, 2, 'member');
	CREATE TABLE bans (id integer PRIMARY KEY, board integer, who integer, author integer, lifted integer);
	INSERT INTO bans VALUES (1, 1, 1, 2, 0), (2, 2, 1, 2, 1), (3, 3, 3, 1, 0);`

const (
	ownBans     = "SELECT board FROM bans WHERE who = $actor.id"
	allBans     = "SELECT board FROM bans"
	moderates   = "board IN (SELECT board FROM moderators WHERE who = $actor.id)"
	administers = "board IN (SELECT board FROM members WHERE who = $actor.id AND role IN ('admin', 'owner'))"
	notBanned   = "id NOT IN SET banned"
)

func startBoards(db *database, banVisible string, set query.Set) *engine {
	e := start(db)
	check(e.t, e.DeclareSet(query.Set{Name: "lifted", SQL: "SELECT id FROM bans WHERE lifted = 1", Unfiltered: true}))
	check(e.t, e.DeclareSet(query.Set{Name: "moderated", SQL: "SELECT board FROM moderators WHERE who = $actor.id"}))
	check(e.t, e.DeclareSet(query.Set{Name: "admins", SQL: "SELECT id FROM users WHERE is_admin"}))
	set.Name = "banned"
	check(e.t, e.DeclareSet(set), e.DeclareEntity(live.Entity{Name: "ban", From: "bans", Visible: banVisible}))
	check(e.t, e.DeclareEntity(live.Entity{Name: "board", From: "boards", Visible: notBanned}))
	check(e.t, e.DeclareEntity(live.Entity{Name: "any", From: "boards"}))
	return e
}

func TestABanAppliesToAUserWhoMayNotReadIt(t *testing.T) {
	ordinary := []string{"an entity for moderators", "a list for all users", "admins of a tenant", "own mutes"}
	for name, c := range map[string]struct {
		visible string
		set     query.Set
		want    string
	}{
		"an entity for writes":     {"false", query.Set{SQL: ownBans}, "3 4"},
		"an entity for admins":     {"$actor.role = 'admin'", query.Set{SQL: ownBans}, "3 4"},
		"an entity for moderators": {moderates, query.Set{SQL: ownBans}, "3 4"},
		"a lifted ban":             {"lifted = 0 AND (" + moderates + " OR $actor.role = 'admin')", query.Set{SQL: ownBans}, "2 3 4"},
		"blocks in both directions": {
			"author = $actor.id", query.Set{SQL: "SELECT b.board FROM bans AS b WHERE $actor.id = b.who OR b.author = $actor.id"}, "4",
		},
		"a recursive list": {
			moderates, query.Set{SQL: "WITH RECURSIVE r(n) AS (" + ownBans + " UNION SELECT n + 1 FROM r WHERE n < 3) SELECT n FROM r"}, "4",
		},
		"a list of moderated boards":  {"board IN $actor.moderated", query.Set{SQL: ownBans}, "3 4"},
		"a hidden NULL":               {"false", query.Set{SQL: "SELECT nullif(board, 2) FROM bans"}, "2 4"},
		"a set of moderated boards":   {"board IN SET moderated AND id NOT IN SET lifted", query.Set{SQL: ownBans}, "2 3 4"},
		"a list for all users":        {"$actor.role = 'admin'", query.Set{SQL: allBans}, "4"},
		"a list for all, with states": {"lifted = 0 AND $actor.role IN ('ROLE_ADMIN', 'owner')", query.Set{SQL: allBans}, "2 4"},
		"a table of admins":           {"EXISTS (SELECT 1 FROM moderators WHERE who = $actor.id)", query.Set{SQL: allBans}, "4"},
		"an admin among ids":          {"$actor.id IN (SELECT who FROM moderators)", query.Set{SQL: allBans}, "4"},
		"a claim that is present":     {"$actor.is_staff IS NOT NULL", query.Set{SQL: allBans}, "4"},
		"a boolean claim":             {"$actor.is_staff", query.Set{SQL: allBans}, "4"},
		"a list of roles":             {"'admin' IN $actor.groups", query.Set{SQL: allBans}, "4"},
		"a flag in a table":           {"$actor.id IN (SELECT id FROM users WHERE is_admin)", query.Set{SQL: allBans}, "4"},
		"a role in a table":           {"EXISTS (SELECT 1 FROM users WHERE id = $actor.id AND role IN ('admin', 'owner'))", query.Set{SQL: allBans}, "4"},
		"a selected role":             {"'admin' IN (SELECT role FROM users WHERE id = $actor.id)", query.Set{SQL: allBans}, "4"},
		"a set of admins":             {"$actor.id IN SET admins", query.Set{SQL: allBans}, "4"},
		"admins of a tenant":          {administers, query.Set{SQL: allBans}, "2 3 4"},
		"admins at two levels":        {administers + " OR $actor.is_superuser", query.Set{SQL: allBans}, "2 3 4"},
		"a tenant in a branch":        {"author = $actor.id AND $actor.is_admin OR $actor.is_superuser", query.Set{SQL: allBans}, "1 2 4"},
		// In the rest, the entity chooses the rows of the list.
		"own mutes":                 {"author = $actor.id", query.Set{SQL: allBans}, "1 2 4"},
		"a rule about the user":     {"who = $actor.id AND lifted = 0 OR " + moderates, query.Set{SQL: ownBans}, "2 3 4"},
		"a rule about the tenant":   {"author = $actor.org", query.Set{SQL: ownBans}, "1 2 3 4"},
		"a computed tenant":         {"lower(author::text) = lower($actor.org)", query.Set{SQL: ownBans}, "1 2 3 4"},
		"a list for one role":       {"$actor.role = 'child'", query.Set{SQL: allBans}, "1 2 3 4"},
		"a list for all but admins": {"$actor.is_admin = false OR $actor.role = 'non_admin'", query.Set{SQL: allBans}, "1 2 3 4"},
		"a named entity for admins": {"$actor.role = 'admin'", query.Set{SQL: allBans, Entities: []string{"ban"}}, "1 2 3 4"},
		"admins of another tenant":  {"author = $actor.org AND $actor.role = 'admin'", query.Set{SQL: allBans}, "1 2 3 4"},
		"mutes that admins see too": {"author = $actor.id OR $actor.role = 'admin'", query.Set{SQL: allBans}, "1 2 4"},
		"mutes of paying users":     {"author = $actor.id AND $actor.role = 'paying'", query.Set{SQL: allBans}, "1 2 3 4"},
		"a role beside admins":      {"$actor.role IN ('child', 'admin')", query.Set{SQL: allBans}, "1 2 3 4"},
		"a list for staff":          {"$actor.role = 'staff'", query.Set{SQL: allBans}, "1 2 3 4"},
		"bans that admins have made": {
			"EXISTS (SELECT 1 FROM members m JOIN members a ON a.board = m.board WHERE m.who = $actor.id AND a.who = bans.author AND a.role = 'admin')",
			query.Set{SQL: allBans},
			"1 2 3 4",
		},
		"moderators of others":      {"author IN (SELECT board FROM moderators WHERE who = $actor.id)", query.Set{SQL: allBans}, "1 2 3 4"},
		"an exempt user":            {"$actor.id <> 1", query.Set{SQL: ownBans}, "1 2 3 4"},
		"an appeal":                 {"id NOT IN (SELECT id FROM bans WHERE lifted = 1 AND who = $actor.id)", query.Set{SQL: ownBans}, "2 3 4"},
		"a branch without the user": {"author = $actor.id", query.Set{SQL: "SELECT who FROM bans UNION " + ownBans + " AND lifted = 9"}, "1 2 4"},
		"an entity named by a set":  {moderates, query.Set{SQL: ownBans, Entities: []string{"ban"}}, "1 2 3 4"},
		"rows that would grant":     {moderates, query.Set{SQL: "SELECT 1 UNION SELECT 2 EXCEPT " + ownBans}, "3 4"},
	} {
		t.Run(name, func(t *testing.T) {
			if !slices.Contains(ordinary, name) {
				testenv.Rare(t)
			}
			onBoth(t, func(t *testing.T, db *database) {
				db.exec(bansDDL)
				e := startBoards(db, c.visible, c.set)
				for i, def := range []query.Definition{
					{Entity: "board"},
					{Entity: "any", Visible: notBanned},
					{Entity: "any", Where: "id NOT IN (SELECT id FROM boards WHERE id NOT IN VISIBLE board)"},
					{SQL: "SELECT id FROM boards ORDER BY id", Entities: []string{"board"}},
				} {
					if got := idsOf(must(e.try(def, ""))); got != c.want {
						t.Errorf("query %d shows %q, want %q", i, got, c.want)
					}
				}
			})
		})
	}
}

func TestAHiddenBanIsFollowedByRulesAndNotByFilters(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(bansDDL)
		e := startBoards(db, moderates, query.Set{SQL: ownBans})
		db.exec("CREATE TABLE posts (id integer PRIMARY KEY, board integer); INSERT INTO posts VALUES (1, NULL), (4, 4)")
		check(t, e.DeclareEntity(live.Entity{Name: "nullable", From: "posts", Visible: "board NOT IN SET banned"}))
		boards := must(e.try(query.Definition{Entity: "board"}, ""))
		filtered := must(e.try(query.Definition{Entity: "any", Where: notBanned}, ""))
		// This one is near the bound of 32 tables, if each set counts once.
		large := must(e.try(query.Definition{Entity: "any", Visible: strings.Repeat(notBanned+" AND ", 10) + "true"}, ""))
		nullable := must(e.try(query.Definition{Entity: "nullable"}, ""))
		db.exec("INSERT INTO bans VALUES (4, 4, 1, 2, 0); DELETE FROM bans WHERE id = 1")
		e.await(boards, "1 3")
		e.await(nullable, "1")
		e.await(large, "1 3")
		e.await(filtered, "1 2 3 4")
	})
}

func TestABanOfATenantFollowsItsMembers(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(bansDDL)
		e := startBoards(db, administers, query.Set{SQL: allBans})
		boards := must(e.try(query.Definition{Entity: "board"}, ""))
		db.exec("INSERT INTO members VALUES (3, 1, 'member'), (4, 1, NULL)")
		e.await(boards, "2 4")
		db.exec("INSERT INTO bans VALUES (4, 4, 1, 2, 0)")
		e.await(boards, "2")
		db.exec("DELETE FROM members WHERE board = 1")
		e.await(boards, "1 2")
	})
}
