package relations_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// In a filter test, the people 1 to 3 are members of project 1, and 3 and 4 of project 2. Nobody
// sees project 3, nor the column cost. The labels 4 and 5 are private to the people 1 and 4.
const filterDDL = `
	CREATE TABLE person (id integer PRIMARY KEY, name text);
	CREATE TABLE member (person_id integer, project_id integer, PRIMARY KEY (person_id, project_id));
	CREATE TABLE label (id integer PRIMARY KEY, name text, owner_id integer);
	CREATE TABLE issue (id integer PRIMARY KEY, project_id integer NOT NULL, state text, priority integer,
		assignee_id integer REFERENCES person, due date, title text, urgent boolean, cost integer);
	CREATE TABLE issue_label (issue_id integer REFERENCES issue, label_id integer REFERENCES label, PRIMARY KEY (issue_id, label_id));
	CREATE TABLE comment (id integer PRIMARY KEY, issue_id integer REFERENCES issue, minutes integer);
	INSERT INTO person VALUES (1, 'ann'), (2, 'bug'), (3, 'debt'), (4, NULL);
	INSERT INTO member VALUES (1, 1), (2, 1), (3, 1), (3, 2), (4, 2);
	INSERT INTO label VALUES (1, 'bug', NULL), (2, 'debt', NULL), (3, NULL, NULL), (4, 'bug', 1), (5, 'ann', 4);
	WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 50)
	INSERT INTO issue (id, project_id, state, priority, assignee_id, title, urgent, cost)
	SELECT i, 1 + i % 2, CASE i % 3 WHEN 0 THEN 'open' WHEN 1 THEN 'done' END, nullif(i % 5, 0), nullif(i / 3 % 5, 0),
		CASE i / 2 % 4 WHEN 0 THEN 'alpha' WHEN 1 THEN 'beta' WHEN 2 THEN 'a%a' END, i % 7 < 3, i FROM n;
	UPDATE issue SET due = '2027-01-01' WHERE id % 7 IN (1, 2);
	UPDATE issue SET due = '2027-01-03' WHERE id % 7 IN (3, 4);
	INSERT INTO issue_label SELECT i.id, l.id FROM issue i, label l WHERE (i.id / 2 + 2 * l.id) % 4 = 0 OR i.id % 11 = l.id;
	INSERT INTO comment SELECT id, 1 + id * id % 50, 1 + id % 3 FROM issue`

const ownProjects = "SELECT project_id FROM member WHERE person_id = $me"

// filterRules has the rules of the entities. A policy calls a function in place of a subquery.
var filterRules = map[string]struct{ visible, policy string }{
	"issue":       {"project_id IN (" + ownProjects + ")", "project_id IN (SELECT projects())"},
	"person":      {"id IN (SELECT person_id FROM VISIBLE member)", "id IN (SELECT person_id FROM member)"},
	"member":      {"project_id IN (" + ownProjects + ")", "project_id IN (SELECT projects())"},
	"label":       {"owner_id IS NULL OR owner_id = $me", "owner_id IS NULL OR owner_id = actor()"},
	"comment":     {"issue_id IN VISIBLE issue", "issue_id IN (SELECT id FROM issue)"},
	"issue_label": {"issue_id IN VISIBLE issue", "issue_id IN (SELECT id FROM issue)"},
}

const filterPageSize = 4

// filterWorld is an engine with lists and totals that take filters.
type filterWorld struct {
	*engine
	db  *database
	app *app.Database
}

// callsKey finds in a context the counter of the calls of [describing] that were made with it.
type callsKey struct{}

type describing struct{ feed.Database }

func countCall(ctx context.Context) {
	if calls, counts := ctx.Value(callsKey{}).(*atomic.Int64); counts {
		calls.Add(1)
	}
}

func (d describing) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	countCall(ctx)
	return d.Database.Read(ctx, f)
}

func (d describing) Unwrap() feed.Database { return d.Database }

func (d describing) Table(ctx context.Context, name row.Name) (*row.Table, error) {
	countCall(ctx)
	return d.Database.Table(ctx, name)
}

func newFilterWorld(t *testing.T, kind app.Kind, form ruleForm) *filterWorld {
	testenv.Slow(t)
	w := &filterWorld{app: app.NewDatabase(t, kind)}
	db := open(t, w.app)
	db.exec(filterDDL)
	w.db = db
	if form != handWritten {
		db.exec(createClientRole)
		db.exec(plainActor + "; CREATE FUNCTION projects() RETURNS SETOF integer STABLE SECURITY DEFINER LANGUAGE sql AS $$ " +
			strings.ReplaceAll(ownProjects, "$me", "actor()") + " $$")
		for table, rule := range filterRules {
			db.exec(fmt.Sprintf("GRANT SELECT ON %s TO colleague; ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON %[1]s USING (%s)", table, rule.policy))
		}
	}
	options := live.Options{Database: describing{db.Database}, Audit: -1, Debounce: time.Millisecond, Linger: -1, RowSecurity: clientRole}
	w.engine = &engine{t: t, Engine: run(t, options)}
	for table, rule := range filterRules {
		entity := live.Entity{Name: table, From: table, RowSecurity: true, EvaluatePolicies: form == evaluated}
		if form == handWritten {
			entity = live.Entity{Name: table, From: table, Visible: strings.ReplaceAll(rule.visible, "$me", "$actor.id")}
		}
		if table == "issue" {
			entity.Columns = append([]string{"project_id"}, issueFilterColumns...)
		}
		check(t, w.DeclareEntity(entity))
	}
	for name, where := range map[string]string{"ofProject": "project_id = $p", "all": ""} {
		junction := map[string]string{"ofProject": "VISIBLE issue_label", "all": "issue_label"}[name]
		check(t, w.DeclareOver("issue", query.Definition{
			Name: name, Where: where, Order: "id DESC", Page: query.Page{Size: filterPageSize},
			Filter: append([]string{"labels.id", "labels.name", "notes.minutes", "assignee.name"}, issueFilterColumns...),
			Sort:   []string{"priority", "due NULLS LAST", "title", "urgent", "id", "comments", "assignee.name nulls last"},
			Include: map[string]query.Include{
				"labels":   {Many: "label", Through: junction + " (issue_id, label_id)"},
				"notes":    {Many: "comment", By: "issue_id", Where: "minutes < 3"},
				"comments": {Count: "comment", By: "issue_id"},
				"assignee": {One: "person", By: "assignee_id"},
			},
		}, nil))
		total := query.Definition{Name: name + "Total", Where: where, Filter: issueFilterColumns, Values: map[string]string{"id": "count(*)"}}
		check(t, w.DeclareOver("issue", total, nil))
	}
	return w
}

func withFilters(t *testing.T, test func(*testing.T, *filterWorld)) {
	t.Parallel()
	for name, form := range map[string]ruleForm{"sqlite": handWritten, "postgres": handWritten, "translated": translated, "evaluated": evaluated} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kind := app.Postgres
			if name == "sqlite" {
				kind = app.SQLite
			}
			w := newFilterWorld(t, kind, form)
			test(t, w)
			for _, p := range w.RowSecurityPlans() {
				if p.Plan != string(form) {
					t.Errorf("%s is %s: %s", p.Entity, p.Plan, p.Reason)
				}
			}
		})
	}
}

// filteredView is a subscription, with the SQL that selects the same.
type filteredView struct {
	query, input string
	actor        int
	oracle       string
	entry        *live.Entry
}

func (w *filterWorld) randomView(r *rand.Rand) *filteredView {
	v := &filteredView{query: pick(r, "ofProject", "ofProject", "all"), actor: 1 + r.IntN(4)}
	maker, isTotal := &filterMaker{Rand: r, tests: 16, related: 2}, r.IntN(5) == 0
	if isTotal {
		maker.related = 0
	}
	filter, where := maker.filter("i", issueFilterColumns, 1)
	input := object{"filter": filter}
	where += " AND i.project_id IN (" + ownProjects + ")"
	if v.query == "ofProject" {
		input["p"] = 1 + v.actor/4
		where += fmt.Sprint(" AND i.project_id = ", input["p"])
	}
	if isTotal {
		v.query += "Total"
		v.oracle = "SELECT count(*) FROM issue i WHERE " + where
	} else {
		v.oracle = w.randomWindow(r, input, where)
	}
	v.oracle = strings.ReplaceAll(v.oracle, "$me", fmt.Sprint(v.actor))
	v.input = string(must(json.Marshal(input)))
	return v
}

// randomWindow adds a sort and a page window to an input, and returns the SQL of its rows. A cursor
// takes part in the order as a row of its own.
func (w *filterWorld) randomWindow(r *rand.Rand, input object, where string) string {
	sort := randomSort(r)
	input["sort"] = sort
	if sort == nil {
		sort = []string{"-id"}
	} else if !slices.Contains(sort, "id") && !slices.Contains(sort, "-id") {
		sort = append(slices.Clone(sort), "id")
	}
	reverse, from := r.IntN(4) == 0, object{}
	input["reverse"] = reverse
	var keys, ofCursor, order []string
	for i, signed := range sort {
		name, descends := strings.CutPrefix(signed, "-")
		values := map[string][]any{"id": {10, 25, 40}, "comments": {0, 1, 2}, "assignee.name": filterValues["name"]}[name]
		from[name] = pick(r, append(values, filterValues[name]...)...)
		literal := sqlLiteral(from[name])
		if name != "id" && name != "comments" && r.IntN(4) == 0 {
			from[name], literal = nil, "NULL"
		}
		keys = append(keys, fmt.Sprintf("%s AS k%d", sortOracles[name], i))
		ofCursor = append(ofCursor, literal)
		order = append(order, fmt.Sprint("k", i, map[bool]string{true: " DESC"}[descends != reverse]))
		if name == "due" || name == "assignee.name" {
			order[i] += map[bool]string{false: " NULLS LAST", true: " NULLS FIRST"}[reverse]
		}
	}
	rows := fmt.Sprintf("SELECT i.id AS id, %s FROM issue i WHERE %s", strings.Join(keys, ", "), where)
	after := "0"
	if r.IntN(3) == 0 {
		input["from"] = from
		rows += " UNION ALL SELECT 0, " + strings.Join(ofCursor, ", ")
		after = "(SELECT place FROM ranked WHERE id = 0)"
	}
	return fmt.Sprintf("WITH ranked AS (SELECT id, row_number() OVER (ORDER BY %s, id) AS place FROM (%s) r) SELECT id FROM ranked WHERE place > %s ORDER BY place LIMIT %d",
		strings.Join(order, ", "), rows, after, filterPageSize+1)
}

// current acquires a view if it has no entry or a migration has ended that, and lets it catch up.
func (w *filterWorld) current(v *filteredView) *live.Entry {
	for {
		if v.entry == nil || errors.Is(v.entry.Err(), live.ErrRedeclared) {
			var err error
			if v.entry, err = w.Acquire(w.t.Context(), v.query, json.RawMessage(v.input), json.RawMessage(claimsOf(v.actor))); err != nil {
				w.t.Fatalf("%s %s: %v", v.query, v.input, err)
			}
		}
		if _, _, err := v.entry.Mark().Wait(w.t.Context()); !errors.Is(err, live.ErrRedeclared) {
			check(w.t, err)
			return v.entry
		}
	}
}

// compare fails unless a view has the issues and labels of the database. It returns their number.
func (w *filterWorld) compare(v *filteredView, when string) (rows int) {
	en := w.current(v)
	want := w.app.Column(v.oracle)
	if got := idsOf(en); got != strings.Join(want, " ") {
		w.t.Fatalf("%s: %s %s for user %d has %q, want %q\n%s", when, v.query, v.input, v.actor, got, want, v.oracle)
	}
	if strings.HasSuffix(v.query, "Total") || len(want) == 0 {
		return 0
	}
	var got []string
	for _, issue := range rowsOf[struct {
		ID     int
		Labels []struct{ ID int }
	}](en) {
		for _, label := range issue.Labels {
			got = append(got, fmt.Sprint(10*issue.ID+label.ID))
		}
	}
	labels := w.app.Column(fmt.Sprintf(`SELECT 10 * issue_id + label_id FROM issue_label JOIN label ON id = label_id
		WHERE issue_id IN (%s) AND coalesce(owner_id, %d) = %[2]d`, strings.Join(want, ", "), v.actor))
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(labels))) {
		w.t.Fatalf("%s: %s %s for user %d has the labels %v, want %v", when, v.query, v.input, v.actor, got, labels)
	}
	return len(want)
}

// Random filters, sorts and cursors select what the database does, between random writes and
// revocations, and after migrations. TIDEWIRE_TEST_CONVERGENCE is the minutes of a longer run.
func TestFiltersSelectWhatTheDatabaseDoes(t *testing.T) {
	soak := testenv.Convergence(t)
	withFilters(t, func(t *testing.T, w *filterWorld) {
		r := testenv.Rand(t)
		views := make([]*filteredView, testenv.Size(12, 60))
		compared, withRows := 0, 0
		end := time.Now().Add(soak)
		for round := 0; round < testenv.Size(6, 20) || time.Now().Before(end); round++ {
			for i, v := range views {
				if v != nil && r.IntN(4) > 0 {
					continue
				}
				if v != nil {
					v.entry.Release()
				}
				views[i] = w.randomView(r)
				w.current(views[i])
			}
			var writes []string
			if round%10 == 3 {
				table := pick(r, "issue", "label")
				writes = append(writes, fmt.Sprintf("ALTER TABLE %s ADD COLUMN added%d integer", table, round))
				writes = append(writes, fmt.Sprintf("UPDATE %s SET added%d = 1 WHERE id < 3", table, round))
			}
			for range pick(r, 1, 4, 12) {
				writes = append(writes, randomIssueWrite(r))
			}
			for _, sql := range writes {
				w.db.exec(sql)
			}
			w.settle()
			for _, v := range views {
				compared++
				withRows += min(1, w.compare(v, fmt.Sprintf("round %d, after %q", round, writes)))
			}
		}
		t.Logf("%d results compared, %d of them lists with rows", compared, withRows)
		if withRows < compared/5 {
			t.Errorf("only %d of %d results had rows", withRows, compared)
		}
	})
}

func TestHiddenRowsAndColumnsChangeNoFilteredResult(t *testing.T) {
	withFilters(t, func(t *testing.T, w *filterWorld) {
		r := testenv.Rand(t)
		inputs := []string{
			`{"filter":{"cost":1}}`, `{"filter":{"nothing":1}}`, `{"sort":["cost"]}`, `{"filter":{"labels":{"some":{"owner_id":4}}}}`,
			`{"filter":{"labels":{"some":{"id":5}}}}`, `{"filter":{"labels":{"none":{"name":"ann"}}}}`, `{"filter":{"assignee":{"some":{"name":"bug"}}}}`,
		}
		for len(inputs) < 16 {
			filter, _ := (&filterMaker{Rand: r, tests: 16, related: 2}).filter("i", issueFilterColumns, 1)
			inputs = append(inputs, string(must(json.Marshal(object{"filter": filter, "sort": randomSort(r)}))))
		}
		answers := func() (all []string) {
			for _, input := range inputs {
				en, err := w.Acquire(t.Context(), "all", json.RawMessage(input), json.RawMessage(claimsOf(1)))
				if err != nil {
					all = append(all, err.Error())
					continue
				}
				all = append(all, fmt.Sprint(rowsOf[object](en)))
				en.Release()
			}
			return all
		}
		before := answers()
		w.db.exec(`UPDATE issue SET cost = 1;
			UPDATE issue SET state = 'open', priority = 1, title = 'alpha' WHERE project_id = 2;
			INSERT INTO issue (id, project_id, state) VALUES (100, 3, 'open');
			INSERT INTO issue_label SELECT id, 5 FROM issue WHERE TRUE ON CONFLICT DO NOTHING;
			UPDATE person SET name = 'bug' WHERE id = 4`)
		w.settle()
		for i, after := range answers() {
			if after != before[i] {
				t.Errorf("%s gave %s, and then %s", inputs[i], before[i], after)
			}
		}
		if hidden, missing := before[0], before[1]; strings.Replace(hidden, "cost", "nothing", 1) != missing {
			t.Errorf("a hidden column gives %q, and a missing one %q", hidden, missing)
		}
	})
}

// formNumber returns an input whose form differs for each number below 3^9.
func formNumber(n, value int) string {
	var tests []object
	for ; n > 0; n /= 3 {
		tests = append(tests, object{"priority": object{[]string{"lt", "gt", "not"}[n%3]: value}})
	}
	return string(must(json.Marshal(object{"p": 1, "filter": object{"or": tests, "labels": object{"none": object{"id": 9}}}, "sort": []string{"due"}})))
}

// The catalog is read with the context of the caller, and results with that of the engine.
func TestNewFormReadsNoCatalog(t *testing.T) {
	withFilters(t, func(t *testing.T, w *filterWorld) {
		related := `{"p":1,"filter":{"assignee":{"some":{}},"notes":{"none":{}}},"sort":["assignee.name","comments"]}`
		for i, input := range []string{formNumber(1, 2), formNumber(2, 7), related} {
			var calls atomic.Int64
			_, err := w.Acquire(context.WithValue(t.Context(), callsKey{}, &calls), "ofProject", json.RawMessage(input), json.RawMessage(claimsOf(1)))
			check(t, err)
			if compilesQuery := i == 0; (calls.Load() > 0) != compilesQuery {
				t.Errorf("form %d has read the catalog %d times", i, calls.Load())
			}
		}
	})
}

func TestFormsShareTheirRelatedRows(t *testing.T) {
	withBoard(t, live.Options{Audit: -1}, func(t *testing.T, b *board) {
		def := query.Definition{Name: "table", Where: "project_id = $p", Order: "id DESC", Limit: 20, Include: boardIncludes(), Filter: []string{"id", "labels.id"}}
		check(t, b.DeclareOver("issue", def, nil))
		b.open("table", `{"p":1,"filter":{"id":{"lt":999}}}`, 1)
		b.settle()
		tables := b.tablesRead(func() { b.open("table", `{"p":1,"filter":{"id":{"gt":390}}}`, 1) })
		if slices.ContainsFunc(tables, func(name string) bool { return name != "issue" && name != "member" }) {
			t.Errorf("a second form over the same issues has read %v", tables)
		}

		// The labels of another project do not concern a filter, even one that names no label.
		b.write(nil, "INSERT INTO issue VALUES (1000, 2, 'open', 1), (1001, 1, 'open', 1)")
		unlabelled := b.open("table", `{"p":1,"filter":{"labels":{"none":{}}}}`, 1)
		b.want(unlabelled, "1001")
		if spent := b.write([]*live.Entry{unlabelled}, "INSERT INTO issue_label VALUES (1000, 1)"); spent.statements > 0 {
			t.Errorf("a label in another project took %+v", spent)
		}
	})
}

func TestClosedFormsAreForgotten(t *testing.T) {
	w := newFilterWorld(t, app.SQLite, handWritten)
	var forms []weak.Pointer[query.Query]
	openAndClose := func(from, to int) {
		var users sync.WaitGroup
		var mu sync.Mutex
		for user := 1; user <= 2; user++ { // Both make and end each form at about the same time.
			users.Go(func() {
				for n := from; n < to; n++ {
					en := w.open("ofProject", formNumber(n, 2), user)
					mu.Lock()
					if len(forms) < 100 {
						forms = append(forms, weak.Make(en.Query()))
					}
					mu.Unlock()
					en.Release()
				}
			})
		}
		users.Wait()
	}
	openAndClose(1, testenv.Size(10, 500))
	before := heapBytes()
	count := testenv.Size(60, 10_000)
	openAndClose(1000, 1000+count)
	testenv.Eventually(t, "the end of the plans", func() bool {
		runtime.GC()
		return !slices.ContainsFunc(forms, func(q weak.Pointer[query.Query]) bool { return q.Value() != nil })
	})
	grown := heapBytes() - before
	t.Logf("%d forms have left %.0f bytes", count, grown)
	if grown > 1<<20 {
		t.Errorf("%d closed forms have left %.0f bytes", count, grown)
	}
}

func TestChangeSelectsOnlyItsProjectBesideTwelveOptionalInputs(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		def := query.Definition{Name: "optional", Where: "project_id = $p", Limit: 5, Input: map[string]query.Param{}}
		for i := range 12 {
			def.Where += fmt.Sprintf(" AND ($a%d IS NULL OR assignee_id <> $a%[1]d)", i)
			def.Input[fmt.Sprint("a", i)] = query.Param{Optional: true}
		}
		check(t, b.DeclareEntity(live.Entity{Name: "anyIssue", From: "issue"}), b.DeclareOver("anyIssue", def, nil))
		var entries []*live.Entry
		for project := range 20 {
			entries = append(entries, b.open("optional", fmt.Sprintf(`{"p":%d,"a%d":9}`, project, project%12), 1))
		}
		before := b.Stats().Candidates
		b.write(entries, "INSERT INTO issue VALUES (1000, 7, 'open', 1)")
		if selected := b.Stats().Candidates - before; selected != 1 || idsOf(entries[7]) != "1000" {
			t.Errorf("the change selected %d results, and its project has the rows %q", selected, idsOf(entries[7]))
		}
	})
}
