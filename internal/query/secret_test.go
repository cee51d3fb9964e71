package query_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestSecretColumnIsShownOnlyWhereItIsListed(t *testing.T) {
	t.Parallel()
	text := row.Type{Kind: row.Text, Engine: row.SQLite}
	users := &row.Table{
		Name: row.Name{Schema: "main", Table: "users"}, Engine: row.SQLite, Key: []int{0},
		Columns: []row.Column{{Name: "id", Type: text}, {Name: "boss", Type: text}, {Name: "token", Type: text, Secret: true}},
	}
	keys := *users
	keys.Table = "keys"
	all, token := []string{"boss", "token"}, []string{"token"}
	plain := query.Visibility{From: "users", Visible: "TRUE"}
	listing := query.Visibility{From: "users", Visible: "TRUE", Columns: all}
	catalog := query.Catalog{
		Table: func(name row.Name) (*row.Table, error) {
			return map[string]*row.Table{"users": users, "keys": &keys}[name.Table], nil
		},
		Entities: map[string]query.Visibility{
			"plain": plain, "listing": listing, "granted": plain.Narrow(all), "both": listing.Narrow(all),
		},
	}
	include := func(inc query.Include) query.Definition {
		inc.By = "boss"
		return query.Definition{Entity: "plain", Include: map[string]query.Include{"other": inc}}
	}
	const refused = `users.token looks secret, so it is withheld; leave it out, or to send it to clients, write in entity "plain": columns: [id, boss, token]`
	const refusedOfTable = `users.token looks secret, so it is withheld; leave it out, or to send it to clients, write in the query`
	const refusedOfKeys = `clients could guess keys.token with $p`
	for name, c := range map[string]struct {
		def  query.Definition
		want string // the columns of the query or of its include, or its error
	}{
		"a table":                 {query.Definition{}, "id boss"},
		"a table that lists it":   {query.Definition{Columns: token}, "id token"},
		"grants":                  {query.Definition{Columns: all, Implicit: true}, "id boss"},
		"an entity":               {query.Definition{Entity: "plain"}, "id boss"},
		"an entity that lists it": {query.Definition{Entity: "listing", Columns: all, Order: "token"}, "id boss token"},
		"a condition":             {query.Definition{Entity: "plain", Where: "token = $token"}, "id boss"},
		"an include":              {include(query.Include{One: "plain"}), "id boss"},
		"a listing include":       {include(query.Include{One: "listing"}), "id boss token"},
		"a granted include":       {include(query.Include{One: "granted"}), "id boss"},
		"listed and granted":      {include(query.Include{One: "both"}), "id boss token"},
		"the query's columns":     {query.Definition{Entity: "plain", Columns: token}, refused},
		"the include's columns":   {include(query.Include{One: "plain", Columns: token}), refused},
		"a maximum":               {include(query.Include{Max: "plain.token"}), refused},
		"an order":                {query.Definition{Entity: "plain", Order: "token"}, refused},
		"a filter":                {query.Definition{Entity: "plain", Filter: token, Limit: 9}, refused},
		"a sort":                  {query.Definition{Entity: "plain", Sort: token, Limit: 9}, refused},
		"a search":                {query.Definition{Entity: "plain", Where: "token LIKE $p"}, refused},
		"a range":                 {query.Definition{Entity: "plain", Where: "lower(token) > $p"}, refused},
		"a search of a table":     {query.Definition{Where: "token LIKE $p"}, refusedOfTable},
		"a search of a listed":    {query.Definition{Columns: token, Where: "token LIKE $p"}, "id token"},
		"a search of an include":  {include(query.Include{One: "plain", Where: "contains(token, $p)"}), refused},
		"a search in a subquery":  {query.Definition{Entity: "plain", Where: "EXISTS (SELECT 1 FROM keys k WHERE k.token < $p)"}, refusedOfKeys},
		"a search of a result":    {query.Definition{Entity: "plain", Where: "(SELECT max(k.token) FROM keys k) < $p"}, refusedOfKeys},
		"a count of equal ones":   {query.Definition{Entity: "plain", Where: "(SELECT count(*) FROM keys k WHERE k.token = $p) > 0"}, "id boss"},
		"a search of a total":     {query.Definition{Entity: "plain", From: "users", Group: []string{"boss"}, Where: "token LIKE $p"}, refused},
		"a group":                 {query.Definition{Entity: "plain", From: "users", Group: token}, refused},
	} {
		c.def.Name = "q"
		q, err := query.CompileWith(c.def, users, catalog)
		if err != nil {
			if !strings.Contains(err.Error(), c.want) || strings.HasPrefix(c.want, "id ") {
				t.Errorf("%s: %v, want %s", name, err, c.want)
			}
			continue
		}
		if len(q.Nested) > 0 {
			q = q.Nested[0].Query
		}
		var shown []string
		for _, i := range q.Columns {
			shown = append(shown, users.Columns[i].Name)
		}
		if got := strings.Join(shown, " "); got != c.want {
			t.Errorf("%s: the columns are %s, want %s", name, got, c.want)
		}
	}
}
