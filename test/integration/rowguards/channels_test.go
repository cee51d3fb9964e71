package rowguards_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	goclient "github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/wire"
)

const (
	forbidden   = wire.CodeTopicForbidden
	withStandby = `,"standby":true`
	removeBob   = `DELETE FROM members WHERE user_id = 'bob'`
	addBob      = `INSERT INTO members VALUES (7, 'bob', 'viewer')`
)

func TestAccessFollowsTheRowInBothDirections(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := start(t, db, tidewire.Options{})
		ann, bob, released := n.connect("ann"), n.connect("bob"), n.connect("bob")
		bob.subscribe("project.7", withStandby+`,"presence":{}`)
		bob.want("presence", "")
		released.subscribe("project.7", "")
		ann.subscribe("project.7", `,"presence":{"observe":true}`)
		ann.want("presence", "")

		db.Exec(removeBob)
		ended := must(bob.read())
		for ended.Type == "presence" {
			ended = must(bob.read())
		}
		if ended.Type != "unsubscribed" || ended.Code != forbidden || !ended.Standby {
			t.Fatalf("got %+v, want the end of the subscription with standby", ended)
		}
		if released.want("unsubscribed", forbidden).Standby {
			t.Error("a client that did not ask for standby has it")
		}
		for !slices.Contains(ann.want("presence", "").Leaves, "bob") {
		}

		db.Exec(addBob)
		bob.want("granted", "")
		bob.subscribe("project.7", withStandby)
		n.publish("project.7", "back")
		bob.wantData(`"back"`)
		released.wantNothing()
	})
}

func TestANewRequestSeesTheLastCommit(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := start(t, db, tidewire.Options{})
		n.publish("log.7", "secret")
		bob := n.connect("bob")
		for range 10 { // the check is cached from the second round on
			db.Exec(removeBob)
			bob.ask("log.7", `,"since":{"last":1}`)
			bob.want("refused", forbidden)
			db.Exec(addBob)
			bob.subscribe("log.7", `,"since":{"last":1}`)
			bob.wantData(`"secret"`)
			bob.send(`{"type":"unsubscribe","sid":"log.7"}`)
			bob.want("unsubscribed", "")
		}
	})
}

func TestAMissingRowLooksLikeAHiddenOne(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := start(t, db, tidewire.Options{})
		bob := n.connect("bob")
		var frames, bodies []string
		for _, name := range []string{"project.8", "project.9"} {
			bob.ask(name, withStandby)
			frames = append(frames, strings.ReplaceAll(string(bob.want("refused", forbidden).Encode()), name, ""))
			for _, path := range []string{"/v1/channels/" + name + "/events", "/v1/objects/" + name + "/log"} {
				status, text := n.request("GET", path, "bob", "")
				bodies = append(bodies, fmt.Sprint(status, text))
			}
		}
		if frames[0] != frames[1] || !slices.Equal(bodies[:2], bodies[2:]) || !strings.HasPrefix(bodies[1], "403") {
			t.Errorf("the responses differ, or allow it:\n%s\n%s", frames, bodies)
		}
		db.Exec(`INSERT INTO projects (id) VALUES (9); INSERT INTO members VALUES (9, 'bob', 'viewer')`)
		if f := bob.want("granted", ""); f.Channel != "project.9" {
			t.Errorf("granted %s, want project.9", f.Channel)
		}
	})
}

func TestAKeyHasOneSpelling(t *testing.T) {
	const id = "6f1c2b1e-0a52-4f0e-9d3b-7c5a1e9b2d44"
	onBoth(t, func(t *testing.T, db *app.Database) {
		opened := db.Open(app.OpenOptions{})
		uuid, folding := "uuid", "numeric"
		if opened.Engine().String() == "sqlite" {
			uuid, folding = "text COLLATE NOCASE", "text COLLATE RTRIM"
		}
		db.Exec(fmt.Sprintf(`CREATE TABLE pages (id %s, part %s, PRIMARY KEY (id, part)); INSERT INTO pages VALUES ('%s', '1')`, uuid, folding, id))
		n := startWith(t, opened, tidewire.Options{}, func(n *tidewire.Node) {
			declareProjects(t, n, isMember)
			check(t, n.Entity(tidewire.Entity{Name: "page", From: "pages"}),
				n.Channel("page.{part}.{id}", tidewire.ChannelOptions{Guard: tidewire.Public, Row: &tidewire.RowGuard{Entity: "page"}}))
		})
		ann := n.connect("ann")
		ann.subscribe("page.1."+id, "")
		for _, name := range []string{"page.1." + strings.ToUpper(id), "page.01." + id} {
			ann.ask(name, "")
			if f := must(ann.read()); f.Type != "refused" {
				t.Errorf("%s: got %+v, want a rejection", name, f)
			}
		}
		for name, reason := range map[string]string{"project.07": `as "7"`, "project.x": "not a value", "project.99999999999999999999": "key column id"} {
			ann.ask(name, withStandby)
			if f := ann.want("refused", wire.CodeChannelInvalid); !strings.Contains(f.Cause, reason) || f.Standby {
				t.Errorf("%s: got %+v, want the reason %s", name, f, reason)
			}
			if status, text := n.request("POST", "/v1/channels/"+name+"/messages", backendKey, `{"data":1}`); status != http.StatusBadRequest {
				t.Errorf("a backend published to %s: %d %s", name, status, text)
			}
		}
	})
}

func TestPublishingNeedsTheWriteCondition(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := start(t, db, tidewire.Options{})
		const publish = `{"type":"publish","channel":%q,"id":"%d","data":1,"echo":false}`
		ann, bob := n.connect("ann"), n.connect("bob")
		ann.send(publish, "log.7", 1)
		ann.want("refused", forbidden)
		ann.send(publish, "project.7", 2) // without a subscription
		ann.want("published", "")
		bob.subscribe("project.7", "")
		bob.send(publish, "project.7", 1)
		bob.want("refused", forbidden)

		db.Exec(`UPDATE members SET role = 'editor'`)
		bob.send(publish, "project.7", 2)
		bob.want("published", "")
		db.Exec(`UPDATE members SET role = 'viewer'`)
		attempts := 2
		testenv.Eventually(t, "the demotion", func() bool {
			attempts++
			bob.send(publish, "project.7", attempts)
			return must(bob.read()).Code == forbidden
		})
		n.publish("project.7", "still reads")
		bob.wantData(`"still reads"`)
	})
}

func TestAStalledFeedHoldsMessagesInOrder(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := start(t, db, tidewire.Options{})
		ann, bob := n.connect("ann"), n.connect("bob")
		ann.subscribe("project.7", "")
		ann.send(`{"type":"publish","channel":"project.7","data":0}`)
		ann.wantData("0")
		bob.subscribe("project.7", "")
		bob.subscribe("prices.7", "")
		events := n.open("GET", "/v1/channels/project.7/events", "bob", "")

		resume := n.feed.stall()
		defer resume()
		db.Exec(removeBob)
		n.publish("project.7", "secret")
		ann.send(`{"type":"publish","channel":"project.7","id":"a","data":"later"}`)
		ann.want("published", "")
		n.publish("prices.7", "without a barrier")
		bob.wantData(`"without a barrier"`)
		ann.wantNothing()

		resume()
		ann.wantData(`"secret"`)
		ann.wantData(`"later"`)
		bob.want("unsubscribed", forbidden)
		bob.want("unsubscribed", forbidden)
		if text := string(must(io.ReadAll(events.Body))); strings.Contains(text, "secret") || !strings.Contains(text, string(forbidden)) {
			t.Errorf("the event stream had:\n%s", text)
		}
	})
}

func TestMessagesBeyondTheQueueAreReportedOrReplayed(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	n := start(t, db, tidewire.Options{})
	live, kept := n.connect("ann"), n.connect("ann")
	live.subscribe("project.7", "")
	kept.subscribe("log.7", "")
	resume := n.feed.stall()
	defer resume()
	db.Exec(removeBob)
	const count = 30
	padded := func(i int) string { return fmt.Sprint(i, strings.Repeat(".", 50<<10)) }
	for i := range count {
		n.publish("project.7", padded(i))
		n.publish("log.7", padded(i))
	}
	resume()
	accounted, skipped := uint64(0), false
	for accounted < count {
		f := must(live.read())
		accounted += max(f.Count, 1)
		skipped = skipped || f.Type == "skipped"
	}
	if accounted != count || !skipped {
		t.Errorf("%d messages were delivered or reported as skipped (%v), want %d with some skipped", accounted, skipped, count)
	}
	for i := range count {
		kept.wantData(`"` + padded(i) + `"`)
	}
}

func TestWithoutTheDatabaseRowGuardsFailClosed(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	db := openSQLite(t)
	n := start(t, db, tidewire.Options{ReauthorizeInterval: 2 * time.Second})
	ann, bob := n.connect("ann"), n.connect("bob")
	ann.subscribe("project.7", withStandby)
	ann.subscribe("plain.7", "")
	bob.ask("project.8", withStandby)
	bob.want("refused", forbidden)
	resume, resumeReads := n.feed.stall(), n.feed.stallReads()
	defer resume()
	db.Exec(removeBob)
	for _, c := range []*client{ann, bob} {
		if f := c.want("unsubscribed", wire.CodeGuardFailed); f.RetryAfterMs == 0 || f.Standby {
			t.Errorf("got %+v, want a retry", f)
		}
	}
	ann.ask("project.7", "")
	ann.want("refused", wire.CodeGuardFailed)
	n.publish("plain.7", "unaffected")
	ann.wantData(`"unaffected"`)
	resume()
	resumeReads()
	testenv.Eventually(t, "a subscription", func() bool {
		ann.ask("project.7", "")
		return must(ann.read()).Type == "subscribed"
	})
}

func TestOtherClaimsAndReloadsAreFollowed(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{}, func(n *tidewire.Node) { declareProjects(t, n, "org = $actor.org") })
		reload := func(visible string) {
			next := must(tidewire.New(tidewire.Options{Database: n.feed, Logger: quiet, Judged: true}))
			declareProjects(t, next, visible)
			check(t, n.Redeclare(t.Context(), next, func(string) bool { return true }))
		}
		ann, eve := n.connect("ann/acme"), n.connect("eve/acme")
		ann.subscribe("project.7", withStandby)
		eve.subscribe("project.7", "")
		ann.send(`{"type":"auth","token":"ann/other"}`)
		types := []string{must(ann.read()).Type, must(ann.read()).Type}
		if !slices.Contains(types, "unsubscribed") {
			t.Fatalf("got %v, want the subscription to end", types)
		}

		reload("org = $actor.org AND id > 0")
		n.publish("project.7", "continues")
		eve.wantData(`"continues"`)

		reload(isMember)
		n.publish("project.7", "secret")
		eve.want("unsubscribed", forbidden)
		ann.want("granted", "")
	})
}

func TestDeclarationsAreRejectedWithTheReason(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	for reason, row := range map[string]tidewire.RowGuard{
		"entity is missing":       {},
		`no entity "nothing"`:     {Entity: "nothing"},
		"write is empty":          {Entity: "project", Write: " "},
		"not in the pattern":      {Entity: "project", Key: map[string]string{"id": "other"}},
		`"id" has no placeholder`: {Entity: "project"},
		`primary key of entity`:   {Entity: "project", Key: map[string]string{"id": "p", "name": "p"}},
		"must be at least 1s":     {Entity: "project", Key: map[string]string{"id": "p"}, Every: time.Millisecond},
		`"missing"`:               {Entity: "project", Key: map[string]string{"id": "p"}, Write: "missing = 1"},
	} {
		n := must(tidewire.New(tidewire.Options{Database: db.Open(app.OpenOptions{}), Logger: quiet, DrainWindow: -1}))
		check(t, n.Entity(tidewire.Entity{Name: "project", From: "projects"}))
		err := n.Channel("project.{p}", tidewire.ChannelOptions{Guard: tidewire.Public, Row: &row})
		if err == nil {
			ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
			err = n.Run(ctx)
			cancel()
		}
		if err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%+v: got %v, want the reason %s", row, err, reason)
		}
	}
	alone := must(tidewire.New(tidewire.Options{Logger: quiet}))
	err := alone.Object("a.{id}", tidewire.ObjectOptions{Row: &tidewire.RowGuard{Entity: "project"}})
	if err == nil || !strings.Contains(err.Error(), "no database") {
		t.Errorf("without a database: %v", err)
	}
}

func TestRowGuardsHaveALimitOfTheirOwn(t *testing.T) {
	t.Parallel()
	n := start(t, openSQLite(t), tidewire.Options{Limits: tidewire.Limits{RowGuards: 4, LiveQueries: 1}})
	ann, bob := n.connect("ann"), n.connect("bob")
	ann.subscribe("project.7", "")
	ann.subscribe("log.7", "") // shares the check
	ann.ask("project.8", withStandby)
	ann.want("refused", forbidden)
	ann.ask("project.9", "")
	ann.want("refused", wire.CodeSubscriptionLimit)
	bob.subscribe("project.7", "")
	ann.send(`{"type":"unsubscribe","sid":"project.8"}`)
	ann.want("unsubscribed", "")
	bob.send(`{"type":"unsubscribe","sid":"project.7"}`)
	bob.want("unsubscribed", "")
	ann.ask("project.9", "")
	ann.want("refused", forbidden)
	if status, text := n.request("GET", "/v1/queries/row%20guard%20of%20project", backendKey, ""); len(n.Queries()) > 0 || status != http.StatusNotFound {
		t.Errorf("the hidden query shows: %v, %d %s", n.Queries(), status, text)
	}
}

func TestObjectsFollowTheRow(t *testing.T) {
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := start(t, db, tidewire.Options{})
		const log = "/v1/objects/project.7/log"
		for token, want := range map[string]int{"ann": 200, "bob": 403, "eve": 403} {
			if status, text := n.request("POST", log, token, `{"text":"first"}`); status != want {
				t.Fatalf("%s appends: %d %s, want %d", token, status, text, want)
			}
		}
		events := bufio.NewReader(n.open("GET", log, "bob", "", "Accept", "text/event-stream").Body)
		for !strings.Contains(must(events.ReadString('\n')), "first") {
		}
		status, text := n.request("POST", "/v1/objects/project.7/channels/news/subscriptions", "bob", "")
		_, handle, _ := strings.Cut(text, `"subscription":"`)
		handle, _, _ = strings.Cut(handle, `"`)
		if status != 200 {
			t.Fatal(status, text)
		}
		polled := make(chan string)
		go func() {
			_, text := n.request("GET", "/v1/objects/project.7/subscriptions/"+handle+"?wait=30000", "bob", "")
			polled <- text
		}()

		resume := n.feed.stall()
		defer resume()
		db.Exec(removeBob)
		n.request("POST", log, backendKey, `{"text":"secret"}`)
		n.request("POST", "/v1/objects/project.7/channels/news/messages", backendKey, `{"text":"secret"}`)
		time.AfterFunc(100*time.Millisecond, resume) // Without the barrier, the texts arrive meanwhile.
		if rest := string(must(io.ReadAll(events))) + <-polled; strings.Contains(rest, "secret") {
			t.Errorf("the removed member got:\n%s", rest)
		}
		if status, text := n.request("GET", log, "bob", ""); status != http.StatusForbidden {
			t.Errorf("the removed member reads: %d %s", status, text)
		}
	})
}

func TestAnEarlierMessageArrivesBeforeUnsubscribe(t *testing.T) {
	t.Parallel()
	n := start(t, openSQLite(t), tidewire.Options{})
	bob := n.connect("bob")
	bob.subscribe("project.7", "")
	n.publish("project.7", "goodbye")
	must(n.Unsubscribe(t.Context(), "bob", "project.7"))
	bob.wantData(`"goodbye"`)
	bob.want("unsubscribed", forbidden)
}

func TestTheGoClientSubscribesWhenAccessIsGranted(t *testing.T) {
	t.Parallel()
	db := openSQLite(t)
	n := start(t, db, tidewire.Options{})
	c := must(goclient.New(goclient.Options{URL: n.url, Token: func(context.Context) (string, error) { return "eve", nil }, Logger: quiet}))
	go func() { _ = c.Run(t.Context()) }()
	rejected := make(chan wire.Code, 8)
	sub := must(c.Subscribe("project.7", goclient.SubscribeOptions{OnRefused: func(e *wire.Error) { rejected <- e.Code }}))
	for range 2 {
		if code := <-rejected; code != forbidden {
			t.Fatalf("rejected with %s", code)
		}
		db.Exec(`INSERT INTO members VALUES (7, 'eve', 'viewer')`)
		testenv.Eventually(t, "the subscription, before the client's own retry", sub.Live)
		db.Exec(`DELETE FROM members WHERE user_id = 'eve'`)
	}
}
