package accesslint_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/celrules"
)

const (
	own    = "user_id = $actor.id"
	member = "member(org_id)"
)

// check lints a mutation of the table seats. reader is the rule of another entity.
func check(reader, visible, write string, m declared.Mutation) (problems string) {
	m.Entity, m.Guard = "seat", "authenticated"
	for _, w := range accesslint.Check(declared.All{
		Rules: []declared.Rule{
			{Name: "member", Where: "$o IN (SELECT org_id FROM people WHERE user_id = $actor.id)"},
			{Name: "leads", Where: "$o IN (SELECT org_id FROM people WHERE user_id = $actor.id AND role = 'lead')"},
		},
		Entities:  []declared.Entity{{Name: "doc", From: "docs", Visible: reader}, {Name: "seat", From: "public.seats", Visible: visible, Write: write}},
		Mutations: []declared.Mutation{m},
	}) {
		problems += w.Message
	}
	return problems
}

func TestCheck(t *testing.T) {
	const seated = "org_id IN (SELECT org_id FROM seats WHERE user_id = $actor.id)"
	join := declared.Mutation{Insert: map[string]any{"user_id": "$actor.id", "org_id": "$org"}}
	set := func(column string) declared.Mutation { return declared.Mutation{Update: map[string]any{column: "$v"}} }
	remove := declared.Mutation{Delete: true}
	for _, c := range []struct {
		reader, visible, write string
		mutation               declared.Mutation
		want                   string
	}{
		{seated, own, "TRUE", join, "set any org_id"},
		{seated, own, own, join, "set any org_id"},
		{seated, own + " OR " + member, "", join, "set any org_id"},
		{seated, own, "FALSE", join, ""},
		{seated, own, "leads(org_id)", join, ""},
		{seated, own, "org_id = $actor.org", join, ""},
		{seated, member, member, set("role"), "promote"},
		{seated, member, "leads(org_id) OR " + own, set("role"), "promote"},
		{seated, member, "leads(org_id) OR 'admin' IN $actor.roles", set("role"), ""},
		{seated, own, "", set("nickname"), ""},
		{seated, own, "", remove, ""},
		{seated, "", "", remove, "delete from"},
		{"NOT EXISTS (SELECT 1 FROM seats WHERE " + own + ")", own, "", remove, "delete from"},
		{"EXISTS (SELECT 1 FROM seats WHERE " + own + ")", own, "", join, "add themselves"},
		{"org_id IN (SELECT s.org_id FROM VISIBLE seat s)", own, "", join, "set any org_id"},
		{`EXISTS (SELECT 1 FROM orgs o JOIN public."seats" AS s ON o.id = s.org_id)`, own, "", join, "set any org_id"},
		{"org_id IN (SELECT org_id FROM seats WHERE id = $actor.id)", "id = $actor.id", "", set("org_id"), "set any org_id"},
		{"seat_id IN (SELECT id FROM seats WHERE shared)", own, "", set("shared"), ""},
		{"seat_id IN (SELECT id FROM seats WHERE shared)", "", "", set("shared"), "set any shared"},
		{own, own, "TRUE", set("docId"), "point docId"},
		{own, own, "doc_id IS NULL OR doc_id IN VISIBLE doc", set("doc_id"), ""},
		{"TRUE", own, "", set("doc_id"), ""},
	} {
		if got := check(c.reader, c.visible, c.write, c.mutation); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestAPolicyCountsAsARule(t *testing.T) {
	for policy, want := range map[string]int{
		`actor.claims.?role.orValue("") == "admin"`:             0,
		`actor.claims.role == "admin" || row.id == actor.id`:    1,
		`row.id == actor.id && row.note != "actor.claims.role"`: 1,
	} {
		warnings := accesslint.Check(declared.All{
			Entities:  []declared.Entity{{Name: "user", From: "users", Policy: policy}},
			Outline:   celrules.Outline,
			Mutations: []declared.Mutation{{Entity: "user", Guard: "public", Update: map[string]any{"is_admin": "$v"}}},
		})
		if len(warnings) != want {
			t.Errorf("%s: got %v, want %d warnings", policy, warnings, want)
		}
	}
}

func FuzzClosedEntityHasNoWarning(f *testing.F) {
	for _, seed := range []string{"(SELECT FROM", ") select . from seats as", "a IN (SELECT a FROM seats, VISIBLE"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		m := declared.Mutation{Insert: map[string]any{"a": "$a"}}
		check(sql, sql, sql, m)
		if got := check(sql, "", "FALSE", m); got != "" {
			t.Error(got)
		}
	})
}

func TestAdviceAllowsAnOptionalReference(t *testing.T) {
	const rule = `"doc_id" IS NULL OR "doc_id" IN VISIBLE doc`
	lint := func(write string) []finding.Finding {
		return accesslint.Check(declared.All{
			Entities: []declared.Entity{
				{Name: "doc", From: "docs", Visible: own},
				{Name: "seat", From: "seats", Visible: own, Write: write},
			},
			Mutations: []declared.Mutation{
				{Entity: "seat", Guard: "authenticated", Update: map[string]any{"doc_id": "$v"}},
			},
		})
	}
	if got := lint(own); len(got) != 1 || !strings.Contains(got[0].Fix, "("+rule+")") {
		t.Errorf("got %v, want the advice %s", got, rule)
	}
	if got := lint(own + " AND (" + rule + ")"); len(got) != 0 {
		t.Errorf("after following the advice: %v", got)
	}
}
