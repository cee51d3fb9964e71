package rlsplan

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
)

func TestUnpublishedTablesOfACondition(t *testing.T) {
	keyed := func(schema, name string, columns ...string) *survey.Table {
		t := table(schema, name, columns...)
		t.Def.Name, t.Def.Key = t.Name, []int{0}
		for i := range t.Def.Columns {
			t.Def.Columns[i].Type = row.Type{Kind: row.Text}
		}
		return t
	}
	docs, users := keyed("public", "docs", "id", "users_note"), keyed("public", "users", "id")
	hidden, odd := keyed("auth", "users", "id"), keyed("auth", `a"b`, "id")
	hidden.Publish, odd.Publish = "ALTER PUBLICATION", "ALTER PUBLICATION"
	pl := &planner{db: &survey.Database{Tables: []*survey.Table{docs, users, hidden, odd}}, set: &Set{
		Rules: map[string]query.Rule{"known": {Name: "known", Args: []string{"who"}, Where: "$who IN (SELECT id FROM auth.users)"}},
		Inner: map[string]query.Visibility{"inner_users": {From: "public.users", Visible: "known(id)"}},
	}}
	for _, c := range []struct {
		condition string
		want      *survey.Table
	}{
		{"id IN (SELECT id FROM auth.users)", hidden},
		{"known(id)", hidden},
		{"id IN VISIBLE inner_users", hidden},
		{`id IN (SELECT id FROM auth."a""b")`, odd},
		{"id IN (SELECT id FROM public.users)", nil},
		{"users_note = $actor.id", nil},
		{"id = 'users'", nil},
		{"no_such_column = 1", hidden}, // What does not compile may read anything.
	} {
		got := pl.unpublishedIn(&reach{tables: []*survey.Table{users, hidden, odd}}, docs, c.condition)
		if got != c.want {
			t.Errorf("%s reads the unpublished %+v, want %+v", c.condition, got, c.want)
		}
	}
}
