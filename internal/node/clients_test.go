package node

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
)

// A clientRule is what every kind of connected client must do. Ann is signed in with the
// credential "laptop", and Bob with "of-bob".
type clientRule struct {
	name    string
	options Options
	test    func(t *testing.T, a *clientApp)
}

// endsAfter is the test of a revocation: once it returns, Ann's clients get nothing more, while
// Bob's go on.
func endsAfter(revoke func(t *testing.T, a *clientApp)) func(*testing.T, *clientApp) {
	return func(t *testing.T, a *clientApp) {
		ann, bob := a.followInEveryWay("laptop"), a.followInEveryWay("of-bob")
		revoke(t, a)
		a.publish("secret")
		bob.wantText("secret")
		ann.wantEnd("secret")
	}
}

// continuesAfter is the test of something that Ann's clients must not notice.
func continuesAfter(do func(a *clientApp)) func(*testing.T, *clientApp) {
	return func(_ *testing.T, a *clientApp) {
		ann := a.followInEveryWay("laptop")
		do(a)
		a.publish("news")
		ann.wantText("news")
	}
}

// endsSoonAfter is the test of something that ends Ann's clients, but not before it returns.
func endsSoonAfter(do func(a *clientApp)) func(*testing.T, *clientApp) {
	return func(_ *testing.T, a *clientApp) {
		ann := a.followInEveryWay("laptop")
		do(a)
		ann.wantEnd(neverPublished)
	}
}

const neverPublished = "no such text"

func (a *clientApp) reauthorizeAnn() {
	a.t.Helper()
	a.check(a.node.Reauthorize(a.t.Context(), "ann"))
}

// withSweeps shortens the interval at which sessions and documents are checked without a cause.
var withSweeps = Options{ReauthorizeInterval: 4 * time.Second}

var clientRules = []clientRule{
	{name: "logout", test: endsAfter(func(_ *testing.T, a *clientApp) {
		a.signOut("laptop")
		a.reauthorizeAnn()
	})},
	{name: "logout on another node", test: endsAfter(func(t *testing.T, a *clientApp) {
		a.signOut("laptop")
		a.check(a.peer.Reauthorize(t.Context(), "ann"))
	})},
	{name: "logout of another session", test: continuesAfter(func(a *clientApp) {
		a.signIn("phone", "ann")
		phone := a.followInEveryWay("phone")
		a.signOut("phone")
		a.reauthorizeAnn()
		phone.wantEnd(neverPublished)
	})},
	{name: "logout that is announced too early", options: Options{Cookies: true}, test: endsSoonAfter(func(a *clientApp) {
		a.reauthorizeAnn()
		a.signOut("laptop")
	})},
	{name: "logout that does not wait", test: testLogoutThatDoesNotWait},
	{name: "logout during authentication", test: testLogoutDuringAuthentication},
	{name: "logout during a refresh", test: endsAfter(logOutDuringARefresh)},
	{name: "session of another actor", test: endsAfter(func(_ *testing.T, a *clientApp) {
		a.signIn("laptop", "eve")
		a.reauthorizeAnn()
	})},
	{name: "claims that the guard denies", test: endsAfter(func(_ *testing.T, a *clientApp) {
		a.change("laptop", func(l *login) { l.role = "banned" })
		a.reauthorizeAnn()
	})},
	{name: "claims that hide the row", test: testClaimsThatHideTheRow},
	{name: "claims that change nothing", test: continuesAfter(func(a *clientApp) {
		a.change("laptop", func(l *login) { l.role = "owner" })
		a.reauthorizeAnn()
	})},
	{name: "guard that fails", test: continuesAfter(func(a *clientApp) {
		a.guardFails.Store(true)
		a.reauthorizeAnn()
	})},
	{name: "guard that denies after failing", options: withSweeps, test: endsSoonAfter(func(a *clientApp) {
		a.change("laptop", func(l *login) { l.role = "banned" })
		a.guardFails.Store(true)
		a.reauthorizeAnn()
		a.guardFails.Store(false)
	})},
	{name: "logout while the session check fails", options: withSweeps, test: endsSoonAfter(func(a *clientApp) {
		a.signOut("laptop")
		a.refreshFails.Store(true)
		a.reauthorizeAnn()
		a.refreshFails.Store(false)
	})},
	{name: "revocation of which the node is not told", options: withSweeps, test: func(_ *testing.T, a *clientApp) {
		a.change("laptop", func(l *login) { l.lifetime = time.Second })
		var ann audience
		for _, k := range clientKinds {
			ann = append(ann, a.open(k, "laptop", 1))
		}
		a.change("laptop", func(l *login) { l.role = "banned" })
		ann.wantEnd(neverPublished)
	}},
	{name: "expiry", options: withSweeps, test: func(_ *testing.T, a *clientApp) {
		a.change("laptop", func(l *login) {
			l.token = true
			l.lifetime = time.Second
		})
		var ann audience
		for _, k := range clientKinds {
			ann = append(ann, a.open(k, "laptop", 1))
		}
		ann.wantEnd(neverPublished)
	}},
	{name: "refreshed grant that expires sooner", options: withSweeps, test: endsSoonAfter(func(a *clientApp) {
		a.change("laptop", func(l *login) {
			l.token = true
			l.lifetime = time.Millisecond
		})
		a.reauthorizeAnn()
	})},
	{name: "revoked key", test: endsAfter(func(_ *testing.T, a *clientApp) {
		a.change("laptop", func(l *login) { l.revoked = true })
		a.node.DisconnectRevoked()
	})},
	{name: "disconnect", test: endsAfter(func(t *testing.T, a *clientApp) {
		var result struct{ Closed int }
		a.call(http.MethodPost, "/v1/actors/ann/disconnect", "", &result)
		if result.Closed != len(clientKinds) {
			t.Errorf("closed = %d, want %d", result.Closed, len(clientKinds))
		}
	})},
	{name: "disconnect on another node", test: endsAfter(func(t *testing.T, a *clientApp) {
		_, err := a.peer.Disconnect(t.Context(), "ann")
		a.check(err)
	})},
	{name: "listing", test: testListing},
	{name: "pages of the list", test: testPagesOfTheList},
	{name: "hold", test: func(_ *testing.T, a *clientApp) {
		ann := a.followInEveryWay("laptop")
		release := a.node.holders.HoldAll()
		a.publish("news")
		release()
		ann.wantText("news")
	}},
	{name: "revocation during a hold", test: func(_ *testing.T, a *clientApp) {
		ann := a.followInEveryWay("laptop")
		release := a.node.holders.HoldAll()
		bob := a.followInEveryWay("of-bob") // The hold is only for those who were there.
		a.publish("secret")
		bob.wantText("secret")
		a.change("laptop", func(l *login) { l.role = "banned" })
		a.reauthorizeAnn()
		release()
		ann.wantEnd("secret")
	}},
	{name: "commands that may have been missed", test: endsSoonAfter(func(a *clientApp) { a.node.spread() })},
	{name: "commands that were missed", test: func(_ *testing.T, a *clientApp) {
		ann := a.followInEveryWay("laptop")
		a.node.missedOrders()
		a.publish("secret")
		ann.wantEnd("secret")
	}},
	{name: "share of an address", options: Options{Limits: Limits{RowGuards: 4}}, test: testShareOfAnAddress},
}

func TestEveryKindOfClientFollowsEveryRule(t *testing.T) {
	t.Parallel()
	for _, rule := range clientRules {
		t.Run(rule.name, func(t *testing.T) {
			t.Parallel()
			a := newClientApp(t, rule.options)
			a.signIn("laptop", "ann")
			a.signIn("of-bob", "bob")
			rule.test(t, a)
		})
	}
}

// This test is not parallel, because it takes away the grace of the whole process.
func TestEveryKindOfClientEndsWhenItsCheckHasFailedForTooLong(t *testing.T) {
	t.Cleanup(timing.Undecided.Extend(-timing.Undecided.Duration()))
	for _, failing := range []string{"guard", "session"} {
		t.Run(failing, func(t *testing.T) {
			a := newClientApp(t, Options{})
			a.signIn("laptop", "ann")
			ann := a.followInEveryWay("laptop")
			a.guardFails.Store(failing == "guard")
			a.refreshFails.Store(failing == "session")
			a.reauthorizeAnn()
			a.publish("secret")
			ann.wantEnd("secret")
		})
	}
}

// The backend's only worker makes the call, so it answers no question before the call has returned.
func testLogoutThatDoesNotWait(t *testing.T, a *clientApp) {
	ann := a.followInEveryWay("laptop")
	free := make(chan struct{})
	waitForWorker := func(*Grant) { <-free }
	a.refreshed.Store(&waitForWorker)
	a.signOut("laptop")
	a.call(http.MethodPost, "/v1/actors/ann/reauthorize?wait=false", "", nil)
	a.publish("secret")
	close(free)
	ann.wantEnd("secret")
}

func testLogoutDuringAuthentication(t *testing.T, a *clientApp) {
	var all audience
	for _, k := range clientKinds {
		a.signIn("laptop", k.name)
		loggedOut := make(chan error, 1)
		logOut := func() {
			a.signOut("laptop")
			loggedOut <- a.node.Reauthorize(t.Context(), k.name)
		}
		a.authenticated.Store(&logOut)
		all = append(all, a.open(k, "laptop", 1))
		a.check(<-loggedOut)
	}
	a.publish("secret")
	all.wantEnd("secret")
}

// logOutDuringARefresh lets the answers from before a logout arrive while those from after it are
// on their way.
func logOutDuringARefresh(t *testing.T, a *clientApp) {
	before, after := make(chan struct{}, 100), make(chan struct{}, 100)
	releaseBefore, releaseAfter := make(chan struct{}), make(chan struct{})
	refreshed := func(next *Grant) {
		if next != nil {
			before <- struct{}{}
			<-releaseBefore
		} else {
			after <- struct{}{}
			<-releaseAfter
		}
	}
	a.refreshed.Store(&refreshed)
	var first, second sync.WaitGroup
	first.Go(func() { _ = a.node.Reauthorize(t.Context(), "ann") })
	for range clientKinds {
		<-before
	}
	a.signOut("laptop")
	second.Go(func() { _ = a.node.Reauthorize(t.Context(), "ann") })
	for _, k := range clientKinds {
		if k.subject != "stream" && k.subject != "object" { // A request waits for its first answer.
			<-after
		}
	}
	close(releaseBefore)
	first.Wait()
	close(releaseAfter)
	second.Wait()
}

func testClaimsThatHideTheRow(_ *testing.T, a *clientApp) {
	ann := a.followInEveryWay("laptop")
	a.change("laptop", func(l *login) { l.org = "other" })
	a.reauthorizeAnn()
	a.publish("secret")
	// A query does not end, but goes on with the rows of the other organization.
	a.exec(`INSERT INTO pages VALUES (4, 'other', 'of the other')`)
	for _, f := range ann {
		if f.kind == "query" {
			f.ends = func(message string) bool { return strings.Contains(message, "of the other") }
		}
	}
	ann.wantEnd("secret")
}

func testListing(t *testing.T, a *clientApp) {
	bob := a.followInEveryWay("of-bob")
	var closed audience
	for _, k := range clientKinds {
		actor := strings.ReplaceAll(k.name, " ", "-")
		a.signIn(actor, actor)
		closed = append(closed, a.follow(k, actor))
		listed := a.list("/v1/connections?actor=" + actor)
		if len(listed) != 1 {
			t.Fatalf("%s: the connections are %+v, want one", k.name, listed)
		}
		c := listed[0]
		if c.Actor != actor || c.Protocol != k.protocol || c.SubscriptionCount != 1 || c.Since.IsZero() {
			t.Errorf("%s: listed as %+v, want %s with one subscription", k.name, c, k.protocol)
		}
		for _, path := range []string{"/v1/connections/" + c.ID, "/v1/actors/" + actor} {
			shown := a.list(path)
			if len(shown) != 1 || len(shown[0].Subscriptions) != 1 {
				t.Fatalf("%s: %s shows %+v, want one connection with one subscription", k.name, path, shown)
			}
			name, _ := shown[0].Subscriptions[0][k.subject].(string)
			if !strings.HasPrefix(name, "page") || !slices.Equal(shown[0].Claims, []string{"org", "role"}) {
				t.Errorf("%s: %s shows %+v, want the %s and the names of the claims", k.name, path, shown[0], k.subject)
			}
		}
		a.call(http.MethodDelete, "/v1/connections/"+c.ID, "", nil)
	}
	a.publish("secret")
	bob.wantText("secret")
	closed.wantEnd("secret")
}

func testPagesOfTheList(t *testing.T, a *clientApp) {
	a.followInEveryWay("laptop")
	var want, got []string
	for _, k := range clientKinds {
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
	if listed := a.list("/v1/connections?channel=page.1"); len(listed) != 4 {
		t.Errorf("the channel has the connections %+v, want four", listed)
	}
}

// testShareOfAnAddress takes an address's half of the row guards with a channel and a stream. No
// kind of client gets a further one for being anonymous in another way.
func testShareOfAnAddress(t *testing.T, a *clientApp) {
	a.signIn("of-nobody", "")
	a.call(http.MethodPut, "/v1/durable-streams/page.3", "", nil)
	channel, stream := clientKinds[0], clientKinds[3]
	a.open(channel, "of-nobody", 2).wantText(channel.ready)
	a.open(stream, "of-nobody", 3).wantText(stream.ready)
	a.publish("news")
	for _, k := range clientKinds {
		if k.name == "query" { // It takes no row guard.
			continue
		}
		third := a.open(k, "of-nobody", 1)
		third.ends = func(message string) bool { return k.ready != "" && strings.Contains(message, k.ready) }
		if !third.awaitText("limits.row_guards") {
			t.Errorf("%s: a third row guard of one address was allowed: %q", k.name, third.seen)
		}
	}
}
