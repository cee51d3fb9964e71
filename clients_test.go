package tidewire

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A clientRule is what every kind of connected client must do. Ann is signed in with the
// credential "laptop".
type clientRule struct {
	name    string
	options Options
	// except names a kind that the rule does not concern.
	except string
	test   func(t *testing.T, a *clientApp, k clientKind)
}

// endsAfter is the test of a revocation: once it returns, Ann's client gets nothing more, while
// Bob's goes on.
func endsAfter(revoke func(t *testing.T, a *clientApp)) func(*testing.T, *clientApp, clientKind) {
	return func(t *testing.T, a *clientApp, k clientKind) {
		a.signIn("of-bob", "bob")
		ann, bob := a.follow(k, "laptop"), a.follow(k, "of-bob")
		revoke(t, a)
		a.publish("secret")
		bob.wantText("secret")
		ann.wantEnd("secret")
	}
}

func (a *clientApp) reauthorizeAnn() {
	a.t.Helper()
	a.check(a.node.Reauthorize(a.t.Context(), "ann"))
}

var clientRules = []clientRule{
	{name: "logout", test: endsAfter(func(_ *testing.T, a *clientApp) {
		a.signOut("laptop")
		a.reauthorizeAnn()
	})},
	{name: "logout on another node", test: endsAfter(func(t *testing.T, a *clientApp) {
		a.signOut("laptop")
		a.check(a.peer.Reauthorize(t.Context(), "ann"))
	})},
	{name: "logout of another session", test: func(_ *testing.T, a *clientApp, k clientKind) {
		a.signIn("phone", "ann")
		laptop := a.follow(k, "laptop")
		a.signOut("phone")
		a.reauthorizeAnn()
		a.publish("news")
		laptop.wantText("news")
	}},
	{name: "logout during authentication", test: func(t *testing.T, a *clientApp, k clientKind) {
		loggedOut := make(chan error, 1)
		a.mu.Lock()
		a.authenticated = func() {
			a.signOut("laptop")
			loggedOut <- a.node.Reauthorize(t.Context(), "ann")
		}
		a.mu.Unlock()
		ann := k.open(a, "laptop", 1)
		a.check(<-loggedOut)
		a.publish("secret")
		ann.wantEnd("secret")
	}},
	{name: "session of another actor", test: endsAfter(func(_ *testing.T, a *clientApp) {
		a.signIn("laptop", "eve")
		a.reauthorizeAnn()
	})},
	{name: "claims that the guard denies", test: endsAfter(func(_ *testing.T, a *clientApp) {
		a.change("laptop", func(l *login) { l.role = "banned" })
		a.reauthorizeAnn()
	})},
	{name: "claims that hide the row", test: func(_ *testing.T, a *clientApp, k clientKind) {
		ann := a.follow(k, "laptop")
		a.change("laptop", func(l *login) { l.org = "other" })
		a.reauthorizeAnn()
		a.publish("secret")
		if k.subject == "query" { // A query goes on, with the rows of the other organization.
			a.exec(`INSERT INTO pages VALUES (4, 'other', 'welcome to the other')`)
			ann.ends = func(message string) bool { return strings.Contains(message, "welcome to the other") }
		}
		ann.wantEnd("secret")
	}},
	{name: "claims that change nothing", test: func(_ *testing.T, a *clientApp, k clientKind) {
		ann := a.follow(k, "laptop")
		a.change("laptop", func(l *login) { l.role = "owner" })
		a.reauthorizeAnn()
		a.publish("news")
		ann.wantText("news")
	}},
	{name: "guard that fails at first", options: Options{ReauthorizeInterval: 3 * time.Second}, test: func(_ *testing.T, a *clientApp, k clientKind) {
		ann := a.follow(k, "laptop")
		a.change("laptop", func(l *login) { l.role = "banned" })
		a.mu.Lock()
		a.guardFailures = 1
		a.mu.Unlock()
		a.reauthorizeAnn()
		ann.wantEnd("no text")
	}},
	{name: "expiry", options: Options{ReauthorizeInterval: 3 * time.Second}, test: func(_ *testing.T, a *clientApp, k clientKind) {
		a.change("laptop", func(l *login) {
			l.token = true
			l.lifetime = time.Second
		})
		k.open(a, "laptop", 1).wantEnd("no text")
	}},
	{name: "refreshed grant that expires sooner", options: Options{ReauthorizeInterval: 3 * time.Second}, test: func(_ *testing.T, a *clientApp, k clientKind) {
		ann := a.follow(k, "laptop")
		a.change("laptop", func(l *login) {
			l.token = true
			l.lifetime = time.Millisecond
		})
		a.reauthorizeAnn()
		ann.wantEnd("no text")
	}},
	{name: "revoked key", test: endsAfter(func(_ *testing.T, a *clientApp) {
		a.change("laptop", func(l *login) { l.revoked = true })
		a.node.DisconnectRevoked()
	})},
	{name: "disconnect", test: endsAfter(func(t *testing.T, a *clientApp) {
		var result struct{ Closed int }
		a.call(http.MethodPost, "/v1/actors/ann/disconnect", "", &result)
		if result.Closed != 1 {
			t.Errorf("closed = %d, want 1", result.Closed)
		}
	})},
	{name: "disconnect on another node", test: endsAfter(func(t *testing.T, a *clientApp) {
		_, err := a.peer.Disconnect(t.Context(), "ann")
		a.check(err)
	})},
	{name: "listing", test: testListing},
	{name: "hold", test: func(_ *testing.T, a *clientApp, k clientKind) {
		ann := a.follow(k, "laptop")
		release := a.node.holders.HoldAll()
		a.publish("news")
		release()
		ann.wantText("news")
	}},
	{name: "revocation during a hold", test: func(_ *testing.T, a *clientApp, k clientKind) {
		a.signIn("of-bob", "bob")
		ann := a.follow(k, "laptop")
		release := a.node.holders.HoldAll()
		bob := a.follow(k, "of-bob") // The hold is only for those who were there.
		a.publish("secret")
		bob.wantText("secret")
		a.change("laptop", func(l *login) { l.role = "banned" })
		a.reauthorizeAnn()
		release()
		ann.wantEnd("secret")
	}},
	{name: "commands that may have been missed", test: func(_ *testing.T, a *clientApp, k clientKind) {
		ann := a.follow(k, "laptop")
		a.node.spread()
		ann.wantEnd("no text")
	}},
	{name: "commands that were missed", test: func(_ *testing.T, a *clientApp, k clientKind) {
		ann := a.follow(k, "laptop")
		a.node.missedOrders()
		a.publish("secret")
		ann.wantEnd("secret")
	}},
	{name: "share of an address", options: Options{Limits: Limits{RowGuards: 4}}, except: "query", test: testShareOfAnAddress},
}

func testListing(t *testing.T, a *clientApp, k clientKind) {
	a.signIn("of-bob", "bob")
	ann := a.follow(k, "laptop")
	a.follow(k, "of-bob")
	listed := a.list("/v1/connections?actor=ann")
	if len(listed) != 1 {
		t.Fatalf("ann has the connections %+v, want one", listed)
	}
	c := listed[0]
	if c.Actor != "ann" || c.Protocol != k.protocol || c.SubscriptionCount != 1 || c.Since.IsZero() {
		t.Errorf("listed as %+v, want ann over %s with one subscription", c, k.protocol)
	}
	for _, path := range []string{"/v1/connections/" + c.ID, "/v1/actors/ann"} {
		shown := a.list(path)
		if len(shown) != 1 || len(shown[0].Subscriptions) != 1 {
			t.Fatalf("%s shows %+v, want one connection with one subscription", path, shown)
		}
		name, _ := shown[0].Subscriptions[0][k.subject].(string)
		if !strings.HasPrefix(name, "page") || !slices.Equal(shown[0].Claims, []string{"org", "role"}) {
			t.Errorf("%s shows %+v, want the %s and the names of the claims", path, shown[0], k.subject)
		}
	}
	a.call(http.MethodDelete, "/v1/connections/"+c.ID, "", nil)
	a.publish("secret")
	ann.wantEnd("secret")
}

// testShareOfAnAddress takes an address's half of the row guards with a channel and a stream. No
// kind of client gets a further one for being anonymous in another way. Queries take none.
func testShareOfAnAddress(t *testing.T, a *clientApp, k clientKind) {
	a.signIn("of-nobody", "")
	a.call(http.MethodPut, "/v1/durable-streams/page.3", "", nil)
	channel, stream := clientKinds[0], clientKinds[3]
	channel.open(a, "of-nobody", 2).wantText(channel.ready)
	stream.open(a, "of-nobody", 3).wantText(stream.ready)
	a.publish("news")
	third := k.open(a, "of-nobody", 1)
	third.ends = func(message string) bool { return k.ready != "" && strings.Contains(message, k.ready) }
	if !third.awaitText("limits.row_guards") {
		t.Errorf("a third row guard of one address was allowed: %q", third.seen)
	}
}

func TestEveryKindOfClientFollowsEveryRule(t *testing.T) {
	t.Parallel()
	for _, rule := range clientRules {
		t.Run(rule.name, func(t *testing.T) {
			t.Parallel()
			// The kinds run at once, so that they wait for the node's timers together.
			var kinds sync.WaitGroup
			defer kinds.Wait()
			for _, k := range clientKinds {
				if k.name == rule.except {
					continue
				}
				kinds.Go(func() {
					t.Run(k.name, func(t *testing.T) {
						a := newClientApp(t, rule.options)
						a.signIn("laptop", "ann")
						rule.test(t, a, k)
					})
				})
			}
		})
	}
}

func TestPagesOfConnectionsSpanAllKinds(t *testing.T) {
	t.Parallel()
	a := newClientApp(t, Options{})
	a.signIn("laptop", "ann")
	var want, got []string
	for _, k := range clientKinds {
		a.follow(k, "laptop")
		want = append(want, k.protocol)
	}
	for after := ""; len(got) <= len(want); {
		page := a.list("/v1/connections?limit=3&after=" + after)
		if len(page) == 0 {
			break
		}
		for _, c := range page {
			got = append(got, c.Protocol)
			after = c.ID
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the pages have %q, want %q", got, want)
	}
	if listed := a.list("/v1/connections?channel=page.1"); len(listed) != 2 {
		t.Errorf("the channel has the connections %+v, want two", listed)
	}
}
