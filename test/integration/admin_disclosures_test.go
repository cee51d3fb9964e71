package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	goclient "github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/admin"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// hugeAccount is rounded by whoever parses it as a float.
const hugeAccount = "9007199254740993"

// openDeals starts a node on which Ann follows the archived deals of the huge account, and Bob all
// deals of account 2. The database sorts them, so a new deal has its list read again.
func openDeals(t *testing.T, db *app.Database) (*server, *goclient.Client) {
	db.Exec(`CREATE TABLE deals (id integer PRIMARY KEY, account bigint, state text, region text, title text);
		INSERT INTO deals VALUES (1, ` + hugeAccount + `, 'archived', 'eu', 'a'), (2, ` + hugeAccount + `, 'open', 'eu', 'b'), (3, 2, 'open', 'eu', 'c')`)
	authenticate := func(r *http.Request) (*tidewire.Grant, error) {
		claims := map[string]any{"region": "eu", "upstream": "a secret of the token"}
		return &tidewire.Grant{Actor: tidewire.Actor{ID: r.Header.Get("User"), Claims: claims}}, nil
	}
	options := tidewire.Options{Database: db.Open(app.OpenOptions{}), Backend: operatorKeys, Authenticate: authenticate}
	s := start(t, options,
		func(n *tidewire.Node) error {
			return n.Entity(tidewire.Entity{Name: "deal", From: "deals", Visible: "region = $actor.region", Write: "TRUE", Writable: []string{"title"}})
		},
		func(n *tidewire.Node) error {
			def := query.Definition{Name: "deals", Where: "account = $account AND lower(title) <> 'it''s $1 or ?1'", Filter: []string{"state"}}
			return n.Query(tidewire.Query{Definition: def, Entity: "deal", Guard: tidewire.Authenticated})
		},
		func(n *tidewire.Node) error {
			rename := &tidewire.Write{Entity: "deal", Update: map[string]any{"title": "$title"}}
			return n.Mutation(tidewire.Mutation{Name: "rename", Guard: tidewire.Authenticated, Write: rename})
		},
		func(n *tidewire.Node) error {
			rename := &tidewire.Write{Entity: "deal", Where: "account = $account", Update: map[string]any{"title": "$title"}}
			return n.Mutation(tidewire.Mutation{Name: "renameAll", Guard: tidewire.Authenticated, Write: rename})
		},
		func(n *tidewire.Node) error {
			return n.Query(tidewire.Query{Definition: query.Definition{Name: "all"}, Entity: "deal", Guard: tidewire.Authenticated})
		})
	follow := func(user, input string) *goclient.Client {
		c := app.Connect(t, goclient.Options{URL: s.http.URL, Header: http.Header{"User": {user}}})
		deals, err := c.Query("deals", json.RawMessage(input), goclient.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the deal of "+user, func() bool { return len(deals.Rows()) == 1 })
		return c
	}
	follow("bob", `{"account":2}`)
	return s, follow("ann", `{"account":`+hugeAccount+`,"filter":{"state":"archived"}}`)
}

// An operator finds the account whose list is read again, and gets SQL that returns that list.
func TestAdminAPIListsExpensiveResults(t *testing.T) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		s, _ := openDeals(t, db)
		db.Exec("INSERT INTO deals VALUES (4, " + hugeAccount + ", 'archived', 'eu', 'd')")
		results := adminList[admin.Result](s, "GET", "/v1/queries/deals/results").Items
		at := slices.IndexFunc(results, func(r admin.Result) bool { return r.Actor == "ann" })
		if len(results) != 2 || at < 0 || results[0].ReadMs < results[1].ReadMs {
			t.Fatalf("results = %+v, want those of Ann and Bob, the more expensive first", results)
		}
		anns := results[at]
		if !strings.Contains(anns.Input, hugeAccount) || anns.Subscribers != 1 || anns.Reads == 0 || anns.ReadMs <= 0 {
			t.Errorf("Ann's result = %+v, want her input, one subscriber and a cost", anns)
		}
		if ids := db.Column("SELECT id FROM (" + anns.SQL + ") shown"); fmt.Sprint(ids) != "[1 4]" {
			t.Errorf("%s returns %v, want [1 4]", anns.SQL, ids)
		}
		if resp, _ := s.call("GET", "/v1/queries/dels/results", "read", ""); resp.StatusCode != http.StatusNotFound {
			t.Errorf("an unknown query has status %d, want 404", resp.StatusCode)
		}
	})
}

// An operator takes Ann's subscription to explain, which says that her filter hides the open deal.
func TestAdminAPIShowsWhatExplainNeeds(t *testing.T) {
	t.Parallel()
	s, _ := openDeals(t, app.NewDatabase(t, app.SQLite))
	sub := adminList[admin.Connection](s, "GET", "/v1/actors/ann").Items[0].Subscriptions[0]
	if want := `{"id":"ann","claims":{"region":"eu"}}`; sub.AsActor != want {
		t.Errorf("asActor = %s, want %s", sub.AsActor, want)
	}
	for key, want := range map[string]string{"1": `"reason":"shown"`, "2": `"reason":"predicate"`} {
		params := url.Values{"actor": {sub.AsActor}, "input": {sub.ShownInput}, "row": {key}}
		if _, body := s.call("GET", "/v1/queries/deals/explain?"+params.Encode(), "read", ""); !strings.Contains(body, want) {
			t.Errorf("deal %s: %s, want %s", key, body, want)
		}
	}
}

// The keys of rows and of groups are texts that look like JSON, and the guards need a user.
func TestExplainReportsGuardsAndReadsTextKeys(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	db.Exec(`CREATE TABLE codes (id text PRIMARY KEY, kind text); INSERT INTO codes VALUES ('42', '7'), ('true', '7')`)
	s := start(t, tidewire.Options{Database: db.Open(app.OpenOptions{}), Backend: operatorKeys},
		func(n *tidewire.Node) error {
			return n.Entity(tidewire.Entity{Name: "code", From: "codes", Visible: "TRUE"})
		},
		func(n *tidewire.Node) error {
			return n.Query(tidewire.Query{Definition: query.Definition{Name: "codes"}, Entity: "code", Guard: tidewire.Authenticated})
		},
		func(n *tidewire.Node) error {
			def := query.Definition{Name: "kinds", Group: []string{"kind"}, Values: map[string]string{"n": "count(*)"}}
			return n.Query(tidewire.Query{Definition: def, Entity: "code", Guard: tidewire.Authenticated})
		})
	for _, c := range []struct{ query, actor, key, reason, guard string }{
		{"codes", "ann", `42`, "shown", ""},
		{"codes", "ann", `"42"`, "shown", ""},
		{"codes", "ann", `true`, "shown", ""},
		{"codes", "ann", `43`, "no row", ""},
		{"codes", "", `42`, "shown", "the query's guard rejects this actor"},
		{"kinds", "ann", `7`, "shown", ""},
		{"kinds", "ann", `42`, "computed", ""},
	} {
		params := url.Values{"actor": {`{"id":"` + c.actor + `"}`}, "row": {c.key}}
		_, body := s.call("GET", "/v1/queries/"+c.query+"/explain?"+params.Encode(), "read", "")
		var got struct{ Reason, Guard string }
		if err := json.Unmarshal([]byte(body), &got); err != nil || got.Reason != c.reason || got.Guard != c.guard {
			t.Errorf("%+v: got %s", c, body)
		}
	}
}

// A where that matches more rows than a write names may have changed any row of its entity.
func TestAdminAPIListsWritesWithAWhere(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.SQLite)
	s, ann := openDeals(t, db)
	db.Exec(`WITH RECURSIVE n (i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 200)
		INSERT INTO deals SELECT i, 9, 'open', 'eu', 'many' FROM n`)
	for _, account := range []int{2, 9} {
		answer, err := ann.Mutate(t.Context(), "renameAll", map[string]any{"account": account, "title": "new"}, goclient.MutateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := json.Marshal(answer); strings.Contains(string(text), "150") {
			t.Errorf("the response %s has the keys of the rows", text)
		}
	}
	for filter, want := range map[string]string{
		"entity=deal&row=3":   "[[{deal }] [{deal 3}]]",
		"entity=deal&row=150": "[[{deal 150}]]",
		"entity=deal&row=200": "[[{deal }]]",
	} {
		var got [][]admin.WrittenRow
		for _, w := range adminList[admin.Write](s, "GET", "/v1/writes?"+filter).Items {
			got = append(got, w.Rows)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("/v1/writes?%s = %v, want %s", filter, got, want)
		}
	}
}

func renameDeal(ctx context.Context, s *server, actor, key string, id int) error {
	input := map[string]any{"id": id, "title": "a secret title"}
	who := tidewire.Actor{ID: actor, Claims: map[string]any{"region": "eu"}}
	_, err := s.Mutate(ctx, who, "rename", input, tidewire.MutateOptions{Key: key})
	return err
}

// Ann and Bob rename deals. A repetition and a rejected write are not listed as applied.
func TestAdminAPIListsWhoChangedARow(t *testing.T) {
	t.Parallel()
	s, ann := openDeals(t, app.NewDatabase(t, app.SQLite))
	if _, err := ann.Mutate(t.Context(), "rename", map[string]any{"id": 1, "title": "a secret title"}, goclient.MutateOptions{}); err != nil {
		t.Fatal(err)
	}
	for i, id := range []int{3, 1, 1, 99} {
		if err := renameDeal(t.Context(), s, "bob", fmt.Sprint("rename-of-deal-", id), id); (err != nil) != (id == 99) {
			t.Fatalf("write %d: %v", i, err)
		}
	}
	for filter, want := range map[string]string{
		"":                   "bob:1 bob:3 ann:1",
		"?entity=deal&row=1": "bob:1 ann:1",
		"?row=%221%22":       "bob:1 ann:1",
		"?actor=bob&limit=1": "bob:1",
		"?entity=deal&row=2": "",
	} {
		var got []string
		for _, w := range adminList[admin.Write](s, "GET", "/v1/writes"+filter).Items {
			got = append(got, w.Actor+":"+strings.Trim(w.Rows[0].Key, `"`))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("/v1/writes%s = %v, want %s", filter, got, want)
		}
	}
	if _, body := s.call("GET", "/v1/writes?entity=deals", "admin", ""); !strings.Contains(body, "no entity is named") {
		t.Errorf("writes of a table's name = %s, want an error", body)
	}
	if _, body := s.call("GET", "/v1/writes", "admin", ""); strings.Contains(body, "secret") {
		t.Errorf("writes = %s, want no values", body)
	}
}

// Only the roles read and admin see inputs, SQL and keys, and each such read is audited.
func TestAdminAPIDisclosesOnlyToReaders(t *testing.T) {
	t.Parallel()
	s, _ := openDeals(t, app.NewDatabase(t, app.SQLite))
	if err := renameDeal(t.Context(), s, "bob", "the-only-rename-key", 3); err != nil {
		t.Fatal(err)
	}
	for path, data := range map[string]string{"/v1/actors/ann": "archived", "/v1/queries/deals/results": hugeAccount, "/v1/writes": `"key":`} {
		for role, sees := range map[string]bool{"backend": false, "view": false, "read": true, "admin": true} {
			_, body := s.call("GET", path, role, "")
			isAudit := func(e admin.Event) bool { return e.Actor == role && e.Name == path }
			audited := slices.ContainsFunc(adminList[admin.Event](s, "GET", "/v1/audit").Items, isAudit)
			if strings.Contains(body, data) != sees || audited != sees || strings.Contains(body, "secret") {
				t.Errorf("%s as %s = %s; audited: %t; want data and an audit: %t", path, role, body, audited, sees)
			}
		}
	}
}

// A write waits for a lock. Only a reader sees its input.
func TestAdminAPIShowsTheInputOfASlowOperation(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.Postgres)
	s, ann := openDeals(t, db)
	lock := db.Begin("UPDATE deals SET title = ''")
	done := make(chan error)
	go func() {
		_, err := ann.Mutate(t.Context(), "rename", map[string]any{"id": 1, "title": "typed by Ann"}, goclient.MutateOptions{})
		done <- err
	}()
	testenv.Eventually(t, "the input", func() bool {
		_, body := s.call("GET", "/v1/operations", "read", "")
		return strings.Contains(body, "typed by Ann")
	})
	if _, body := s.call("GET", "/v1/operations", "view", ""); !strings.Contains(body, "rename") || strings.Contains(body, "typed") {
		t.Errorf("operations as view = %s, want the write without its input", body)
	}
	if err := errors.Join(lock.Rollback(), <-done); err != nil {
		t.Fatal(err)
	}
	isAudit := func(e admin.Event) bool { return e.Actor == "read" && e.Name == "/v1/operations" }
	if !slices.ContainsFunc(adminList[admin.Event](s, "GET", "/v1/audit").Items, isAudit) || strings.Contains(s.logs.String(), "typed") {
		t.Errorf("the read is not audited, or the log has the input:\n%s", s.logs)
	}
}
