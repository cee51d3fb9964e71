package accesslint_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/doctor/accesslint"
	"github.com/tidewire/tidewire/internal/server/config"
)

func TestParameterInQuotesGetsTheRightForm(t *testing.T) {
	t.Parallel()
	where := func(sql string) config.Config { return config.Config{Queries: []config.Query{{Where: sql}}} }
	const statement = "SELECT id FROM notes WHERE title LIKE '%$q%'"
	nested := map[string]config.Include{"a": {Include: map[string]config.Include{"b": {Where: "x = '$x'"}}}}
	for _, c := range []struct {
		cfg  config.Config
		want string // a part of the fix, or "" for no warning
	}{
		{where("title ILIKE '%$q%'"), "contains(title, $q)"},
		{where("title LIKE '$searchText%'"), "contains(title, $searchText)"},
		{where("owners LIKE '%$actor.id%'"), "contains(title, $actor.id)"},
		{where("lane = '$lane'"), "write $lane without quotes"},
		{config.Config{Queries: []config.Query{{SQL: statement}}}, "'%' || $q || '%'"},
		{config.Config{Sets: []config.Set{{SQL: statement}}}, "'%' || $q || '%'"},
		{config.Config{Queries: []config.Query{{Include: nested}}}, "write $x without quotes"},
		{config.Config{Rules: []config.Rule{{Where: "x = '$x'"}}}, "write $x without quotes"},
		{config.Config{Entities: []config.Entity{{Visible: "at < '$now'"}}}, "write $now without quotes"},
		{config.Config{Mutations: []config.Mutation{{Steps: []config.Step{{Where: "x = '$x'"}}}}}, "write $x without quotes"},

		{where("contains(title, $q) AND price = '$5' AND unit = 'US$' -- not '$q'"), ""},
		{where("meta->>'$ref' = $ref AND meta->'$defs' IS NULL AND meta->>'$.a' = 'b'"), ""},
		{where("owner = '$actor.id'"), ""}, // CONDITION_SUSPECT reports it.
		{config.Config{Queries: []config.Query{{SQL: "SELECT $tag$text$tag$"}}}, ""},
	} {
		found := accesslint.QuotedParameters(c.cfg)
		if (len(found) == 0) != (c.want == "") || !strings.Contains(fmt.Sprintf("%+v", found), c.want) {
			t.Errorf("got %+v, want %q", found, c.want)
		}
	}
}
