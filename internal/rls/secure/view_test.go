package secure_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

func TestReadWithoutAPlanDoesNotCompile(t *testing.T) {
	t.Parallel()
	notes := &row.Table{
		Name: row.Name{Schema: "public", Table: "notes"}, Engine: row.PostgreSQL,
		Columns: []row.Column{{Name: "id", Type: row.Type{Kind: row.Int}}}, Key: []int{0},
	}
	view := secure.View{Set: &rlsplan.Set{}, Roles: survey.SignedIn}
	catalog := query.Catalog{Table: func(row.Name) (*row.Table, error) { return notes, nil }}
	catalog.Limit = func(read query.TableRead) query.PolicyLimit { return view.Limit(rlsplan.TableNeed(read.Table).Name) }
	_, err := query.CompileWith(query.Definition{Name: "q", Where: "id IN (SELECT id FROM notes)"}, notes, catalog)
	if want := "the policies of public.notes have not been read"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("CompileWith = %v, want %q", err, want)
	}
}

func TestCatalogsOfOneViewShareTheirEntities(t *testing.T) {
	t.Parallel()
	watcher := secure.NewWatcher(secure.Options{})
	setWith := func(condition string) *rlsplan.Set {
		reads := rlsplan.Reads{Kind: rlsplan.Translated, Readers: survey.SignedIn, Condition: condition}
		return &rlsplan.Set{Plans: map[string]*rlsplan.Plan{"note": {Reads: reads}}}
	}
	declare := func(visible string) query.Catalog {
		return query.Catalog{Entities: map[string]query.Visibility{"note": {From: "notes", Visible: visible}}}
	}
	set, declared := setWith("id > 1"), declare("")
	view := secure.View{Set: set, Roles: survey.SignedIn}
	secured := []rlsplan.Entity{{Name: "note"}}
	first := view.Catalog(watcher, declared, secured).Entities
	for name, c := range map[string]struct {
		got    query.Catalog
		want   string
		shared bool
	}{
		"the same view":     {view.Catalog(watcher, declared, slices.Clone(secured)), "id > 1", true},
		"another role":      {secure.View{Set: set, Roles: survey.Anonymous}.Catalog(watcher, declared, secured), "FALSE", false},
		"other plans":       {secure.View{Set: setWith("id > 2"), Roles: survey.SignedIn}.Catalog(watcher, declared, secured), "id > 2", false},
		"another rule":      {view.Catalog(watcher, declare("open"), secured), query.Both("open", "id > 1"), false},
		"no secured entity": {view.Catalog(watcher, declared, nil), "", false},
	} {
		shared := reflect.ValueOf(c.got.Entities).Pointer() == reflect.ValueOf(first).Pointer()
		if got := c.got.Entities["note"].Visible; got != c.want || shared != c.shared {
			t.Errorf("%s: visible = %q and shared = %t, want %q and %t", name, got, shared, c.want, c.shared)
		}
	}
}
