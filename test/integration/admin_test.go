package integration_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/finding"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/admin"
	"github.com/tidewire/tidewire/internal/testenv"
)

var operatorKeys = auth.NewAPIKeys(map[string]auth.Identity{
	"admin":   {Subject: "admin", Claims: map[string]any{access.RoleClaim: access.RoleAdmin}},
	"read":    {Subject: "read", Claims: map[string]any{access.RoleClaim: access.RoleRead}},
	"backend": {Subject: "backend"},
	"view":    {Subject: "view", Claims: map[string]any{access.RoleClaim: access.RoleView}},
})

// adminList repeats a request until every node has replied in time.
func adminList[T any](s *server, method, path string) (l admin.List[T]) {
	s.t.Helper()
	testenv.Eventually(s.t, path, func() bool {
		_, body := s.call(method, path, "admin", "")
		l = admin.List[T]{}
		return json.Unmarshal([]byte(body), &l) == nil && !l.Partial
	})
	return l
}

func adminPages[T any](s *server, path string) (all []T) {
	for after := ""; ; {
		page := adminList[T](s, "GET", path+"?limit=2&after="+after)
		all = append(all, page.Items...)
		if after = page.Next; after == "" || len(all) > 100 {
			return all
		}
	}
}

func TestAdminAPICoversTheCluster(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 2, tidewire.Options{Backend: operatorKeys, Authenticate: bearer})
	near := nodes[0]
	adminList[admin.Event](near, "POST", "/v1/trace?actor=u9")
	var far *client
	for i := range 10 {
		far = nodes[i%2].connectAs(fmt.Sprint("ok-u", i))
		far.subscribe("s", fmt.Sprint("open.", i/2))
	}
	var channels, actors []string
	for _, c := range adminPages[admin.Channel](near, "/v1/channels") {
		channels = append(channels, fmt.Sprint(c.Name, "=", c.Members))
	}
	for _, c := range adminPages[admin.Connection](near, "/v1/connections") {
		actors = append(actors, c.Actor)
	}
	slices.Sort(actors)
	if got := fmt.Sprint(channels, actors); got != "[open.0=2 open.1=2 open.2=2 open.3=2 open.4=2] [u0 u1 u2 u3 u4 u5 u6 u7 u8 u9]" {
		t.Errorf("listed %s", got)
	}
	if got := adminList[admin.Connection](near, "GET", "/v1/connections?channel=open.3").Items; len(got) != 2 {
		t.Errorf("subscribers = %+v, want 2", got)
	}
	trace := adminList[admin.Event](near, "GET", "/v1/trace?actor=u9").Items
	if len(trace) != 4 || trace[0].Type != "subscribed" {
		t.Fatalf("trace = %+v, want hello, welcome, subscribe and subscribed", trace)
	}
	adminList[admin.Connection](near, "DELETE", "/v1/connections/"+trace[0].Connection)
	far.wantClose(1012)

	nodes[1].deaf.Store(true)
	for path, want := range map[string]string{"channels": `"subscribers":1`, "nodes": `"reachable":false`, "findings": "NODE_UNREACHABLE"} {
		if _, body := near.call("GET", "/v1/"+path, "view", ""); !strings.Contains(body, want) || !strings.Contains(body, `"partial":true`) {
			t.Errorf("%s = %s, want a partial result with %s", path, body, want)
		}
	}
	nodes[1].deaf.Store(false)
	if got := adminList[finding.Finding](near, "GET", "/v1/findings").Items; len(got) != 0 {
		t.Errorf("findings = %+v, want none", got)
	}
}

func TestAdminAPIReportsMutations(t *testing.T) {
	t.Parallel()
	a := openNotes(t, tidewire.Options{Backend: operatorKeys})
	for i, text := range []string{"fine", "", "broken"} {
		a.mutate("/newNote", "ok-user", fmt.Sprint("idempotency-key-", i), fmt.Sprintf(`{"input":{"text":%q}}`, text))
	}
	for path, want := range map[string]string{
		"mutations": `[{"name":"addNote","calls":3,"rejected":1,"failed":1,`, "findings": "MUTATION_FAILING", "rejections": "MUTATION_REFUSED",
	} {
		if _, body := a.call("GET", "/v1/"+path, "view", ""); !strings.Contains(body, want) || strings.Contains(body, "secret") {
			t.Errorf("%s = %s, want %s and no error text", path, body, want)
		}
	}
	if _, body := a.call("GET", "/v1/rejections?type=mutate", "admin", ""); !strings.Contains(body, "the secret reason") {
		t.Errorf("rejections = %s, want the error text", body)
	}
}
