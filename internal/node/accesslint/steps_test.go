package accesslint_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

func TestOnlyAKeyThatTheServerGeneratesMayGetItsFirstMember(t *testing.T) {
	type values = map[string]any
	for name, c := range map[string]struct {
		first declared.Step
		orgID string
		warns bool
	}{
		"the database's key": {declared.Step{Insert: values{"name": "$name"}}, "$step.org.id", false},
		"a new UUID":         {declared.Step{Insert: values{"id": "$new.uuid"}}, "$step.org.id", false},
		"the client's key":   {declared.Step{Insert: values{"id": "$id"}}, "$step.org.id", true},
		"an upsert":          {declared.Step{Upsert: values{"slug": "$slug"}, On: []string{"slug"}}, "$step.org.id", true},
		"another column":     {declared.Step{Insert: values{"name": "$name"}}, "$step.org.parent_id", true},
		"an item":            {declared.Step{Insert: values{"name": "$name"}}, "$item.org", true},
	} {
		c.first.Name, c.first.Entity = "org", "org"
		founder := declared.Step{Entity: "founder", Insert: values{"org_id": c.orgID, "user_id": "$actor.id", "role": "owner"}}
		warnings := accesslint.Check(declared.All{
			Entities: []declared.Entity{
				{Name: "org", From: "orgs", Visible: "id IN (SELECT org_id FROM members WHERE user_id = $actor.id)", Insert: "TRUE", Update: "owner = $actor.id"},
				{Name: "founder", From: "members", Visible: "FALSE", Insert: own},
			},
			Mutations: []declared.Mutation{{Name: "createOrg", Guard: "authenticated", Steps: []declared.Step{c.first, founder}}},
		})
		if warns := len(warnings) > 0; warns != c.warns || warns && !strings.Contains(warnings[0].Message, "set any org_id") {
			t.Errorf("%s: the warnings are %v, want any: %v", name, warnings, c.warns)
		}
	}
}
