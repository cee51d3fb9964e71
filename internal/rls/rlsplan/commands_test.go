package rlsplan

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/survey"
)

func permissive(command, using, check string) survey.Policy {
	return survey.Policy{Command: command, Permissive: true, Roles: survey.Everyone, Using: using, Check: check}
}

func restrictive(command, using, check string) survey.Policy {
	return survey.Policy{Command: command, Roles: survey.Everyone, Using: using, Check: check}
}

func TestOnlyACheckThatAddsToUsingIsCopied(t *testing.T) {
	for _, c := range []struct {
		policies []survey.Policy
		want     string
	}{
		{[]survey.Policy{permissive("ALL", "a", ""), permissive("UPDATE", "b", "b"), restrictive("UPDATE", "c", "")}, ""},
		{[]survey.Policy{permissive("UPDATE", "a", "true")}, ""},
		{[]survey.Policy{permissive("UPDATE", "a", ""), permissive("UPDATE", "", "b")}, ""},
		{[]survey.Policy{permissive("UPDATE", "true", "a")}, "((a))"},
		{[]survey.Policy{permissive("UPDATE", "a", "b"), permissive("ALL", "c", "")}, "((b) OR (c))"},
		{[]survey.Policy{permissive("UPDATE", "a", ""), restrictive("UPDATE", "", "b")}, "(b)"},
	} {
		if got := checkOf(c.policies); got != c.want {
			t.Errorf("checkOf(%v) = %q, want %q", c.policies, got, c.want)
		}
	}
}

func TestUpdatePoliciesAreComparedWithThoseForReads(t *testing.T) {
	reads := permissive("SELECT", "member", "")
	for _, c := range []struct {
		policies []survey.Policy
		fewer    bool
	}{
		{[]survey.Policy{permissive("ALL", "member", ""), restrictive("ALL", "active", "")}, false},
		{[]survey.Policy{reads, permissive("UPDATE", "member", "member")}, false},
		{[]survey.Policy{reads, permissive("UPDATE", "true", "")}, false},
		{[]survey.Policy{reads}, true},
		{[]survey.Policy{reads, permissive("UPDATE", "editor", "")}, true},
		{[]survey.Policy{reads, permissive("UPDATE", "true", "editor")}, true},
		{[]survey.Policy{reads, permissive("ALL", "owner", "")}, true},
		{[]survey.Policy{permissive("ALL", "member", ""), restrictive("UPDATE", "thawed", "")}, true},
	} {
		pages := &survey.Table{RowSecurity: true, Policies: c.policies, Columns: map[string]survey.Column{"title": {Update: survey.SignedIn}}}
		if got := UpdatesFewerRows(pages); got != c.fewer {
			t.Errorf("UpdatesFewerRows with %v = %t, want %t", c.policies, got, c.fewer)
		}
	}
}
