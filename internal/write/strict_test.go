package write

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

func TestWriteIsStrictIfItChangesWhatItsRuleReads(t *testing.T) {
	t.Parallel()
	tableNamed := func(name row.Name) (*row.Table, error) {
		table := &row.Table{Name: name, Engine: row.PostgreSQL, Key: []int{0}}
		for _, column := range strings.Fields("id org role nick boss") {
			text := row.Type{Kind: row.Text, Engine: row.PostgreSQL}
			table.Columns = append(table.Columns, row.Column{Name: column, Type: text})
		}
		return table, nil
	}
	const ownedOrgs = "$o IN (SELECT org FROM crew WHERE id = $actor.id AND role = 'owner')"
	catalog := query.Catalog{
		Table: tableNamed,
		Rules: map[string]query.Rule{"owns": {Name: "owns", Args: []string{"o"}, Where: ownedOrgs}},
	}
	crew, _ := tableNamed(row.ParseName(row.PostgreSQL, "crew"))
	writes := []Definition{
		{Insert: map[string]any{}},
		{Update: map[string]any{"role": "guest"}},
		{Update: map[string]any{"nick": "x"}},
		{Delete: true},
	}
	const (
		ownRole = "(SELECT role FROM crew c WHERE c.id = $actor.id)"
		banned  = "NOT EXISTS (SELECT 1 FROM bans WHERE id = $actor.id)"
	)
	// Each of the writes above gets - for lax, L for locksRows or T for takesTurns.
	for _, c := range []struct {
		entity live.Entity
		want   string
	}{
		{live.Entity{Write: "id = $actor.id"}, "----"},
		{live.Entity{Write: "org IN (SELECT id FROM orgs)"}, "----"},
		{live.Entity{Write: banned}, "----"},
		{live.Entity{Write: "owns(org)"}, "-L-L"},
		{live.Entity{Visible: "owns(org)"}, "-L-L"},
		{live.Entity{UpdateCheck: "owns(org)"}, "-L--"},
		{live.Entity{Write: "owns(org) AND " + banned}, "-L-L"},
		{live.Entity{Write: "NOT owns(org)"}, "TT--"},
		{live.Entity{Write: "(SELECT count(*) FROM crew c WHERE c.org = crew.org) < 3"}, "T--T"},
		{live.Entity{Write: ownRole + " = 'owner'"}, "-L-L"},
		{live.Entity{Write: ownRole + " IS NULL"}, "TT--"},
		{live.Entity{Write: "coalesce(" + ownRole + ", 'guest') <> 'banned'"}, "TT-T"},
		{live.Entity{Write: "boss IN (SELECT id FROM crew WHERE role = 'owner')"}, "----"},
		{live.Entity{Write: "id NOT IN (SELECT boss FROM crew)"}, "T---"},
		{live.Entity{Write: "NOT EXISTS (SELECT 1 FROM crew c WHERE c.id = crew.id)"}, "----"},
		{live.Entity{Write: "org IN (SELECT id FROM orgs)", Strict: true}, "LLLL"},
		{live.Entity{Write: banned, Strict: true}, "TTTT"},
		{live.Entity{Write: "owns(org)", NeverStrict: true}, "----"},
	} {
		got := ""
		for _, def := range writes {
			w := &Write{name: "write", def: def, entity: c.entity}
			p := &plan{table: crew, key: crew.Key}
			for column := range def.Update {
				p.sets = append(p.sets, set{column: crew.Column(column)})
			}
			if err := w.compileRulesWith(t.Context(), p, catalog); err != nil {
				t.Fatal(err)
			}
			got += string("-LT"[w.strictnessOf(p)])
		}
		if got != c.want {
			t.Errorf("%+v: got %s, want %s", c.entity, got, c.want)
		}
	}
}
