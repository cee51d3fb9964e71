package accesslint_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/doctor/accesslint"
	"github.com/tidewire/tidewire/internal/server/config"
)

func TestOnlyAKeyThatTheServerGeneratesMayGetItsFirstMember(t *testing.T) {
	type values = map[string]any
	for name, c := range map[string]struct {
		first config.Step
		orgID string
		warns bool
	}{
		"the database's key": {config.Step{Insert: values{"name": "$name"}}, "$step.org.id", false},
		"a new UUID":         {config.Step{Insert: values{"id": "$new.uuid"}}, "$step.org.id", false},
		"the client's key":   {config.Step{Insert: values{"id": "$id"}}, "$step.org.id", true},
		"an upsert":          {config.Step{Upsert: values{"slug": "$slug"}, On: []string{"slug"}}, "$step.org.id", true},
		"another column":     {config.Step{Insert: values{"name": "$name"}}, "$step.org.parent_id", true},
		"an item":            {config.Step{Insert: values{"name": "$name"}}, "$item.org", true},
	} {
		c.first.Name, c.first.Entity = "org", "org"
		founder := config.Step{Entity: "founder", Insert: values{"org_id": c.orgID, "user_id": "$actor.id", "role": "owner"}}
		warnings := accesslint.Check(config.Config{
			Entities: []config.Entity{
				{Name: "org", From: "orgs", Visible: "id IN (SELECT org_id FROM members WHERE user_id = $actor.id)", Insert: "TRUE", Update: "owner = $actor.id"},
				{Name: "founder", From: "members", Visible: "FALSE", Insert: own},
			},
			Mutations: []config.Mutation{{Name: "createOrg", Guard: "authenticated", Steps: []config.Step{c.first, founder}}},
		})
		if warns := len(warnings) > 0; warns != c.warns || warns && !strings.Contains(warnings[0].Message, "set any org_id") {
			t.Errorf("%s: the warnings are %v, want any: %v", name, warnings, c.warns)
		}
	}
}
