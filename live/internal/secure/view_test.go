package secure_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/internal/secure"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

func TestReadWithoutAPlanDoesNotCompile(t *testing.T) {
	t.Parallel()
	notes := &row.Table{
		Name: row.Name{Schema: "public", Table: "notes"}, Engine: row.PostgreSQL,
		Columns: []row.Column{{Name: "id", Type: row.Type{Kind: row.Int}}}, Key: []int{0},
	}
	view := secure.View{Set: &rlsplan.Set{}, Roles: survey.SignedIn}
	catalog := query.Catalog{Table: func(row.Name) (*row.Table, error) { return notes, nil }}
	plans.Of(&catalog).Limit = func(read plans.Read) plans.Limit { return view.Limit(rlsplan.TableNeed(read.Table).Name) }
	_, err := query.CompileWith(query.Definition{Name: "q", Where: "id IN (SELECT id FROM notes)"}, notes, catalog)
	if want := "the policies of public.notes have not been read"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("CompileWith = %v, want %q", err, want)
	}
}
