package accesslint_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/celrules"
)

const (
	accepted    = "[]"
	noRule      = "it has no rule"
	noWriteRule = "it has no write rule"

	sharedOrOwn = "shared OR owner = $actor.id"
	isAdmin     = `actor.claims.role == "admin"`
)

// withBoard returns declarations in which the entity board has the given rules.
func withBoard(board declared.Entity) declared.All {
	board.Name, board.From = "board", "boards"
	return declared.All{
		Entities: []declared.Entity{
			board,
			{Name: "team", From: "teams", Visible: "member(id)"},
			{Name: "topic", From: "topics", Visible: sharedOrOwn, Write: "owner = $actor.id"},
			{Name: "post", From: "posts", Visible: sharedOrOwn},
			{Name: "note", From: "notes", Visible: "owner = $actor.id"},
			{Name: "secured", From: "secured", RowSecurity: true},
		},
		Rules: []declared.Rule{
			{Name: "member", Args: []string{"t"}, Where: "$t IN (SELECT team FROM members WHERE who = $actor.id)"},
			{Name: "same", Args: []string{"a", "b"}, Where: "$a = $b"},
			{Name: "mayRead", Args: []string{"open", "a", "b"}, Where: "$open OR $a = $b"},
			{Name: "loop", Args: []string{"a"}, Where: "loop($a)"},
		},
		Sets: []declared.Set{
			{Name: "mine", SQL: "SELECT id FROM cards WHERE owner = $actor.id"},
			{Name: "some", SQL: "SELECT id FROM cards WHERE title = '$actor.id'"},
		},
		Outline: celrules.Outline,
	}
}

func wantMissing(t *testing.T, name any, all declared.All, want string) {
	t.Helper()
	if got := fmt.Sprint(accesslint.MissingRules(all)); !strings.Contains(got, want) {
		t.Errorf("%+v: got %s, want %s", name, got, want)
	}
}

func TestQueriesReachOnlyTablesWithARule(t *testing.T) {
	type includes = map[string]declared.Include
	for name, c := range map[string]struct {
		board declared.Entity
		query declared.Query
		want  string
	}{
		"entity":            {query: declared.Query{Entity: "board"}, want: noRule},
		"blank rule":        {board: declared.Entity{Visible: " "}, query: declared.Query{Entity: "board"}, want: noRule},
		"rule in where":     {query: declared.Query{Entity: "board", Where: "owner = $actor.id"}, want: noRule},
		"only a write rule": {board: declared.Entity{Write: "owner = $actor.id"}, query: declared.Query{Entity: "board"}, want: noRule},
		"table":             {query: declared.Query{From: "notes"}, want: noRule},
		"include":           {query: declared.Query{Entity: "team", Include: includes{"b": {Many: "board"}}}, want: noRule},
		"aggregate":         {query: declared.Query{Entity: "team", Include: includes{"b": {Sum: "board.points"}}}, want: noRule},
		"nested include":    {query: declared.Query{Entity: "team", Include: includes{"p": {Many: "post", Include: includes{"b": {One: "board"}}}}}, want: noRule},

		"open on purpose": {board: declared.Entity{Visible: "TRUE"}, query: declared.Query{Entity: "board"}, want: accepted},
		"policy":          {board: declared.Entity{Policy: "row.shared"}, query: declared.Query{Entity: "board"}, want: accepted},
		"row security":    {query: declared.Query{Entity: "secured"}, want: accepted},
		"own visible":     {query: declared.Query{From: "notes", Visible: "owner = $actor.id"}, want: accepted},
		"own policy":      {query: declared.Query{From: "notes", Policy: "row.shared"}, want: accepted},
		"junction":        {query: declared.Query{Entity: "team", Include: includes{"p": {Many: "post", Through: "boards (a, b)"}}}, want: accepted},
	} {
		for guard, want := range map[string]string{"authenticated": c.want, isAdmin: c.want, "public": accepted, "false": accepted} {
			all := withBoard(c.board)
			c.query.Guard = guard
			all.Queries = []declared.Query{c.query}
			wantMissing(t, name, all, want)
		}
	}
}

// A branch that does not test the user makes the missing parentheses a mistake.
func TestWhichConditionsTestTheUser(t *testing.T) {
	const ofUser = "FROM members m WHERE m.team = boards.team AND m.who = $actor.id"
	for testsUser, rules := range map[bool][]string{
		true: {
			"owner = $actor.id", "NOT archived AND org = $actor.org", "owner = $actor.id OR 'admin' IN $actor.roles", "FALSE",
			"NOT (archived OR NOT owner = $actor.id)", "lower(email) = lower($actor.email)", "org IS NOT DISTINCT FROM $actor.org",
			"member(team)", "same(owner, $actor.id)", "team IN VISIBLE team", "topic IN WRITABLE topic", "id IN VISIBLE secured", "id IN SET mine",
			"EXISTS (SELECT 1 " + ofUser + ")", "(SELECT count(*) " + ofUser + ") > 0", "(SELECT role " + ofUser + ") <> 'guest'",
			"team IN (SELECT t.id FROM teams t JOIN members m ON m.team = t.id AND m.who = $actor.id)",
		},
		false: {
			"TRUE", sharedOrOwn, "deleted_at IS NULL", "$actor.id IS NOT NULL", "owner <> $actor.id", "NOT member(team)",
			"mayRead(shared, owner, $actor.id)", "same(owner, author)", "loop($actor.id)", "id IN SET some", "id NOT IN SET mine",
			"post IN VISIBLE post", "topic IN VISIBLE topic",
			"NOT EXISTS (SELECT 1 " + ofUser + ")", "(SELECT count(*) " + ofUser + ") < 3", "(SELECT role " + ofUser + ") IS NULL",
			"team IN (SELECT id FROM teams WHERE open OR owner = $actor.id)",
			"team IN (SELECT id FROM teams WHERE open UNION SELECT team FROM members WHERE who = $actor.id)",
		},
	} {
		for _, rule := range rules {
			all := withBoard(declared.Entity{Visible: "(" + rule + ") AND a OR owner = $actor.id"})
			if got := accesslint.Ungrouped(all); (got == nil) != testsUser {
				t.Errorf("%s: got %v, want a test of the user: %t", rule, got, testsUser)
			}
		}
	}
}

func TestVisibleIsTheWriteRuleOnlyIfItNamesTheOwner(t *testing.T) {
	for want, rules := range map[string][]string{
		accepted: {
			"owner = $actor.id", "NOT archived AND $actor.id = owner", "NOT (archived OR NOT owner = $actor.id)",
			"owner::text = $actor.id",
		},
		noWriteRule: {
			"TRUE", sharedOrOwn, "org = $actor.org", "org = $actor.org AND (" + sharedOrOwn + ")", "member(team)",
			"team IN VISIBLE team", "id IN (SELECT who FROM VISIBLE team)", "owner = $actor.id OR 'admin' IN $actor.roles",
			"owner <> $actor.id", "NOT owner = $actor.id", "'ann' = $actor.id",
		},
	} {
		for _, rule := range rules {
			all := withBoard(declared.Entity{Visible: rule})
			all.Mutations = []declared.Mutation{{Entity: "board", Delete: true, Guard: "authenticated"}}
			wantMissing(t, rule, all, want)
		}
	}
}

func TestWritesOfSharedRows(t *testing.T) {
	type values = map[string]any
	rename, remove := declared.Mutation{Update: values{"title": "$title"}}, declared.Mutation{Delete: true}
	steps := func(key any) declared.Mutation {
		return declared.Mutation{Steps: []declared.Step{{Entity: "board", Key: values{"id": key}, Delete: true}}}
	}
	shared, sql := declared.Entity{Visible: sharedOrOwn}, []string{"DELETE FROM boards WHERE id = $id"}
	for name, c := range map[string]struct {
		board declared.Entity
		m     declared.Mutation
		guard string
		want  string
	}{
		"update":              {board: shared, m: rename, want: noWriteRule},
		"upsert":              {board: shared, m: declared.Mutation{Upsert: values{"id": "$id", "owner": "$actor.id"}}, want: noWriteRule},
		"chosen amount":       {board: shared, m: declared.Mutation{Increment: values{"likes": "$n"}}, want: noWriteRule},
		"step":                {board: shared, m: steps("$id"), want: noWriteRule},
		"earlier step":        {board: shared, m: steps("$step.card.board"), want: noWriteRule},
		"key from a claim":    {board: shared, m: steps("$actor.org"), want: noWriteRule},
		"where":               {board: shared, m: declared.Mutation{Delete: true, Where: "id IN $ids"}, want: noWriteRule},
		"where of a member":   {board: shared, m: declared.Mutation{Delete: true, Where: "member(team)"}, want: noWriteRule},
		"public":              {board: shared, m: remove, guard: "public", want: noWriteRule},
		"guard with a role":   {board: shared, m: remove, guard: isAdmin, want: noWriteRule},
		"guard of the app":    {board: shared, m: remove, guard: "app", want: noWriteRule},
		"require":             {board: shared, m: declared.Mutation{Delete: true, Require: "$actor.plan = 'pro'"}, want: noWriteRule},
		"policy":              {board: declared.Entity{Policy: "row.shared"}, m: remove, want: noWriteRule},
		"rule for updates":    {board: declared.Entity{Visible: "TRUE", Update: "owner = $actor.id"}, m: remove, want: noWriteRule},
		"only update_check":   {board: declared.Entity{Visible: "TRUE", UpdateCheck: "owner = $actor.id"}, m: rename, want: noWriteRule},
		"writable parent":     {board: declared.Entity{Visible: "TRUE", Write: "post IN WRITABLE post"}, m: remove, want: `entity "post": ` + noWriteRule},
		"no rule":             {m: remove, want: noRule},
		"no rule for admins":  {m: remove, guard: isAdmin, want: noRule},
		"insert":              {m: declared.Mutation{Insert: values{"owner": "$actor.id"}}, want: noRule},
		"sql":                 {m: declared.Mutation{SQL: sql}, want: noRule},
		"sql of a shared row": {m: declared.Mutation{SQL: sql, Require: "$id IN WRITABLE post"}, want: noWriteRule},
		"call":                {m: declared.Mutation{Call: "/a", Require: "$id IN WRITABLE team"}, guard: "app", want: noWriteRule},

		"write rule":      {board: declared.Entity{Visible: sharedOrOwn, Write: "TRUE"}, m: remove, want: accepted},
		"own rule":        {board: declared.Entity{Visible: "TRUE", Delete: "owner = $actor.id"}, m: remove, want: accepted},
		"row security":    {board: declared.Entity{RowSecurity: true}, m: remove, want: accepted},
		"new row":         {board: shared, m: declared.Mutation{Insert: values{"title": "$title"}}, want: accepted},
		"counter":         {board: shared, m: declared.Mutation{Increment: values{"views": 1}}, want: accepted},
		"own key":         {board: shared, m: steps("$actor.id"), want: accepted},
		"own upsert":      {board: shared, m: declared.Mutation{Upsert: values{"owner": "$actor.id"}, On: []string{"owner"}}, want: accepted},
		"own rows":        {board: shared, m: declared.Mutation{Delete: true, Where: "done AND owner = $actor.id"}, want: accepted},
		"all is public":   {m: remove, guard: "public", want: accepted},
		"closed":          {m: remove, guard: "false", want: accepted},
		"sql with a rule": {m: declared.Mutation{SQL: sql, Require: "$id IN WRITABLE topic"}, want: accepted},
		"public sql":      {m: declared.Mutation{SQL: sql}, guard: "public", want: accepted},
		"unfiltered sql":  {m: declared.Mutation{SQL: sql, Unfiltered: true}, want: accepted},
		"sql as the role": {m: declared.Mutation{SQL: sql, RowSecurity: true}, want: accepted},
	} {
		all := withBoard(c.board)
		c.m.Entity, c.m.Guard = "board", cmp.Or(c.guard, "authenticated")
		all.Mutations = []declared.Mutation{c.m}
		wantMissing(t, name, all, c.want)
	}
}

func TestRowGuardsNeedARule(t *testing.T) {
	for _, c := range []struct{ guard, entity, write, want string }{
		{"authenticated", "board", "", noRule},
		{"public", "board", "TRUE", accepted},
		{"authenticated", "post", "id IN WRITABLE post", noWriteRule},
		{"authenticated", "team", "id IN WRITABLE team", noWriteRule},
		{"authenticated", "note", "id IN WRITABLE note", accepted},
	} {
		all := withBoard(declared.Entity{})
		all.RowGuards = []declared.GuardedPattern{{Pattern: "b.{id}", Guard: c.guard, Row: declared.RowGuard{Entity: c.entity, Write: c.write}}}
		wantMissing(t, c, all, c.want)
	}
}
