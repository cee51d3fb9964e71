package analysis_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

var formCases = map[row.Engine][]planCase{
	row.PostgreSQL: {
		// What would hide a change.
		{`select * from tasks where team_id = $1`, `3, 7`, "tasks.=*"},
		{`select t.comment_count from tasks t where id = 1`, ``, "gap(comment_count) tasks.id=1"},
		{`select t.xmin, t.title from tasks t where id = 1`, ``, "tasks.id=1"},
		{`select count(*), (select count(*) from users) from tasks where 1=0 group by ()`, ``, "users.=*"},

		// Names that are spelled as keywords.
		{`select 1 as as from tasks where id = 1`, ``, "tasks.id=1"},
		{`select 1 case, t.title from tasks t where id = 1`, ``, "tasks.id=1"},
		{`select 1 case; select * from tasks where id = 1`, ``, "tasks.id=1"},

		// Unions.
		{
			`select * from teams where id in (select team_id from members where user_id = 1
			union all (select team_id as col1 from tasks where owner_id = 2))`, ``,
			"members.user_id=1 tasks.owner_id=2 teams.id>members.team_id:user_id=1 teams.id>tasks.team_id:owner_id=2",
		},
		{`select * from teams where id in (select team_id from tasks where id = 1 union select 2)`, ``, "tasks.id=1 teams.=*"},
		{
			`select * from teams where id = 7 and id in (select team_id from tasks union select team_id from members limit 1)`,
			``, "members.=* tasks.=* teams.id=7",
		},

		// Booleans.
		{`select * from boards where is_open = TRUE or id in (1)`, ``, "boards.id=1 boards.is_open=true"},
		{`select * from boards where team_id = 7 and not is_open`, ``, "boards.team_id+is_open=7+false"},
		{`select * from boards where team_id = 7 and is_open`, ``, "boards.team_id+is_open=7+true"},
		{`select * from boards where is_open in ($1, $2)`, `true, "f"`, "boards.is_open=true,false"},
		{`select * from boards where is_open = $1`, `"yes"`, "boards.=*"},
		{`select * from boards where is_open is not true`, ``, "boards.=*"},
		{`select * from boards where not not is_open`, ``, "boards.=*"},
		{`select * from boards where id in (1, 2) and is_open`, ``, "boards.id=1,2"},
		{
			`select * from cards join boards b on b.id = board_id where team_id = 7 and is_late`, ``,
			"boards.team_id=7 cards.board_id>boards.id:team_id=7",
		},

		// Optional filters.
		{`select * from tasks where $1::int is null or team_id = $1`, `7`, "tasks.team_id=7"},
		{`select * from tasks where $1 is null or team_id = $1`, `null`, "tasks.=*"},
		{`select * from tasks where $1 is null or team_id = $2`, `{}, 7`, "tasks.=*"},
		{`select * from tasks where $1 is not null or team_id = $1`, `7`, "tasks.=*"},
		{`select * from tasks where ($1 is null or team_id = $1) and ($2 is null or owner_id = $2)`, `null, 1`, "tasks.owner_id=1"},

		// Arrays as texts.
		{`select * from tasks where id = any($1)`, `"{1,NULL,2}"`, "tasks.id=1,2"},
		{`select * from tasks where id = any($1)`, `"{}"`, ""},
		{`select * from teams where slug = any($1)`, `"{\"acme\",\"7\"}"`, "teams.slug=acme,7"},
		{`select * from teams where slug = any($1)`, `"{\"acme,7\"}"`, "teams.=*"},
		{`select * from teams where slug = any($1)`, `"{ac\\me}"`, "teams.=*"},
		{`select * from teams where slug = any($1)`, `"{7, acme}"`, "teams.=*"},

		// Case and length.
		{`select * from users where UPPER("users"."email"::text) = UPPER($1)`, `"Acme"`, "users.email=acme"},
		{`select * from users where lower(email) = $1`, `"acme"`, "users.email=acme"},
		{`select * from users where lower(email) = $1`, `"ácme"`, "users.=*"},
		{`select * from users where lower(id::text) = $1`, `"1"`, "users.=*"},
		{`select * from users where email = $1::VARCHAR(4)`, `"acme"`, "users.email=acme"},
		{`select * from users where email = $1::varchar(3)::varchar(9)`, `"acme"`, "users.=*"},

		// Common tables and single values.
		{`with t as (select * from tasks where team_id = 7) select * from t join comments on task_id = t.id`, ``, ofTeam},
		{`with c as (select * from comments) select * from tasks t left join c on task_id = t.id where team_id = 7`, ``, ofTeam},
		{`with t as (select * from tasks limit 1) select * from t where team_id = 7`, ``, "tasks.=*"},
		{`with t as (select * from tasks) select * from t, t u where t.team_id = 7`, ``, "tasks.=*"},
		{`with t (team_id) as (select id, team_id from tasks) select * from t where team_id = 7`, ``, "tasks.=*"},
		{`select * from comments where task_id = (select id from tasks where team_id = 7 limit 1)`, ``, ofTeam},
		{`select * from teams where id = 7 and id = (select team_id from tasks)`, ``, "tasks.=* teams.id=7"},
		{`select * from teams where id = (select max(team_id) from tasks where id = 1)`, ``, "tasks.id=1 teams.=*"},

		// Functions and settings.
		{`select reverse(title), stddev_pop(id) from tasks where id = 1 order by random()`, ``, "tasks.id=1"},
		{`select django_date_extract(1)`, ``, "gap(django_date_extract)"},
		{`SET LOCAL statement_timeout = 500; SHOW server_version`, ``, ""},
		{`set local role other`, ``, "gap()"},
		{`set "search_path" to other`, ``, "gap()"},
		{`set session authorization other`, ``, "gap()"},

		// Parents.
		{`select * from boards left join users u on u.id = maker_id where team_id = 7`, ``, "boards.team_id=7 users.=*,old"},
		{`select * from users u left join boards on u.id = maker_id and team_id = 7`, ``, "boards.team_id=7 users.=*"},
		{`select * from boards join users u on u.seen = maker_id where team_id = 7`, ``, "boards.team_id=7 users.=*"},
		{`select * from cards join covers v on v.id = cover_id and is_shown where board_id = 7`, ``, "cards.board_id=7 covers.=*,old"},
		{`select * from cards c join covers v on v.id = cover_id and c.id = card_id`, ``, "cards.=*,old covers.=*"},
		{`select * from cards c join cards p on p.id = c.parent_id where c.board_id = 7`, ``, "cards.=* cards.board_id=7"},
	},
	row.MySQL: {
		{`select total(id) from tasks where id = 1`, ``, "gap(total) tasks.id=1"},
		{`select * from boards where is_open = ?`, `2`, "boards.is_open=true"},
		{`select * from boards where is_open = ?`, `"true"`, "boards.=*"},
		{`select * from tasks where ? is null or team_id = ?`, `7, 7`, "tasks.team_id=7"},
		{`select * from tasks where ? is null or team_id = ?`, `[null], 7`, "tasks.=*"},
		{`select * from tasks where cast(? as date) is null or team_id = ?`, `7, 7`, "tasks.=*"},
		{`set session max_execution_time = 500; show variables like 'a'`, ``, ""},
		{`set statement max_statement_time = 1 for select * from tasks`, ``, "gap()"},
		{`show table status`, ``, "gap()"},
	},
	row.SQLite: {
		{`select django_date_extract('year', title) from tasks where id = 1`, ``, "tasks.id=1"},
		{`select * from boards where is_open = 0`, ``, "boards.is_open=false"},
		{`select * from boards where is_open = 't'`, ``, "boards.=*"},
	},
}

func TestTheFormsOfORMs(t *testing.T) {
	t.Parallel()
	for engine, cases := range formCases {
		for _, c := range cases {
			if got := summary(t, engine, c.sql, c.params); got != c.want {
				t.Errorf("%s: %s with [%s]\n got %s\nwant %s", engine, c.sql, c.params, got, c.want)
			}
		}
	}
}

func TestLettersThatBecomeASCIIHaveItsHash(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]string{"Straße": "strasse", "ıſ": "is", "İ\u212a": "ik", "ﬁ": "fi"} {
		if got, _ := analysis.Fold(row.Type{Kind: row.Text}, row.TextValue(stored)); got != want {
			t.Errorf("Fold(%s) = %s, want %s", stored, got, want)
		}
	}
}

func TestTheSeventhJoinIsTooFar(t *testing.T) {
	t.Parallel()
	sql := "select * from likes t0"
	for i := 1; i <= 8; i++ {
		sql += fmt.Sprintf(" left join likes t%d on t%[1]d.comment_id = t%d.id", i, i-1)
		got := summary(t, row.PostgreSQL, sql+" where t0.comment_id = 7", "")
		if strings.Contains(got, "=*,far") != (i > 6) || strings.Contains(got, "=* ") {
			t.Errorf("%d joins: %s", i, got)
		}
	}
}

// The number of paths through such tables grows with the factorial of theirs.
func TestManyTablesOnOneColumnAllGetKeys(t *testing.T) {
	t.Parallel()
	sql := "select * from tasks"
	for i := range 14 {
		sql += fmt.Sprintf(" join comments c%d on c%[1]d.task_id = tasks.id", i)
	}
	if got := summary(t, row.PostgreSQL, sql+" where team_id = 7", ""); got != ofTeam {
		t.Errorf("got %s", got)
	}
}

func TestAllWorkCountsAgainstTheBound(t *testing.T) {
	t.Parallel()
	var list []any
	for i := range 50_000 {
		list = append(list, json.Number(fmt.Sprint(i)))
	}
	branches := "select * from tasks where id = any($1)" + strings.Repeat(" or id = any($1)", 500)
	var chain strings.Builder
	for i := range 30_000 {
		fmt.Fprintf(&chain, ", c%d as (select * from tasks)", i)
	}
	for name, c := range map[string]struct {
		sql   string
		param any
	}{
		"a long array":  {branches, list},
		"a short array": {branches, list[:1000]},
		"a long text":   {branches, "{" + strings.Repeat("1", 500_000) + "}"},
		"common tables": {"with c as (select $1)" + chain.String() + " select * from c", nil},
	} {
		plan := analysis.Analyze(c.sql, row.PostgreSQL, describer(row.PostgreSQL))
		watches, steps := plan.Bind([]any{c.param})
		if steps+plan.Steps > 700_000 || !watches[len(watches)-1].Path.IsWhole() {
			t.Errorf("%s takes %d and %d steps, and ends with %v", name, plan.Steps, steps, watches[len(watches)-1].Path)
		}
	}
}
