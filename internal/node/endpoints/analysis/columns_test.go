package analysis_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// namedColumns returns the columns of tasks that a plan may read, or * for all.
func namedColumns(plan *analysis.Plan, tasks *analysis.Table) string {
	columns := plan.ColumnsOf(tasks.Name)
	if columns == analysis.AllColumns {
		return "*"
	}
	var names []string
	for _, c := range tasks.Columns {
		if columns.Has(c.Name) {
			names = append(names, c.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestTheColumnsThatAStatementReads(t *testing.T) {
	t.Parallel()
	const inner = " from (select * from tasks where team_id = 7) t"
	for sql, want := range map[string]string{
		`select Title from tasks where team_id = 7 order by number`:             "team_id number title",
		`select count(*), 2 * 3 from tasks`:                                     "",
		`select tasks.id as tasks from tasks`:                                   "id",
		`select teams.* from teams join tasks using (id)`:                       "id",
		`select title` + inner:                                                  "team_id title",
		`select t.title from (select x.* from tasks x order by x.id) t`:         "id title",
		`select title from (select *` + inner + `) u`:                           "team_id title",
		`select * from (select title` + inner + `) u`:                           "team_id title",
		`select * from teams where exists (select * from tasks where id = 1)`:   "id",
		`select 1 where not exists (select * from tasks where id = 1)`:          "id",
		`select * from tasks`:                                                   "*",
		`select distinct on (id) * from tasks`:                                  "*",
		`select public.tasks.* from public.tasks`:                               "*",
		`select to_json(tasks) from tasks`:                                      "*",
		`select (select to_json(t.*) from teams) from tasks t`:                  "*",
		`select (select t.* from teams) from tasks t`:                           "*",
		`select id from tasks t where t is not null`:                            "*",
		`select 1 from tasks t, to_json(t) j`:                                   "*",
		`select *` + inner:                                                      "*",
		`select json_agg(t)` + inner:                                            "*",
		`select u.* from (select t.*` + inner + ` limit 1) u`:                   "*",
		`select a` + inner + ` (a, b)`:                                          "*",
		`select a from tasks t (a, b)`:                                          "*",
		`select count(*) from (select distinct * from tasks) t`:                 "*",
		`select id from (select * from tasks order by 2 limit 1) t`:             "*",
		`select id from (select * from tasks except select * from teams) t`:     "*",
		`select id from teams where (id, 1, 2) in (select * from tasks)`:        "*",
		`select id from teams where (id, plan_id) in (select * from tasks)`:     "*",
		`select id from tasks natural join teams`:                               "*",
		`select U&"t\0069tle" from tasks`:                                       "*",
		`select xmin from tasks`:                                                "*",
		`select can_see(id) from tasks`:                                         "*",
		`update tasks set number = 1 where id = 1 returning title`:              "*",
		`with t (a, b) as (select * from tasks) select b from t`:                "*",
		`with t as (select * from tasks) select x.id, to_json(y) from t x, t y`: "*",
	} {
		describe := describer(row.PostgreSQL)
		plan := analysis.Analyze(sql, row.PostgreSQL, describe)
		if got := namedColumns(plan, describe(row.Name{Table: "tasks"})); got != want {
			t.Errorf("%s reads %q, want %q", sql, got, want)
		}
	}
}

func TestAColumnThatMayDependOnOthersStandsForAll(t *testing.T) {
	t.Parallel()
	for want, alter := range map[string][]func(*analysis.Table){
		"*": {
			func(t *analysis.Table) { t.Columns[5].Computed = true },
			func(t *analysis.Table) { t.Columns[5].Unreadable = true },
			func(t *analysis.Table) { t.HasPolicies = true },
		},
		"id title": {
			func(t *analysis.Table) { t.Columns[0].Computed = true }, // The feed has every key.
			func(t *analysis.Table) { t.Columns[4].Computed = true },
		},
	} {
		for i, change := range alter {
			tasks := describer(row.MySQL)(row.Name{Table: "tasks"})
			change(tasks)
			describe := func(row.Name) *analysis.Table { return tasks }
			plan := analysis.Analyze(`select id, "TITLE" from tasks`, row.MySQL, describe)
			if got := namedColumns(plan, tasks); got != want {
				t.Errorf("change %d reads %q, want %q", i, got, want)
			}
		}
	}
}
