package relations_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// includes returns random includes of up to so many levels.
func (w *world) includes(levels int) map[string]query.Include {
	all := map[string]query.Include{}
	for i := range 1 + w.IntN(2) {
		entity, order := pick(w.Rand, "", "all ", "all ")+pick(w.Rand, w.names[:3]...), pick(w.Rand, "n", "n DESC")
		inc := pick(w.Rand, []query.Include{
			{One: entity, Order: order}, {Many: entity, Order: order}, {Many: entity, Order: order, Limit: 2}, {Count: entity}, {Sum: entity + ".n"}, {Min: entity + ".n"}, {Max: entity + ".n"},
		}...)
		inc.Where = pick(w.Rand, "", "", "n > parent.n", "u = $actor.id", "coalesce(n, 0) < 70")
		if w.loose && w.IntN(3) == 0 {
			inc.Where = pick(w.Rand, "b <> 'a'", "b = '1'", "b IN ('A', '0') AND n > parent.n")
		}
		if levels < 3 && w.IntN(3) == 0 { // the first level's parent may have a composite key
			inc.Through = w.names[3] + " (a, b)"
		} else {
			inc.On = map[string]string{pick(w.Rand, "id", "a", "u"): pick(w.Rand, "id", "b", "u")}
		}
		if inc.Order != "" && levels > 1 && w.IntN(2) == 0 {
			inc.Include = w.includes(levels - 1)
		}
		all[fmt.Sprint("i", i)] = inc
	}
	return all
}

// oracle answers includes with one plain statement for each parent.
type oracle struct {
	*world
	db    *database
	cache map[string][]row.Row
}

func (o *oracle) objects(t *row.Table, sql string, includes map[string]query.Include, actor int) []map[string]any {
	if _, known := o.cache[sql]; !known {
		o.cache[sql] = o.db.rows(t, query.Statement{SQL: sql})
	}
	objects := []map[string]any{}
	for _, r := range o.cache[sql] {
		var object map[string]any
		must(0, json.Unmarshal(row.NewProjection(t, []int{0, 1, 2, 3, 4, 5}[:len(r)]).AppendJSON(nil, r), &object))
		for name, inc := range includes {
			object[name] = o.include(inc, object, actor)
		}
		objects = append(objects, object)
	}
	return objects
}

func (o *oracle) include(inc query.Include, parent map[string]any, actor int) any {
	kind, entity, _ := inc.Target()
	name := strings.TrimPrefix(entity, "all ")
	link := fmt.Sprintf("%s IN (SELECT %s FROM %s WHERE %s = '%v')",
		o.exactly("id"), o.exactly("b"), o.names[3], o.exactly("a"), parent["id"])
	where := o.plainSQL(name, inc.Where, inWhere)
	for related, own := range inc.On {
		link = fmt.Sprintf("%s = '%v'", o.exactly(related), parent[own])
	}
	from := strings.NewReplacer("'<nil>'", "NULL", "parent.n", fmt.Sprint(parent["n"]), "$actor.id", fmt.Sprintf("'%d'", actor)).
		Replace(" FROM " + name + " self WHERE " + link + " AND " + where + " AND " + cmp.Or(o.plain[entity], "TRUE"))
	table := *o.tables[name]
	if inc.Order == "" {
		table.Columns = table.Columns[4:5]
		return o.objects(&table, "SELECT "+kind+"(n)"+from, nil, actor)[0]["n"]
	}
	rows := []any{}
	for _, object := range o.objects(&table, fmt.Sprint("SELECT *", from, o.orderBy(inc.Order, "id"), " LIMIT ", cmp.Or(inc.Limit, 99)), inc.Include, actor) {
		rows = append(rows, object)
	}
	if kind == "one" {
		return append(rows, nil)[0]
	}
	return rows
}

func firstRow(en *live.Entry) string { return string(rowsOf[json.RawMessage](en)[0]) }

func manyComments(n int) string {
	return fmt.Sprintf("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) INSERT INTO comments SELECT -i, 10 FROM n", n)
}

func TestIncludesAreMaintainedInMemory(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		check(t, e.DeclareOver("task", query.Definition{Name: "board", Columns: []string{}, Include: map[string]query.Include{
			"count": {Count: "comment", By: "task_id"}, "first": {Min: "comment.id", By: "task_id"}, "last": {Many: "comment", By: "task_id", Order: "id DESC", Limit: 1, Columns: []string{}},
			"project": {One: "project", By: "project_id", Columns: []string{"name"}},
		}}, nil))
		board := e.open("board", "", 1)
		for _, step := range []struct {
			sql, want string
			reads     bool
		}{
			{"INSERT INTO comments VALUES (101, 10), (102, 10), (200, 20); UPDATE projects SET name = 'x'", `{"id":10,"count":3,"first":100,"last":[{"id":102}],"project":{"id":1,"name":"x"}}`, false},
			{"DELETE FROM comments WHERE id = 102; UPDATE comments SET task_id = 30 WHERE id = 100", `"count":1,"first":101,"last":[{"id":101}]`, false},
			{"UPDATE tasks SET project_id = 2 WHERE id = 10; DELETE FROM comments", `"count":0,"first":null,"last":[],"project":{"id":2`, false},
			{manyComments(300), `"count":300,"first":-300,"last":[{"id":-1}]`, true},
			{"INSERT INTO comments VALUES (1, 10)", `"count":301`, false},
			{"DELETE FROM comments WHERE id = -150", `"count":300`, true},
			{"DELETE FROM comments WHERE id > -20", `"count":280,"first":-300,"last":[{"id":-20}]`, true},
		} {
			before := e.Stats().Selects
			db.exec(step.sql)
			e.settle(board)
			if frames := len(e.frames(board)); !strings.Contains(firstRow(board), step.want) || !step.reads && (e.Stats().Selects > before || frames != 1) {
				t.Errorf("%s: %s, %d statements, %d frames", step.sql, firstRow(board), e.Stats().Selects-before, frames)
			}
		}
	})
}

func TestIncludesRevealNothingHidden(t *testing.T) {
	withTracker(t, func(t *testing.T, db *database, e *engine, _ *live.Entry) {
		check(t, e.DeclareEntity(live.Entity{Name: "teaser", From: "tasks", Columns: []string{}}),
			e.DeclareOver("teaser", query.Definition{Name: "teasers", Include: map[string]query.Include{
				"count": {Count: "comment", By: "task_id"}, "project": {One: "project", By: "project_id", Columns: []string{}},
			}}, nil))
		const hidden = `{"id":10,"count":0,"project":null}`
		member, stranger := e.open("teasers", "", 1), e.open("teasers", "", 2)
		if firstRow(stranger) != hidden || firstRow(member) != `{"id":10,"count":1,"project":{"id":1}}` {
			t.Errorf("the stranger sees %s, the member %s", firstRow(stranger), firstRow(member))
		}
		for i, inc := range []query.Include{{Max: "teaser.title", By: "project_id"}, {Many: "teaser", By: "project_id", Columns: []string{"title"}}} {
			check(t, e.DeclareOver("project", query.Definition{Name: fmt.Sprint(i), Include: map[string]query.Include{"x": inc}}, nil))
			if _, err := e.Acquire(t.Context(), fmt.Sprint(i), nil, nil); err == nil || !strings.Contains(err.Error(), `does not show column "title"`) {
				t.Errorf("%+v: %v", inc, err)
			}
		}
		e.gate.Lock()
		defer e.gate.Unlock()
		db.exec("DELETE FROM members")
		testenv.Eventually(t, "the revocation without a read", func() bool { return firstRow(member) == hidden })
	})
}

func TestTooManyNestedRowsEndOnlyTheirResult(t *testing.T) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec(trackerDDL + "INSERT INTO tasks (id) VALUES (10), (20)")
		e := &engine{t: t, Engine: run(t, live.Options{Database: db.Database, MaxRows: 5})}
		check(t, e.DeclareEntity(live.Entity{Name: "comment", From: "comments"}),
			e.Declare(query.Definition{Name: "task", From: "tasks", Where: "id = $id", Include: map[string]query.Include{"all": {Many: "comment", By: "task_id"}}}))
		large, small := e.open("task", `{"id":10}`, 1), e.open("task", `{"id":20}`, 1)
		db.exec(manyComments(6))
		testenv.Eventually(t, "the end of the result", func() bool { return errors.Is(large.Err(), live.ErrRows) })
		e.want(small, "20")
	})
}
