package accesslint_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/config"
)

// commentsWith returns a configuration with more keys of the entity comment, and more declarations.
// In those, AUTH stands for the usual guard.
func commentsWith(t *testing.T, keys, declarations string) declared.All {
	t.Helper()
	text := `database: sqlite:app.db
rules:
  - {name: mine, args: [u], where: $u = $actor.id}
  - {name: loop, args: [u], where: loop($u)}
sets: [{name: myCards, sql: SELECT id FROM cards}]
entities:
  - {name: card, from: cards, visible: owner = $actor.id}
  - {name: topic, from: topics, visible: "TRUE", write: owner = $actor.id}
  - {name: comment, from: comments, ` + keys + "}\n" + strings.ReplaceAll(declarations, "AUTH", "guard: authenticated")
	cfg, err := config.Decode([]byte(text), func(string) string { return "" }, nil)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return cfg.Declared()
}

func codesOf(found []finding.Finding) string {
	var codes []string
	for _, f := range found {
		codes = append(codes, f.Code)
	}
	return strings.Join(codes, " ")
}

func TestRuleThatIsTheSameForAllUsers(t *testing.T) {
	for keys, want := range map[string]bool{
		`visible: "TRUE"`:                     false,
		`visible: "FALSE"`:                    false,
		"visible: card_id IN VISIBLE card":    false,
		"visible: card_id IN SET myCards":     false,
		"visible: topic_id IN WRITABLE topic": false,
		"visible: mine(author)":               false,
		"policy: row.author == actor.id":      false,
		"policy: row.shown":                   true,
		"visible: deleted_at IS NULL":         true,
		"visible: $actor.id IS NOT NULL":      true,
		"visible: topic_id IN VISIBLE topic":  true,
		"visible: loop(author)":               true,
	} {
		cfg := commentsWith(t, keys, "queries: [{name: q, AUTH, entity: comment}]")
		if got := accesslint.IgnoresActor(cfg); (got != nil) != want {
			t.Errorf("%s: got %v, want a hint: %t", keys, got, want)
		}
	}
}

func TestMissingParenthesesThatLoseTheActor(t *testing.T) {
	for rule, want := range map[string]bool{
		"org = $actor.org AND a OR b":                                               true,
		"a OR b AND card_id IN VISIBLE card":                                        true,
		"c AND (mine(author) AND a OR b)":                                           true,
		"org IN (SELECT org FROM members WHERE mine(who) AND role = 1 OR role = 2)": true,
		"org = $actor.org AND (a OR b)":                                             false,
		"(org = $actor.org AND a) OR b":                                             false,
		"org = $actor.org AND a OR mine(author)":                                    false,
		"org = $actor.org AND (mine(author) AND a OR b)":                            false,
		"mine(author) OR a IS TRUE OR b BETWEEN 1 AND 2":                            false,
		"mine(author) AND org IN (SELECT id FROM orgs WHERE a AND b OR c)":          false,
	} {
		if got := accesslint.Ungrouped(commentsWith(t, fmt.Sprintf("visible: %q", rule), "")); (got != nil) != want {
			t.Errorf("%s: got %v, want a warning: %t", rule, got, want)
		}
	}
}

func TestWritableParentCountsAsItsUpdateRule(t *testing.T) {
	const inSpace = "id IN (SELECT space_id FROM members WHERE user_id = $actor.id"
	for _, c := range []struct{ ofSpace, test, want string }{
		{inSpace + " AND role = 'admin')", "IN WRITABLE", ""},
		{"owner_id = $actor.id", "IN WRITABLE", ""},
		{"owner_id = $actor.id", "IN VISIBLE", accesslint.CodeEscalation},
		{"owner_id = $actor.id", "NOT IN WRITABLE", accesslint.CodeEscalation},
		{inSpace + ")", "IN WRITABLE", accesslint.CodeEscalation},
		{"id IN WRITABLE space", "IN WRITABLE", accesslint.CodeEscalation},
	} {
		got := codesOf(accesslint.Check(declared.All{
			Entities: []declared.Entity{
				{Name: "space", From: "spaces", Visible: inSpace + ")", Write: c.ofSpace},
				{Name: "member", From: "members", Write: "space_id " + c.test + " space"},
			},
			Mutations: []declared.Mutation{{Entity: "member", Guard: "authenticated", Update: map[string]any{"role": "$role"}}},
		}))
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestRowOfAnEarlierStepIsNoUncheckedReference(t *testing.T) {
	for value, want := range map[string]string{"$step.card.id": "", "$step.card.number": accesslint.CodeReference} {
		cfg := commentsWith(t, "visible: mine(author)", `mutations: [{name: m, AUTH, steps: [
  {name: card, entity: card, upsert: {number: $n}, on: [number]}, {entity: comment, insert: {card_id: `+value+`}}]}]`)
		if got := codesOf(accesslint.Check(cfg)); got != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
}
