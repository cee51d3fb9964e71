package query

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func splitCatalog() Catalog {
	table := func(name string, columns ...string) *row.Table {
		t := &row.Table{Name: row.Name{Schema: "main", Table: name}, Engine: row.SQLite, Key: []int{0}}
		for _, c := range columns {
			parts := append(strings.Fields(c), "INTEGER", "")
			if len(parts) > 3 {
				parts = append(parts[:len(parts)-2], "")
			}
			t.Columns = append(t.Columns, row.Column{Name: parts[0], Type: row.SQLiteType(parts[1], parts[2], false)})
		}
		return t
	}
	tables := []*row.Table{
		table("issue", "id", "project", "owner", "org", "team TEXT NOCASE", "title TEXT"),
		table("member", "id", "person", "project", "team TEXT NOCASE"),
		table("note", "id", "issue", "reader"),
		table("issue_note", "id", "issue", "note"),
	}
	return Catalog{
		Table: func(name row.Name) (*row.Table, error) {
			i := slices.IndexFunc(tables, func(t *row.Table) bool { return t.Name == name })
			if i < 0 {
				return nil, fmt.Errorf("no table %s", name)
			}
			return tables[i], nil
		},
		Entities: map[string]Visibility{
			"issue":   {From: "issue", Visible: memberRule},
			"note":    {From: "note", Visible: "issue IN VISIBLE issue"},
			"draft":   {From: "note", Visible: "issue IN WRITABLE issue"},
			"ofTeam":  {From: "note", Visible: "reader IN (SELECT project FROM member WHERE person = $actor.id)"},
			"public":  {From: "note"},
			"private": {From: "note", Visible: "reader = $actor.id"},
			"link":    {From: "issue_note", Visible: "issue IN VISIBLE issue"},
		},
	}
}

const memberRule = "project IN (SELECT project FROM member WHERE person = $actor.id)"

func TestSplitFindsWhatActorsShare(t *testing.T) {
	const unsplit = "not split"
	notes := func(inc Include) map[string]Include { return map[string]Include{"notes": inc} }
	for name, c := range map[string]struct {
		def  Definition
		want string // what the shared query reads of the input
	}{
		"pinned":                      {Definition{Where: "project = $p"}, "p"},
		"pinned among others":         {Definition{Where: "title <> $t AND (owner > 1 AND $p = project)"}, "p t"},
		"pinned by a constant":        {Definition{Where: "project = 7"}, ""},
		"pinned by a claim":           {Definition{Visible: "project = $actor.home"}, "actor.home"},
		"with an exception":           {Definition{Where: "project = $p", EntityVisible: "$actor.admin = TRUE OR " + memberRule}, "p"},
		"with a rule on each row":     {Definition{Where: "project = $p", Visible: "org = $actor.org AND owner > 0"}, "actor.org p"},
		"a rule without columns":      {Definition{Visible: "EXISTS (SELECT 1 FROM member WHERE person = $actor.id)", EntityVisible: "owner > 0"}, ""},
		"totals":                      {Definition{Where: "project = $p", Values: map[string]string{"n": "count(*)"}}, "p"},
		"an include that inherits":    {Definition{Where: "project = $p", Include: notes(Include{Many: "note", By: "issue"})}, "p"},
		"a junction that inherits":    {Definition{Where: "project = $p", Include: notes(Include{Many: "public", Through: "VISIBLE link (issue, note)"})}, "p"},
		"an include of the actor":     {Definition{Where: "project = $p", Include: notes(Include{Many: "private", By: "issue"})}, unsplit},
		"an include for writers":      {Definition{Where: "project = $p", Include: notes(Include{Many: "draft", By: "issue"})}, unsplit},
		"an include of colleagues":    {Definition{Where: "project = $p", Include: notes(Include{Many: "ofTeam", By: "issue"})}, "p"},
		"a rule for a parent's owner": {Definition{Where: "project = $p", Include: notes(Include{One: "private", By: "owner"})}, "p"},
		"checks without a gate":       {Definition{EntityVisible: "org = $actor.org", Include: notes(Include{Many: "ofTeam", By: "issue"})}, "actor.org"},
		"checks of the actor's rows":  {Definition{EntityVisible: "owner = $actor.id", Include: notes(Include{Many: "ofTeam", By: "issue"})}, unsplit},
		"an order by a checked count": {Definition{Where: "project = $p", Order: "notes", Include: notes(Include{Count: "ofTeam", By: "issue"})}, unsplit},
		"not pinned":                  {Definition{Where: "owner = $p"}, unsplit},
		"pinned in one branch":        {Definition{Where: "project = $p OR owner = 1"}, unsplit},
		"pinned to a list":            {Definition{Where: "project IN $ps"}, unsplit},
		"the rule reads another":      {Definition{Where: "project = $p", EntityVisible: "owner = $actor.id OR " + memberRule}, unsplit},
		"the filter reads the actor":  {Definition{Where: "project = $p AND owner = $actor.id"}, unsplit},
		"equal values differ":         {Definition{Where: "team = $t", EntityVisible: "team IN (SELECT team FROM member WHERE person = $actor.id)"}, unsplit},
		"the database decides":        {Definition{Where: "project = $p", EntityVisible: "coalesce(project, 0) IN (SELECT project FROM member WHERE person = $actor.id)"}, unsplit},
	} {
		def, catalog := c.def, splitCatalog()
		def.Name, def.From, def.Entity = "q", "issue", "issue"
		if def.EntityVisible == "" {
			def.EntityVisible = memberRule
		}
		table, _ := catalog.Table(row.Name{Schema: "main", Table: "issue"})
		q, err := CompileWith(def, table, catalog)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := unsplit
		if split := q.Split(); split != nil {
			got = strings.Join(split.SharedParams, " ")
		}
		if got != c.want {
			t.Errorf("%s: the shared query reads %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyTheParentsVisibilityIsInherited(t *testing.T) {
	for rule, want := range map[string]bool{
		"issue IN VISIBLE issue":                                                     true,
		"issue IN (SELECT id FROM VISIBLE issue)":                                    true,
		"EXISTS (SELECT 1 FROM VISIBLE issue i WHERE note.issue = i.id)":             true,
		"issue NOT IN VISIBLE issue":                                                 false,
		"NOT issue IN VISIBLE issue":                                                 false,
		"reader IN VISIBLE issue":                                                    false,
		"issue IN VISIBLE note":                                                      false,
		"issue IN WRITABLE issue":                                                    false,
		"issue IN VISIBLE issue AND reader = 1":                                      false,
		"issue IN VISIBLE issue AND $actor.id IS NOT NULL":                           false,
		"issue IN (SELECT id FROM issue)":                                            false,
		"issue IN (SELECT owner FROM VISIBLE issue)":                                 false,
		"issue IN (SELECT id FROM VISIBLE issue WHERE org = 1)":                      false,
		"issue IN (SELECT i.id FROM VISIBLE issue i JOIN member m ON m.id = i.id)":   false,
		"NOT EXISTS (SELECT 1 FROM VISIBLE issue i WHERE i.id = note.issue)":         false,
		"EXISTS (SELECT 1 FROM VISIBLE issue i WHERE i.id <> note.issue)":            false,
		"EXISTS (SELECT 1 FROM VISIBLE issue i WHERE i.owner = note.issue)":          false,
		"EXISTS (SELECT 1 FROM VISIBLE issue i WHERE i.id = note.issue AND org = 1)": false,
	} {
		catalog := splitCatalog()
		catalog.Entities["child"] = Visibility{From: "note", Visible: rule}
		table, _ := catalog.Table(row.Name{Schema: "main", Table: "issue"})
		def := Definition{Name: "q", Entity: "issue", EntityVisible: memberRule, Include: map[string]Include{"notes": {Many: "child", By: "issue"}}}
		q, err := CompileWith(def, table, catalog)
		if err != nil {
			t.Errorf("%s: %v", rule, err)
		} else if got := q.Nested[0].Inherited; got != want {
			t.Errorf("%s: inherited = %t, want %t", rule, got, want)
		}
	}
}
