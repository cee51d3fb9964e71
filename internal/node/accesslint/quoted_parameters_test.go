package accesslint_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

func TestParameterInQuotesGetsTheRightForm(t *testing.T) {
	t.Parallel()
	where := func(sql string) declared.All { return declared.All{Queries: []declared.Query{{Where: sql}}} }
	const statement = "SELECT id FROM notes WHERE title LIKE '%$q%'"
	nested := map[string]declared.Include{"a": {Include: map[string]declared.Include{"b": {Where: "x = '$x'"}}}}
	for _, c := range []struct {
		cfg  declared.All
		want string // a part of the fix, or "" for no warning
	}{
		{where("title ILIKE '%$q%'"), "contains(title, $q)"},
		{where("title LIKE '$searchText%'"), "contains(title, $searchText)"},
		{where("owners LIKE '%$actor.id%'"), "contains(title, $actor.id)"},
		{where("lane = '$lane'"), "write $lane without quotes"},
		{declared.All{Queries: []declared.Query{{SQL: statement}}}, "'%' || $q || '%'"},
		{declared.All{Sets: []declared.Set{{SQL: statement}}}, "'%' || $q || '%'"},
		{declared.All{Queries: []declared.Query{{Include: nested}}}, "write $x without quotes"},
		{declared.All{Rules: []declared.Rule{{Where: "x = '$x'"}}}, "write $x without quotes"},
		{declared.All{Entities: []declared.Entity{{Visible: "at < '$now'"}}}, "write $now without quotes"},
		{declared.All{Mutations: []declared.Mutation{{Steps: []declared.Step{{Where: "x = '$x'"}}}}}, "write $x without quotes"},

		{where("contains(title, $q) AND price = '$5' AND unit = 'US$' -- not '$q'"), ""},
		{where("meta->>'$ref' = $ref AND meta->'$defs' IS NULL AND meta->>'$.a' = 'b'"), ""},
		{where("owner = '$actor.id'"), ""}, // CONDITION_SUSPECT reports it.
		{declared.All{Queries: []declared.Query{{SQL: "SELECT $tag$text$tag$"}}}, ""},
	} {
		found := accesslint.QuotedParameters(c.cfg)
		if (len(found) == 0) != (c.want == "") || !strings.Contains(fmt.Sprintf("%+v", found), c.want) {
			t.Errorf("got %+v, want %q", found, c.want)
		}
	}
}
