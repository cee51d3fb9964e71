package analysis_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// columns lists those of each table with their distinct values. The first is the primary key. A
// name in capitals is a text, and one that ends in ! has no index.
var columns = map[string]string{
	"teams":    "id:1000 SLUG:1000 plan_id:3",
	"users":    "id:5000 EMAIL:5000 seen!:900",
	"members":  "id:5000 team_id:1000 user_id:4000",
	"tasks":    "id:5000 team_id:1000 owner_id:2000 status_id:4 number!:50 TITLE!:5000",
	"comments": "id:5000 task_id:2000 author_id!:2000",
	"likes":    "id:5000 comment_id:2000",
	"flags":    "id:5000 like_id:2000",
	"votes":    "id:5000 flag_id:2000",
	"boards":   "id:5000 team_id:1000 is_open:2 maker_id!:2000",
	"cards":    "id:5000 board_id:2000 is_late:2 cover_id!:2000 parent_id!:2000",
	"covers":   "id:5000 card_id!:2000 is_shown:2",
}

func refersTo(column, table string) analysis.Reference {
	return analysis.Reference{Column: column, Target: row.Name{Schema: "public", Table: table}, TargetColumn: "id"}
}

var references = map[string][]analysis.Reference{
	"boards": {refersTo("maker_id", "users")},
	"cards":  {refersTo("cover_id", "covers"), refersTo("parent_id", "cards")},
	"covers": {refersTo("card_id", "cards")},
}

func describer(engine row.Engine) func(row.Name) *analysis.Table {
	return func(name row.Name) *analysis.Table {
		if columns[name.Table] == "" {
			return nil
		}
		t := &analysis.Table{Sampled: 5000, References: references[name.Table]}
		t.Table = &row.Table{Name: row.Name{Schema: "public", Table: name.Table}, Engine: engine, Key: []int{0}}
		for i, field := range strings.Fields(columns[name.Table]) {
			name, count, _ := strings.Cut(field, ":")
			name, isUnindexed := strings.CutSuffix(name, "!")
			c := row.Column{Name: strings.ToLower(name), Type: row.Type{Kind: row.Int, Engine: engine}}
			if c.Name != name {
				c.Type.Kind = row.Text
			}
			if c.Name != name && engine == row.MySQL {
				c.Type.Folding = row.FoldsCase
			}
			if strings.HasPrefix(name, "is_") {
				c.Type.Kind = row.Bool
			}
			distinct, _ := strconv.Atoi(count)
			t.Columns = append(t.Columns, c)
			t.Profiles = append(t.Profiles, analysis.Profile{IsUnique: i == 0, IsSearchable: !isUnindexed, Distinct: distinct})
		}
		return t
	}
}

// known has the values that the cases use, by their hashes.
var known = func() map[uint32]string {
	values := map[uint32]string{}
	singles := strings.Fields("1 2 3 7 8 -7 acme 007 true false")
	for _, first := range singles {
		values[analysis.Hash(0, first)] = first
		for _, second := range singles {
			values[analysis.Hash(analysis.Hash(0, first), second)] = first + "+" + second
		}
	}
	return values
}()

// summary writes a plan as the cases do: comments.task_id>tasks.id:team_id=7 is a path with a join.
func summary(t *testing.T, engine row.Engine, sql, params string) string {
	t.Helper()
	var decoded []any
	d := json.NewDecoder(strings.NewReader("[" + params + "]"))
	d.UseNumber()
	if err := d.Decode(&decoded); err != nil {
		t.Fatal(err)
	}
	plan := analysis.Analyze(sql, engine, describer(engine))
	var parts []string
	plan = analysis.Analyze(sql, engine, describer(engine), plan.NotNull(decoded)...)
	watches, _ := plan.Bind(decoded)
	for _, w := range watches {
		var steps, values []string
		for _, s := range w.Path {
			steps = append(steps, s.Table.Table+"."+strings.TrimPrefix(s.In+":", ":")+strings.Join(s.Out, "+"))
		}
		for _, hash := range w.Hashes {
			values = append(values, known[hash])
		}
		if w.Path.IsWhole() {
			values = []string{"*"}
			if w.SkipsInserts {
				values = append(values, "old")
			}
			if w.IsTooFar {
				values = append(values, "far")
			}
		}
		parts = append(parts, strings.Join(steps, ">")+"="+strings.Join(values, ","))
	}
	for _, gap := range plan.Gaps {
		parts = append(parts, "gap("+gap.Function+")")
	}
	if plan.ReadsClock {
		parts = append(parts, "clock")
	}
	if w := plan.Write; w != nil {
		parts = append(parts, fmt.Sprint("write:", w.Name.Table, w.Columns, w.Inserts))
	}
	slices.Sort(parts)
	return strings.Join(slices.Compact(parts), " ")
}

type planCase struct{ sql, params, want string }

const ofTeam = "comments.task_id>tasks.id:team_id=7 tasks.team_id=7"

var planCases = map[row.Engine][]planCase{
	row.PostgreSQL: {
		// Equalities and lists.
		{`SELECT * FROM Tasks WHERE Team_Id = $1 AND NOT done`, `7`, "tasks.team_id=7"},
		{`select * from "public"."tasks" where "public"."tasks"."id" = $1 and team_id = 7`, `"01"`, "tasks.id=1"},
		{`select * from tasks where team_id = 7 and number in ($1, $2)`, `1, 2`, "tasks.team_id+number=7+1,7+2"},
		{`select * from tasks where id = any($1::int[])`, `[1, null, 2]`, "tasks.id=1,2"},
		{`select * from tasks where id = any(array[1, $1])`, `-7`, "tasks.id=1,-7"},
		{`select * from members where (team_id, user_id) = (7, 1)`, ``, "members.team_id+user_id=7+1"},
		{`select * from tasks where team_id = 7 or owner_id = 1`, ``, "tasks.owner_id=1 tasks.team_id=7"},
		{`select * from teams where slug = cast($1 as text)`, `"ACME "`, "teams.slug=acme"},
		{`select * from teams where slug = $1`, `7`, "teams.slug=7"},
		{`select * from tasks where id in (null) or 1=0 or false`, ``, ""},
		{`select * from tasks where team_id = $1`, `null`, ""},
		{`select * from tasks where team_id = ? limit ?`, `7, 8`, "tasks.team_id=7"}, // as PHP has it
		{`select * from tasks where tags ? 'a' and team_id = $1`, `7`, "tasks.team_id=7"},

		// Conditions and values that prove nothing.
		{`select * from tasks where team_id = 7 or done`, ``, "tasks.=*"},
		{`select * from tasks where not team_id = 7`, ``, "tasks.=*"},
		{`select * from tasks where team_id not in (7)`, ``, "tasks.=*"},
		{`select * from tasks where team_id = 7 is false`, ``, "tasks.=*"},
		{`select * from tasks where team_id = 7 + 1`, ``, "tasks.=*"},
		{`select * from tasks where done between false and team_id = 7`, ``, "tasks.=*"},
		{`select * from tasks where case when done and team_id = 7 and x then false else true end`, ``, "tasks.=*"},
		{`select * from teams where slug = $1::char`, `"acme"`, "teams.=*"},
		{`select * from teams where slug = any($1)`, `"{{acme}}"`, "teams.=*"},
		{`select * from teams where slug = E'acm\x65'`, ``, "teams.=*"},
		{`select * from teams where slug = $1`, `"2027-01-05T00:00:00.000Z"`, "teams.=*"},
		{`select * from tasks where team_id = $2`, `7`, "tasks.=*"},
		{`select * from tasks where team_id = $1 and owner_id = $2`, `{}, 1`, "tasks.owner_id=1"},

		// Joins.
		{`select * from tasks left join comments on task_id = tasks.id where team_id = 7`, ``, ofTeam},
		{`select * from tasks t, comments c where c.task_id = t.id and t.team_id = 7`, ``, ofTeam},
		{
			`select * from tasks left join members m on m.team_id = tasks.team_id and m.user_id = 1`, ``,
			"members.user_id=1 tasks.=*",
		},
		{`select * from tasks right join teams on teams.id = 7 and team_id = teams.id`, ``, "tasks.=* teams.=*"},
		{
			`select * from tasks join members using (team_id) where team_id = 7 and tasks.id = 1`, ``,
			"members.=* tasks.id=1",
		},
		{
			`select * from tasks join teams on teams.id = team_id where status_id = 1 and slug = 'acme'`, ``,
			"tasks.team_id>teams.id:slug=acme teams.slug=acme",
		},
		{ // The join would enter comments by a column without an index.
			`select * from users join comments on author_id = users.id where task_id = 1`, ``,
			"comments.task_id=1 users.=*",
		},
		{
			`select (select 1 from votes where flag_id = flags.id) from flags join likes on likes.id = like_id
			join comments on comments.id = comment_id join tasks on tasks.id = task_id where team_id = 7`, ``,
			"comments.task_id>tasks.id:team_id=7 flags.like_id>likes.id:comment_id>comments.id:task_id>tasks.id:team_id=7 " +
				"likes.comment_id>comments.id:task_id>tasks.id:team_id=7 tasks.team_id=7 " +
				"votes.flag_id>flags.id:like_id>likes.id:comment_id>comments.id:task_id>tasks.id:team_id=7",
		},

		{
			`select * from tasks t left join (comments c join users u on u.id = c.author_id) on t.id = c.task_id
			where team_id = 7`, ``, ofTeam + " users.=*",
		},

		// Subqueries.
		{
			`select 1 from public.tasks where exists (select 1 from old.tasks where public.tasks.team_id = 7)`, ``,
			"tasks.=*",
		},
		{`select * from comments where task_id in (select id from tasks where team_id = 7)`, ``, ofTeam},
		{`select * from comments where exists (select from tasks t where t.id = task_id and team_id = 7)`, ``, ofTeam},
		{`select * from tasks where team_id = 7 and not exists (select from comments where task_id = tasks.id)`, ``, ofTeam},
		{`select (select count(*) from comments where task_id = tasks.id) from tasks where team_id = 7`, ``, ofTeam},
		{
			`select * from tasks left join (select task_id, count(*) from comments where 1=1 group by task_id) n
			on tasks.id = n.task_id where team_id = 7`, ``, ofTeam,
		},
		{
			`select * from tasks left join lateral (select coalesce(json_agg(json_build_array(c.id)), '[]'::json) as data
			from (select * from comments where task_id = tasks.id limit $2) c) x on true where team_id = $1`, `7, 3`, ofTeam,
		},
		{
			`select * from (select * from tasks where team_id = 7 limit 5) t join comments on task_id = t.id`, ``, ofTeam,
		},
		{
			`select * from comments where exists (select count(*) from tasks t where t.id = task_id and team_id = 7)`, ``,
			"comments.=* tasks.team_id=7",
		},
		{`select count(*), (select max(id) from users) from tasks where false`, ``, "users.=*"},
		{`select id from tasks where team_id = 7 union all select id from teams where id = 8`, ``, "tasks.team_id=7 teams.id=8"},
		{`with teams as (select * from tasks where team_id = 7) select * from teams where id = 1`, ``, "tasks.id=1"},
		{`select * from tasks where id in (select task_id from a_view where team_id = 7)`, ``, "tasks.=*"},

		// Conditions outside a limit, a window or an aggregate do not narrow the rows inside.
		{`select * from (select * from tasks) t where team_id = 7`, ``, "tasks.team_id=7"},
		{`select * from (select * from tasks limit 5) t where team_id = 7`, ``, "tasks.=*"},
		{`select * from (select team_id, rank() over (order by id) from tasks) t where team_id = 7`, ``, "tasks.=*"},
		{`select * from (select distinct on (number) id, team_id from tasks) t where team_id = 7`, ``, "tasks.=*"},
		{`select * from (select max(team_id) as team_id from tasks) t where team_id = 7`, ``, "tasks.=*"},
		{`select * from (select team_id from tasks group by team_id) t where team_id = 7`, ``, "tasks.team_id=7"},
		{`select * from (select id as team_id from tasks) t where team_id = 7`, ``, "tasks.id=7"},
		{`select * from teams where id = 7 and id in (select team_id from tasks limit 1)`, ``, "tasks.=* teams.id=7"},

		// What no key follows.
		{`select can_see(id) from tasks where id = 1`, ``, "gap(can_see) tasks.id=1"},
		{`select version(), to_regclass($1::text)`, `"session"`, ""}, // Libraries ask these at their start.
		{`select app.lower(title) from tasks where id = 1`, ``, "gap(lower) tasks.id=1"},
		{`select * from search($1)`, `1`, "gap(search)"},
		{`select * from tasks where id = 1 and due < now() - interval '1 day'`, ``, "clock tasks.id=1"},
		{`select * from tasks where id = 1 and due < current_date`, ``, "clock tasks.id=1"},
		{`select * from (table tasks) t`, ``, "gap()"},
		{`with gone as (delete from tasks returning id) select * from gone`, ``, "gap()"},
		{`set search_path = other`, ``, "gap()"},
		{`select 'open`, ``, "gap()"},
		{``, ``, "gap()"},
		{"select " + strings.Repeat("(", 1000), ``, "gap()"},

		// Writes.
		{`begin; set transaction isolation level serializable; commit`, ``, ""},
		{`update "users" set "seen" = $1, users.email = $2 where id = 1`, ``, "write:users[seen email] false"},
		{`update users set seen = now() where id = $1 returning *`, `1`, "clock users.id=1 write:users[seen] false"},
		{`insert into users (id) values (1) returning id`, ``, "write:users[] true"},
		{`insert into users values (1) on conflict (id) do update set seen = 2 returning *`, ``, "gap() write:users[seen] true"},
		{`delete from users where id = 1`, ``, ""},
	},
	row.MySQL: {
		{"select * from `app`.`tasks` where `app`.`tasks`.`Team_Id` = ? limit ?", `7, 5`, "tasks.team_id=7"},
		{`select * from tasks where team_id = 7 and title = 'acme'`, ``, "tasks.team_id=7"},
		{`select * from tasks where id in (?)`, `[1, 2]`, "tasks.id=1,2"},
		{`select * from tasks where team_id = ?`, `7, 8`, "tasks.=*"},
		{`select * from tasks where team_id = ?`, `"7abc"`, "tasks.=*"},
		{`select * from teams where slug = ?`, `7`, "teams.=*"},
		{`select * from teams where slug = ?`, `"ácme"`, "teams.=*"},
		{`select * from teams where slug = 'a\'b' and plan_id = 1`, ``, "teams.plan_id=1"},
		{`select * from tasks where title = "title" and team_id = 7`, ``, "tasks.team_id=7"},
		{`select * from tasks where team_id = 7 and done || late`, ``, "tasks.=*"},
		{`select * from tasks where team_id = 7 and done xor late`, ``, "tasks.=*"},
		{`select * from tasks where team_id = 7 and offset = 1 or done`, ``, "gap() tasks.team_id=7"},
		{`select * from tasks where team_id = 7 /*! or 1 */`, ``, "gap() tasks.team_id=7"},
		{`select * from tasks where team_id = @team`, ``, "gap() tasks.=*"},
		{`select * from tasks where id = 1 and match (title) against (? in boolean mode) lock in share mode`, `"a"`, "tasks.id=1"},
		{"insert into `users` (`id`) values (?) on duplicate key update `seen` = values(`seen`)", `1`, "write:users[seen] true"},
	},
	row.SQLite: {
		{`select * from tasks where team_id = ? and title || 'x' like ?`, `7, "a"`, "tasks.team_id=7"},
		{`select * from tasks where team_id = ?2 and owner_id = ?1`, `1, 7`, "tasks.=*"},
		{`select * from tasks where team_id = :team and owner_id = ?`, `7`, "gap() tasks.owner_id=7"},
		{`update users set seen = $1 where id = $2`, ``, "write:users[seen] false"},
		{`select * from tasks where team_id = $2 and owner_id = $1`, `7, 1`, "tasks.=*"},
		{`select * from tasks where id = 1 and team_id in teams`, ``, "gap() tasks.id=1"},
		{`select * from tasks where id = 1 and due < datetime('now')`, ``, "clock tasks.id=1"},
		{`select * from (select team_id, max(id) from tasks group by owner_id) where team_id = 7`, ``, "tasks.=*"},
		{
			`select (select json_group_array((select 1 from comments where task_id = tasks.id))
			from tasks where team_id = teams.id) from teams where id = 7`, ``, ofTeam + " teams.id=7",
		},
		{
			`select * from tasks where exists (select id as team_id from users where team_id = 7)`, ``,
			"tasks.=* users.=*",
		},
	},
}

func TestPlans(t *testing.T) {
	t.Parallel()
	for engine, cases := range planCases {
		for _, c := range cases {
			if got := summary(t, engine, c.sql, c.params); got != c.want {
				t.Errorf("%s: %.200s with [%s]\n got %s\nwant %s", engine, c.sql, c.params, got, c.want)
			}
		}
	}
}

func TestALongListYieldsOnlyToASelectiveValue(t *testing.T) {
	t.Parallel()
	sql := "select * from tasks where id in (1" + strings.Repeat(", 2", 300) + ") and "
	for test, want := range map[string]string{"team_id = 7": "tasks.team_id=7", "status_id = 1": "tasks.status_id+id=1+1,"} {
		if got := summary(t, row.PostgreSQL, sql+test, ""); !strings.HasPrefix(got, want) {
			t.Errorf("with %s, got %.100s", test, got)
		}
	}
}

func TestAHugeStatementEndsWithAGap(t *testing.T) {
	t.Parallel()
	sql := "select * from tasks"
	for range 40 { // Each level doubles the work.
		sql = "select * from (" + sql + " limit 1) t where team_id = 7"
	}
	if got := summary(t, row.PostgreSQL, sql, ""); !strings.Contains(got, "gap()") {
		t.Errorf("got %s", got)
	}
}

func FuzzAnalyze(f *testing.F) {
	for engine, cases := range planCases {
		for _, c := range cases {
			f.Add(uint8(engine), c.sql)
		}
	}
	f.Fuzz(func(t *testing.T, number uint8, sql string) {
		engine := row.Engine(number % 3)
		plan := analysis.Analyze(sql, engine, describer(engine))
		params := []any{json.Number("7"), []any{"a", nil}}
		watches, _ := analysis.Analyze(sql, engine, describer(engine), plan.NotNull(params)...).Bind(params)
		for _, w := range watches {
			decoded, ok := analysis.DecodePath(w.Path.Encode())
			if !ok || fmt.Sprint(decoded) != fmt.Sprint(w.Path) {
				t.Errorf("the path %v is decoded as %v", w.Path, decoded)
			}
		}
	})
}
