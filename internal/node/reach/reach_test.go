package reach_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/reach"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write"
)

const (
	accepted    = "<nil>"
	noRule      = "it has no rule"
	noWriteRule = "it has no write rule"

	sharedOrOwn = "shared OR owner = $actor.id"
)

func anyPolicy(json.RawMessage, live.PolicyRow) (bool, error) { return true, nil }

// scopeWith returns a scope in which the entity board has the given rules.
func scopeWith(board live.Entity) reach.Scope {
	board.Name, board.From = "board", "boards"
	entities := map[string]live.Entity{
		"board":   board,
		"team":    {Name: "team", From: "teams", Visible: "member(id)"},
		"topic":   {Name: "topic", From: "topics", Visible: sharedOrOwn, Write: "owner = $actor.id"},
		"post":    {Name: "post", From: "posts", Visible: sharedOrOwn},
		"secured": {Name: "secured", From: "secured", RowSecurity: true},
	}
	return reach.Scope{
		Entity: func(name string) (live.Entity, bool) {
			e, declared := entities[name]
			return e, declared
		},
		Rules: map[string]query.Rule{
			"member":   {Args: []string{"t"}, Where: "$t IN (SELECT team FROM members WHERE who = $actor.id)"},
			"same":     {Args: []string{"a", "b"}, Where: "$a = $b"},
			"mayRead":  {Args: []string{"open", "a", "b"}, Where: "$open OR $a = $b"},
			"loop":     {Args: []string{"a"}, Where: "loop($a)"},
			"mayWrite": {Args: []string{"p"}, Where: "$p IN WRITABLE post"},
		},
		Sets: map[string]query.Set{
			"mine": {SQL: "SELECT id FROM boards WHERE owner = $actor.id"},
			"some": {SQL: "SELECT id FROM boards WHERE title = '$actor.id'"},
		},
	}
}

func wantVerdict(t *testing.T, name any, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%+v: got %v, want %s", name, err, want)
	}
}

func TestQueriesReachOnlyTablesWithARule(t *testing.T) {
	type includes = map[string]query.Include
	for name, c := range map[string]struct {
		board     live.Entity
		def       query.Definition
		hasPolicy bool
		want      string
	}{
		"entity":            {def: query.Definition{Entity: "board"}, want: noRule},
		"blank rule":        {board: live.Entity{Visible: " "}, def: query.Definition{Entity: "board"}, want: noRule},
		"rule in where":     {def: query.Definition{Entity: "board", Where: "owner = $actor.id"}, want: noRule},
		"only a write rule": {board: live.Entity{Write: "owner = $actor.id"}, def: query.Definition{Entity: "board"}, want: noRule},
		"table":             {def: query.Definition{From: "notes"}, want: noRule},
		"include":           {def: query.Definition{Entity: "team", Include: includes{"b": {Many: "board"}}}, want: noRule},
		"aggregate":         {def: query.Definition{Entity: "team", Include: includes{"b": {Sum: "board.points"}}}, want: noRule},
		"nested include":    {def: query.Definition{Entity: "team", Include: includes{"p": {Many: "post", Include: includes{"b": {One: "board"}}}}}, want: noRule},

		"open on purpose": {board: live.Entity{Visible: "TRUE"}, def: query.Definition{Entity: "board"}, want: accepted},
		"policy":          {board: live.Entity{Policy: anyPolicy}, def: query.Definition{Entity: "board"}, want: accepted},
		"row security":    {def: query.Definition{Entity: "secured"}, want: accepted},
		"own visible":     {def: query.Definition{From: "notes", Visible: "owner = $actor.id"}, want: accepted},
		"own policy":      {def: query.Definition{From: "notes"}, hasPolicy: true, want: accepted},
		"junction":        {def: query.Definition{Entity: "team", Include: includes{"p": {Many: "post", Through: "boards (a, b)"}}}, want: accepted},
	} {
		scope := scopeWith(c.board)
		wantVerdict(t, name, scope.Query(c.def, c.hasPolicy, reach.SignedIn), c.want)
		wantVerdict(t, name, scope.Query(c.def, c.hasPolicy, reach.Chosen), c.want)
		wantVerdict(t, name, scope.Query(c.def, c.hasPolicy, reach.Everybody), accepted)
		wantVerdict(t, name, scope.Query(c.def, c.hasPolicy, reach.Nobody), accepted)
	}
}

func TestVisibleIsTheWriteRuleOnlyIfEveryBranchTestsTheUser(t *testing.T) {
	const ofUser = "FROM members m WHERE m.team = boards.team AND m.who = $actor.id"
	for want, rules := range map[string][]string{
		accepted: {
			"owner = $actor.id", "NOT archived AND org = $actor.org", "owner = $actor.id OR 'admin' IN $actor.roles", "FALSE",
			"NOT (archived OR NOT owner = $actor.id)", "lower(email) = lower($actor.email)", "org IS NOT DISTINCT FROM $actor.org",
			"member(team)", "same(owner, $actor.id)", "team IN VISIBLE team", "topic IN WRITABLE topic", "id IN WRITABLE secured", "id IN SET mine",
			"EXISTS (SELECT 1 " + ofUser + ")", "(SELECT count(*) " + ofUser + ") > 0", "(SELECT role " + ofUser + ") <> 'guest'",
			"team IN (SELECT t.id FROM teams t JOIN members m ON m.team = t.id AND m.who = $actor.id)",
		},
		noWriteRule: {
			"TRUE", sharedOrOwn, "deleted_at IS NULL", "$actor.id IS NOT NULL", "owner <> $actor.id", "NOT member(team)",
			"mayRead(shared, owner, $actor.id)", "same(owner, author)", "loop($actor.id)", "id IN SET some", "id NOT IN SET mine",
			"post IN VISIBLE post", "topic IN VISIBLE topic", "id IN VISIBLE secured",
			"NOT EXISTS (SELECT 1 " + ofUser + ")", "(SELECT count(*) " + ofUser + ") < 3", "(SELECT role " + ofUser + ") IS NULL",
			"team IN (SELECT id FROM teams WHERE open OR owner = $actor.id)",
			"team IN (SELECT id FROM teams WHERE open UNION SELECT team FROM members WHERE who = $actor.id)",
		},
	} {
		for _, rule := range rules {
			remove := reach.Mutation{Write: &write.Definition{Entity: "board", Delete: true}}
			wantVerdict(t, rule, scopeWith(live.Entity{Visible: rule}).Mutation(remove), want)
		}
	}
}

func TestWritesOfSharedRows(t *testing.T) {
	type values = map[string]any
	rename, remove := write.Definition{Update: values{"title": "$title"}}, write.Definition{Delete: true}
	steps := func(key any) write.Definition {
		return write.Definition{Steps: []write.Step{{Entity: "board", Key: values{"id": key}, Delete: true}}}
	}
	shared := live.Entity{Visible: sharedOrOwn}
	for name, c := range map[string]struct {
		board    live.Entity
		def      write.Definition
		audience reach.Audience
		require  string
		want     string
	}{
		"update":             {board: shared, def: rename, want: noWriteRule},
		"upsert":             {board: shared, def: write.Definition{Upsert: values{"id": "$id", "owner": "$actor.id"}}, want: noWriteRule},
		"chosen amount":      {board: shared, def: write.Definition{Increment: values{"likes": "$n"}}, want: noWriteRule},
		"step":               {board: shared, def: steps("$id"), want: noWriteRule},
		"where":              {board: shared, def: write.Definition{Delete: true, Where: "id IN $ids"}, want: noWriteRule},
		"public":             {board: shared, def: remove, audience: reach.Everybody, want: noWriteRule},
		"policy":             {board: live.Entity{Policy: anyPolicy}, def: remove, want: noWriteRule},
		"rule for updates":   {board: live.Entity{Visible: "TRUE", Update: "owner = $actor.id"}, def: remove, want: noWriteRule},
		"only update_check":  {board: live.Entity{Visible: "TRUE", UpdateCheck: "owner = $actor.id"}, def: rename, want: noWriteRule},
		"require of a read":  {board: shared, def: remove, require: "$id IN VISIBLE board", want: noWriteRule},
		"writable parent":    {board: live.Entity{Visible: "TRUE", Write: "mayWrite(post)"}, def: remove, want: `entity "post": ` + noWriteRule},
		"no rule":            {def: remove, want: noRule},
		"no rule for admins": {def: remove, audience: reach.Chosen, want: noRule},
		"insert":             {def: write.Definition{Insert: values{"owner": "$actor.id"}}, want: noRule},

		"write rule":      {board: live.Entity{Visible: sharedOrOwn, Write: "TRUE"}, def: remove, want: accepted},
		"own rule":        {board: live.Entity{Visible: "TRUE", Delete: "owner = $actor.id"}, def: remove, want: accepted},
		"row security":    {board: live.Entity{RowSecurity: true}, def: remove, want: accepted},
		"new row":         {board: shared, def: write.Definition{Insert: values{"title": "$title"}}, want: accepted},
		"counter":         {board: shared, def: write.Definition{Increment: values{"views": 1}}, want: accepted},
		"own key":         {board: shared, def: steps("$actor.id"), want: accepted},
		"earlier step":    {board: shared, def: steps("$step.card.board"), want: accepted},
		"own upsert":      {board: shared, def: write.Definition{Upsert: values{"owner": "$actor.id"}, On: []string{"owner"}}, want: accepted},
		"own rows":        {board: shared, def: write.Definition{Delete: true, Where: "owner = $actor.id"}, want: accepted},
		"require":         {board: shared, def: remove, require: "$actor.role = 'admin'", want: accepted},
		"selective guard": {board: shared, def: remove, audience: reach.Chosen, want: accepted},
		"all is public":   {def: remove, audience: reach.Everybody, want: accepted},
		"closed":          {def: remove, audience: reach.Nobody, want: accepted},
	} {
		c.def.Entity = "board"
		wantVerdict(t, name, scopeWith(c.board).Mutation(reach.Mutation{Audience: c.audience, Require: c.require, Write: &c.def}), c.want)
	}
}

func TestStatementsNeedARuleOfTheirOwn(t *testing.T) {
	sql := []string{"DELETE FROM boards WHERE id = $id"}
	for _, c := range []struct {
		m    reach.Mutation
		want string
	}{
		{reach.Mutation{Write: &write.Definition{SQL: sql}}, noRule},
		{reach.Mutation{Write: &write.Definition{SQL: sql}, Require: "$id IN WRITABLE post"}, noWriteRule},
		{reach.Mutation{Require: "$id IN WRITABLE post"}, noWriteRule},
		{reach.Mutation{Write: &write.Definition{SQL: sql}, Require: "$id IN WRITABLE topic"}, accepted},
		{reach.Mutation{Write: &write.Definition{SQL: sql}, Audience: reach.Everybody}, accepted},
		{reach.Mutation{Write: &write.Definition{SQL: sql, Unfiltered: true}}, accepted},
		{reach.Mutation{Write: &write.Definition{SQL: sql, RowSecurity: true}}, accepted},
	} {
		wantVerdict(t, c.m, scopeWith(live.Entity{}).Mutation(c.m), c.want)
	}
}

func TestRowGuardsNeedARule(t *testing.T) {
	scope := scopeWith(live.Entity{})
	wantVerdict(t, "no rule", scope.RowGuard("b.{id}", "board", "", reach.SignedIn), noRule)
	wantVerdict(t, "public", scope.RowGuard("b.{id}", "board", "TRUE", reach.Everybody), accepted)
	wantVerdict(t, "shared", scope.RowGuard("p.{id}", "post", "id IN WRITABLE post", reach.SignedIn), noWriteRule)
	wantVerdict(t, "members", scope.RowGuard("t.{id}", "team", "id IN WRITABLE team", reach.SignedIn), accepted)
}
