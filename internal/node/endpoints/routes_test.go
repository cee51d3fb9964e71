package endpoints

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRouteNamesHaveNoValues(t *testing.T) {
	values := map[string]bool{}
	collectTexts([]any{"Acme", []any{"red", "ünal"}, 7, ""}, values)
	for path, want := range map[string]string{
		"":                       unnamedRoute,
		"/":                      "/",
		"/api/v1/task-lists/":    "/api/v1/task-lists/",
		"/oauth2/2fa/_data.json": "/oauth2/2fa/_data.json",
		"/übersicht":             "/übersicht",
		"/teams/7/tasks":         "/teams/:id/tasks",
		"/teams/-12":             "/teams/:id",
		"/teams/acme/tags/red":   "/teams/:id/tags/:id",
		"/users/%C3%BCnal":       "/users/:id",
		"/users/ann@example.com": "/users/:id",
		"/tasks/1,2,3":           "/tasks/:id",
		"/tasks/ENG-42":          "/tasks/:id",
		"/days/2027-01-08":       "/days/:id",
		"/tasks?token=a":         "/:id",
		"/a\nb":                  "/:id",

		"/f/3f2504e0-4f89-41d3-9a0c-0305e82c3301": "/f/:id",
		"/f/clh3am8ye0000qwer5tyuiopa":            "/f/:id",
		"/f/tzaxxatyheylgvmhksqpwbcd":             "/f/:id",
		"/f/VStGXRx_ZjdHiB-myT":                   "/f/:id",

		"/teams/{team}/{tab?}/{post:slug}":        "/teams/{team}/{tab?}/{post:slug}",
		"/teams/:teamId/[id]/[[...slug]]/*":       "/teams/:teamId/[id]/[[...slug]]/*",
		"/api/trpc/b.get,a.list,b.get":            "/api/trpc/a.list,b.get",
		"/api/trpc/workspace.listProjectsForTeam": "/api/trpc/workspace.listProjectsForTeam",
	} {
		if got := routeName(url.PathEscape(path), values); got != want {
			t.Errorf("routeName(%q) = %q, want %q", path, got, want)
		}
	}
	if got := routeName(strings.Repeat("/a", 50_000), nil); len(got) > 520 {
		t.Errorf("a name has %d bytes", len(got))
	}
}

func TestATemplateStaysAsItIs(t *testing.T) {
	for template, want := range map[string]string{
		"/admin/groups/edit/{pk}/":       "/admin/groups/edit/{pk}/",
		"/api/2027-01/(:locale)/b,a/%41": "/api/2027-01/(:locale)/b,a/%41",
		"/a\nb":                          "/a b",
	} {
		in := &request{}
		if err := json.Unmarshal([]byte(`{"statements": [{"params": ["admin"]}]}`), in); err != nil {
			t.Fatal(err)
		}
		in.identify(http.Header{routeHeader: {url.PathEscape(template)}, "Tidewire-Template": {"1"}})
		if in.route != want {
			t.Errorf("the route of %q is %q, want %q", template, in.route, want)
		}
	}
}

func TestAListOfAllRowsGetsNoAdviceAboutATenant(t *testing.T) {
	d := newDraft(withTables().tables)
	d.add("SELECT * FROM tasks", nil)
	if reads := readsOf(d); len(reads) != 1 || strings.Contains(reads[0].Fix, "team_id") {
		t.Errorf("the reads are %+v", reads)
	}
}

func TestRecordKeepsTheRoutesThatWereUsedLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var record Record
		use := func(name string) {
			time.Sleep(time.Second)
			record.update(routeID(name), func(r *Route) { r.Name = name })
		}
		for i := range 2 * maxRoutes {
			use("/busy")
			use(fmt.Sprint("/rare", i))
		}
		if got := len(record.Routes()); got != maxRoutes {
			t.Errorf("%d routes, want %d", got, maxRoutes)
		}
		if record.nameOf(routeID("/busy")) == "" || record.nameOf(routeID("/rare0")) != "" {
			t.Errorf("the routes are %v", record.Routes())
		}
	})
}

func TestARouteWhoseViewersWaitLongGetsAFinding(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		due      state
		waited   time.Duration
		findings int
	}{{dueByKey, 9 * time.Second, 0}, {dueByKey, 11 * time.Second, 1}, {dueWide, time.Minute, 1}, {dueUnsure, time.Minute, 0}} {
		var record Record
		sub := &subscription{state: c.due}
		sub.route.Store(routeID("/tasks"))
		record.update(routeID("/tasks"), func(r *Route) { r.Name = "/tasks" })
		record.noteSignal(sub, sub.dueAt.add(c.waited))
		if got := record.Routes()[0].WaitMs; got != float64(c.waited.Milliseconds()) {
			t.Errorf("the wait is %v ms, want %s", got, c.waited)
		}
		if got := record.notes.count(codeWaits); got != c.findings {
			t.Errorf("%d findings after %s in the state %d, want %d", got, c.waited, c.due, c.findings)
		}
	}
}
