package admintest_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
)

const noItems = `"items":[]`

// Shows F21.
func TestRejectionNamesRuleAndValues(t *testing.T) {
	withNode(t, func(n *node) {
		n.call("user", "GET /channels/org.7/events").want("TOPIC_FORBIDDEN", "!claims", "!no such key")
		n.call("key-view", "GET /trace?actor=user").want(
			`|| actor.claims.org == params.org"`, `{"name":"actor.claims.plan","value":"\"free\""}`,
			`{"name":"actor.claims.org","missing":true}`, `{"name":"params.org","value":"\"7\""}`)
		n.call("key-view", "GET /trace?actor=other").want(noItems)

		n.call("user", "GET /queries/cards/events").want(`"rows":[]`)
		n.call("key-view", "GET /actors/user").want(`"missingClaims":["org","role"]`)
	})
}

func TestClaimThatAQueryReadsAsNullIsAFinding(t *testing.T) {
	withNode(t, func(n *node) {
		stream := n.call("unassigned", "GET /queries/cards/events")
		stream.want(`"rows":[]`)
		n.call("key-view", "GET /findings").want("CLAIM_MISSING", "Query cards reads the claim org, which is missing or null for unassigned")
		stream.close()
		time.Sleep(time.Second)
		n.call("key-view", "GET /findings").want(noItems)
		n.call("unassigned", "GET /channels/org.7/events").want("TOPIC_FORBIDDEN")
		n.call("key-view", "GET /findings").want("a rule reads the claim org")
	})
}

func TestOptionalClaimsAreNoFinding(t *testing.T) {
	withNode(t, func(n *node) {
		n.call("user", "GET /queries/cards/events").want(`"rows":[]`)
		n.call("user", "GET /channels/org.7/events").want("TOPIC_FORBIDDEN")
		n.call("key-view", "GET /actors/user").want(`"missingClaims":["role"]`)
		n.call("key-view", "GET /findings").want("the claim role", "auth.optional_claims", "!the claim org")
	}, func(o *tidewire.Options) { o.OptionalClaims = []string{"org"} })
}

// Shows F18.
func TestDataNeedsTheReadRoleAndIsAudited(t *testing.T) {
	withNode(t, func(n *node) {
		n.call("user", `GET /queries/card/events?input={"id":"secret"}`).want("TOPIC_FORBIDDEN")
		n.call("key-view", "GET /rejections").want("input.id", "!secret")
		n.call("key-backend", "GET /channels/kept/messages")
		n.call("key-view", "GET /audit").want(noItems)
		n.call("key-read", "GET /rejections").want("secret")
		n.call("key-read", `GET /queries/card/events?input={"id":"secret"}`).want("snapshot")
		n.call("key-admin", "DELETE /channels/kept/messages")
		n.call("key-admin", "GET /objects/o/log")
		n.call("key-view", "GET /audit").want("key-read", "/v1/rejections", "/card/events", "DELETE", "/objects/o/log", "!secret")
	})
}

// Shows F22.
func TestTracesAreBoundedAndEnd(t *testing.T) {
	withNode(t, func(n *node) {
		for i := range 32 {
			n.call("key-view", fmt.Sprint("POST /trace?actor=u", i)).want(`"remainingMs":300000`)
		}
		n.call("key-view", "POST /trace?actor=more").want("32 traces are running")
		n.call("u0", "GET /channels/open.early/events").close()
		time.Sleep(5 * time.Minute)
		n.call("u0", "GET /channels/open.late/events")
		n.call("key-view", "GET /trace?actor=u0").want(`"subscribe"`, `"subscribed"`, `"closed"`, "open.early", "!open.late", `"remainingMs":0`)
		n.call("key-view", "POST /trace?actor=more").want(noItems)
	})
}

// Shows F23 and F26.
func TestFindingsAppearAndDisappear(t *testing.T) {
	withNode(t, func(n *node) {
		findings := func() *response { return n.call("key-view", "GET /findings") }
		findings().want(noItems)
		n.db.down.Store(true)
		n.call("user", "GET /channels/org.7/events")
		n.call("user", "GET /channels/broken/events")
		n.call("quick", "GET /channels/open.a/events")
		n.call("stuck", "GET /channels/open.a/events").stalled.Store(true)
		for i := range 260 { // one is being written and 256 are queued
			n.publish("open.a", i)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(4 * time.Second)
		findings().want("CLAIM_MISSING", "GUARD_FAILING", "stuck read too slowly from open.a", "missed: 3", "!quick", "!disconnected")
		time.Sleep(15 * time.Second)
		findings().want("FEED_DOWN", "REPLICATION_LAG", "missed: 3) and is disconnected")
		n.call("key-view", "GET /connections?slow=true").want(`"actor":"stuck"`, `"closed":true`, "!quick")
		n.db.down.Store(false)
		findings()
		time.Sleep(6 * time.Minute)
		findings().want(noItems)
	})
}

func TestQueriesThatUseUpTheirMemoryAreAFinding(t *testing.T) {
	for key, limits := range map[string]tidewire.Limits{"limits.related_bytes": {RelatedBytes: 1}, "limits.live_bytes": {LiveBytes: 1}} {
		t.Run(key, func(t *testing.T) {
			withNode(t, func(n *node) {
				among := query.Definition{Name: "among", From: "public.cards", Where: "org IN (SELECT org FROM public.cards WHERE id = $id)"}
				must(t, n.Query(tidewire.Query{Definition: among, Guard: tidewire.Public}))
				n.call("key-view", "GET /findings").want("!QUERY_MEMORY_LOW")
				n.call("user", `GET /queries/among/events?input={"id":"1"}`).want("snapshot")
				n.call("key-view", "GET /findings").want("QUERY_MEMORY_LOW", "At the limit, it refuses", key)
				n.call("user", `GET /queries/among/events?input={"id":"2"}`).want(key)
				n.call("key-view", "GET /findings").want("QUERY_MEMORY_LOW", "critical", "it has refused: 1")
			}, func(o *tidewire.Options) {
				o.Limits.RelatedBytes = limits.RelatedBytes
				o.Limits.LiveBytes = limits.LiveBytes
			})
		})
	}
}

func TestOverflowNamesTheChannel(t *testing.T) {
	withNode(t, func(n *node) {
		n.call("stuck", "GET /channels/open.a/events").stalled.Store(true)
		n.publish("open.a", make([]any, 2000)...)
		time.Sleep(4 * time.Second)
		n.call("key-view", "GET /findings").want("stuck read too slowly from open.a", "!missed: 0", "disconnected")
	})
}

func TestRates(t *testing.T) {
	withNode(t, func(n *node) {
		n.call("user", "GET /channels/open.a/events")
		n.call("user", "GET /channels/open.b/events")
		n.call("user", "GET /queries/cards/events")
		time.Sleep(time.Second)
		n.publish("open.b", make([]any, 30)...)
		time.Sleep(5 * time.Second)
		n.call("key-view", "GET /channels?sort=busy&limit=1").want(`"open.b","subscribers":1,"rate":5,`, "!open.a")
		n.call("key-view", "GET /samples").want(`"connections":3,"deliveries":6,`)
		n.call("key-view", "GET /queries").want(`"results":1,"reads":1,`)
		time.Sleep(5 * time.Second)
		n.call("key-view", "GET /channels").want(`"open.b","subscribers":1,"rate":0,`, "!?")
	})
}

func TestBadInputIsExplained(t *testing.T) {
	withNode(t, func(n *node) {
		n.publish("kept", "first")
		for request, want := range map[string]string{
			"GET /channels?limit=0":                    "from 1 to 1000",
			"GET /channels?sort=size":                  "sort is",
			"GET /channels?sort=busy&after=a":          "needs sort=name",
			"GET /connections?slow=1":                  "slow is",
			"GET /connections/none":                    noItems,
			"DELETE /connections/none":                 "no open connection",
			"POST /trace":                              "either actor or connection",
			"DELETE /channels/kept/messages?through=":  "through must be",
			"DELETE /channels/kept/messages?through=0": "through must be",
			"DELETE /channels/kept/messages?through=2": "the newest offset is 1",
			"DELETE /channels/open.a/messages":         "HISTORY_DISABLED",
			"GET /channels/%3Cb%3E/events":             "CHANNEL_INVALID",
			"GET /channels/undeclared/events":          "no declaration",
			"GET /queries/none/events":                 "LIVE_QUERY_UNKNOWN",
			"GET /queries/card/events":                 "INPUT_INVALID",
			"GET /queries/card/events?input={":         "input is not JSON",
			"GET /queries/cards/events?actor=1":        "actor is not",
		} {
			n.call("key-admin", request).want(want)
		}
		n.call("user", "GET /channels/kept/events", "7").want("Last-Event-ID must be")
		n.call("user", `GET /queries/cards/events?actor={"org":"a"}`).want("needs a backend key")
		n.call("user", "GET /channels/kept/events?last=1").want("first")
	})
}

func TestRejectedTokensDoNotEvictOtherEvents(t *testing.T) {
	withNode(t, func(n *node) {
		n.call("user", "GET /channels/org.7/events")
		for i := range 1001 {
			claims := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"sub":%d}`, i))
			n.call("e30."+claims+".x", "GET /channels/kept/events").want("UNAUTHENTICATED")
		}
		n.call("key-view", "GET /trace?actor=0").want(noItems)
		n.call("key-view", "GET /trace?actor=1").want("application's authenticator", `"unverified":true`)
		n.call("key-view", "GET /trace?actor=user").want("TOPIC_FORBIDDEN")
	}, func(o *tidewire.Options) {
		o.Authenticate = func(r *http.Request) (*tidewire.Grant, error) {
			if r.Header.Get("Authorization") != "Bearer user" {
				return nil, nil
			}
			return authenticate(r)
		}
	})
}
