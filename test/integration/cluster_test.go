package integration_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/auth"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// startMany runs nodes that share a store.
func startMany(t *testing.T, n int, opts tidewire.Options, declare ...func(*tidewire.Node) error) []*server {
	t.Helper()
	nodes, _ := startLinked(t, n, opts, declare...)
	return nodes
}

// startLinked also returns the links over which the nodes reach the store. They lose and double
// pushes, and can be cut.
func startLinked(t *testing.T, n int, opts tidewire.Options, declare ...func(*tidewire.Node) error) ([]*server, []*streamtest.Link) {
	t.Helper()
	return startOn(t, stream.NewMemory(stream.MemoryOptions{}), n, opts, declare...)
}

func startOn(t *testing.T, shared stream.Store, n int, opts tidewire.Options, declare ...func(*tidewire.Node) error) ([]*server, []*streamtest.Link) {
	t.Helper()
	nodes, links := make([]*server, n), make([]*streamtest.Link, n)
	for i := range nodes {
		links[i] = streamtest.NewLink(t, shared, streamtest.Lossy)
		o := opts
		o.Name = fmt.Sprint("n", i)
		face := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if nodes[i].deaf.Load() {
				<-r.Context().Done()
				return
			}
			nodes[i].ServeHTTP(w, r)
		}))
		t.Cleanup(face.Close)
		o.Cluster = &tidewire.Cluster{Store: links[i], Address: face.URL}
		nodes[i] = start(t, o, declare...)
	}
	for _, s := range nodes {
		testenv.Eventually(t, "every node knows all nodes", func() bool { return len(s.Nodes()) == n })
	}
	return nodes, links
}

func kept(n *tidewire.Node) error {
	return n.Channel("kept.*", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, History: &tidewire.History{Size: 10_000}, Presence: true})
}

// Subscribers on all nodes see one order, with history and without, whoever publishes where.
// Shows C01.
func TestChannelsHaveOneOrderOnAllNodes(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 3, tidewire.Options{}, kept)
	// What nodes keep of a channel without history is enough for all of its messages here.
	for channel, each := range map[string]int{"kept.a": 100, "open.a": 20} {
		var publishing, reading sync.WaitGroup
		seen := make([][]string, len(nodes))
		for i, s := range nodes {
			c := s.connect()
			c.subscribe("s", channel)
			reading.Go(func() {
				for len(seen[i]) < len(nodes)*each {
					m, err := c.read()
					if err != nil {
						t.Error(err)
						return
					}
					if m.Type != "message" {
						t.Errorf("got %+v", m)
						return
					}
					seen[i] = append(seen[i], string(m.Data))
				}
			})
		}
		for i, s := range nodes {
			publishing.Go(func() {
				for k := range each {
					if _, err := s.Publish(t.Context(), channel, fmt.Sprint(i, " ", k), tidewire.PublishOptions{}); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		publishing.Wait()
		reading.Wait()
		for i := range nodes {
			if d := cmp.Diff(seen[0], seen[i]); d != "" {
				t.Errorf("%s: node %d has seen another order:\n%s", channel, i, d)
			}
		}
	}
}

// echo: false leaves out the connection that published, and nobody else on any node.
func TestQuietPublicationsReachTheOtherNodes(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 2, tidewire.Options{}, kept)
	for _, channel := range []string{"open.a", "kept.a"} {
		a, near, far := nodes[0].connect(), nodes[0].connect(), nodes[1].connect()
		for _, c := range []*client{a, near, far} {
			c.subscribe("s", channel)
		}
		a.send(fmt.Sprintf(`{"type":"publish","channel":%q,"id":"1","data":1,"echo":false}`, channel),
			fmt.Sprintf(`{"type":"publish","channel":%q,"id":"2","data":2}`, channel))
		for _, c := range []*client{near, far} {
			if m := c.want("message"); string(m.Data) != "1" {
				t.Errorf("%s: got %+v", channel, m)
			}
			c.want("message")
		}
		first := a.await("the second message", func(m message) bool { return m.Type == "message" })
		if string(first.Data) != "2" {
			t.Errorf("%s: the publisher got %+v", channel, first)
		}
	}
}

// The clock of the store is minutes off those of the nodes. Ages of messages, rosters, states and
// orders go by that clock alone, so they are the same on all nodes.
// Shows C14.
func TestClocksMayDifferByMinutes(t *testing.T) {
	t.Parallel()
	for _, off := range []time.Duration{-7 * time.Minute, 7 * time.Minute} {
		t.Run(off.String(), func(t *testing.T) {
			t.Parallel()
			var later atomic.Int64
			clock := func() time.Time { return time.Now().Add(off + time.Duration(later.Load())) }
			nodes, _ := startOn(t, stream.NewMemory(stream.MemoryOptions{Now: clock}), 2, tidewire.Options{Authenticate: bearer}, func(n *tidewire.Node) error {
				return n.Channel("kept.*", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, Presence: true, History: &tidewire.History{TTL: time.Hour}})
			})
			ann, bob := nodes[0].connectAs("ok-ann"), nodes[1].connectAs("ok-bob")
			for _, c := range []*client{ann, bob} {
				c.join("s", "kept.a", "{}")
			}
			for _, s := range nodes {
				testenv.Eventually(t, "both are there", func() bool { return slices.Equal(members(s, "kept.a"), []string{"ann", "bob"}) })
			}
			ann.send(`{"type":"state","channel":"kept.a","data":1}`)
			bob.await("the state of ann", func(m message) bool { return m.Type == "state" && m.Member == "ann" })
			if _, err := nodes[0].Publish(t.Context(), "kept.a", 1, tidewire.PublishOptions{}); err != nil {
				t.Fatal(err)
			}
			bob.await("the message", func(m message) bool { return m.Type == "message" })
			for i, passed := range []time.Duration{10 * time.Minute, 70 * time.Minute} {
				later.Store(int64(passed))
				for _, s := range nodes {
					page, err := s.History(t.Context(), "kept.a", tidewire.HistorySince{Last: 10}, 0)
					if err != nil || len(page.Messages) != 1-i {
						t.Errorf("after %s %s has %d messages: %v", passed, s.http.URL, len(page.Messages), err)
					}
				}
			}
			if _, err := nodes[0].Disconnect(t.Context(), "bob"); err != nil {
				t.Fatal(err)
			}
			bob.wantClose(1008)
		})
	}
}

// A client that moves to another node goes on where it was.
// Shows C05.
func TestClientMovesToAnotherNode(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 2, tidewire.Options{}, kept)
	a := nodes[0].connect()
	a.subscribe("s", "kept.a")
	publish := func(n int) {
		t.Helper()
		if _, err := nodes[n%2].Publish(t.Context(), "kept.a", n, tidewire.PublishOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	publish(1)
	m := a.want("message")
	_ = a.conn.CloseNow()
	for n := 2; n < 5; n++ {
		publish(n)
	}
	b := nodes[1].connect()
	b.send(fmt.Sprintf(`{"type":"subscribe","sid":"s","channel":"kept.a","since":{"offset":%d,"epoch":%q}}`, *m.Offset, "")) // any epoch
	if got := b.want("subscribed"); got.Recovered == nil || !*got.Recovered {
		t.Fatalf("%+v", got)
	}
	publish(5)
	for n := 2; n <= 5; n++ {
		if m := b.want("message"); string(m.Data) != fmt.Sprint(n) {
			t.Fatalf("got %+v, want %d", m, n)
		}
	}
}

func members(s *server, channel string) (ids []string) {
	if snapshot := s.Roster(channel).Snapshot; snapshot != nil {
		for _, m := range *snapshot {
			ids = append(ids, m.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// Shows C08.
func TestRostersOfAllNodesAreOne(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 3, tidewire.Options{Authenticate: bearer})
	all := func(what string, want ...string) {
		t.Helper()
		for i, s := range nodes {
			testenv.Eventually(t, fmt.Sprintf("%s: node %d lists %v", what, i, want), func() bool { return slices.Equal(members(s, "open.a"), want) })
		}
	}
	var clients []*client
	for i, s := range nodes {
		c := s.connectAs(fmt.Sprint("ok-", i))
		c.send(fmt.Sprintf(`{"type":"subscribe","sid":"s","channel":"open.a","presence":{"data":{"n":%d}}}`, i))
		clients = append(clients, c)
	}
	all("joined", "0", "1", "2")

	// Data and states reach observers on other nodes.
	clients[0].send(`{"type":"presence","channel":"open.a","data":{"n":9}}`, `{"type":"state","channel":"open.a","data":{"x":1}}`)
	moved, told := false, false
	clients[2].await("data and state of 0", func(m message) bool {
		for _, u := range slices.Concat(m.Updates, m.Joins) {
			told = told || u.ID == "0" && string(u.Data) == `{"n":9}`
		}
		moved = moved || m.Type == "state" && m.Member == "0" && string(m.Data) == `{"x":1}`
		return moved && told
	})

	_ = clients[1].conn.Close(1000, "")
	all("left", "0", "2")
}

// ann connects ann to a node, always as the same client.
func ann(s *server) *client {
	c := s.dial(dialOptions{header: http.Header{"Authorization": {"Bearer ok-ann"}}})
	c.send(`{"type":"hello","protocol":1,"client":"secret-of-the-client"}`)
	c.want("welcome")
	return c
}

// A client that loses its connection and comes back to another node is never shown as gone, nor is
// one whose node stops.
// Shows C08.
func TestMemberWhoChangesNodesDoesNotLeave(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 3, tidewire.Options{Authenticate: bearer})
	observer := nodes[2].connectAs("ok-observer")
	observer.send(`{"type":"subscribe","sid":"s","channel":"open.a","presence":{"observe":true}}`)
	join := func(s *server) *client {
		c := ann(s)
		c.send(`{"type":"subscribe","sid":"s","channel":"open.a","presence":{"data":{}}}`)
		return c
	}
	joined := func(id string) func(message) bool {
		return func(m message) bool {
			if len(m.Leaves) > 0 {
				t.Errorf("somebody has left: %+v", m)
			}
			here := m.Joins
			if m.Snapshot != nil {
				here = *m.Snapshot
			}
			return slices.ContainsFunc(here, func(m member) bool { return m.ID == id })
		}
	}
	c := join(nodes[0])
	observer.await("ann", joined("ann"))
	for i := range 6 {
		_ = c.conn.CloseNow()
		c = join(nodes[(i+1)%2])
	}
	nodes[0].stop() // which sends her away
	for _, id := range []string{"next", "last"} {
		nodes[1].connectAs("ok-"+id).join("s", "open.a", "{}")
		observer.await(id, joined(id))
		if id == "next" {
			c = join(nodes[1])
		}
	}
	_ = c.conn.Close(1000, "") // nobody waits for her any more
	observer.await("her end", func(m message) bool { return slices.Equal(m.Leaves, []string{"ann"}) })
}

// A member who comes from a node that has stopped is counted where she is, also if nobody was there
// before. So she leaves when she goes.
// Shows C08.
func TestMemberOfAStoppedNodeLeavesWithItsNextOne(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 3, tidewire.Options{Authenticate: bearer})
	observer := nodes[2].connectAs("ok-observer")
	observer.send(`{"type":"subscribe","sid":"s","channel":"open.a","presence":{"observe":true}}`)
	join := func(s *server) *client {
		c := ann(s)
		c.join("s", "open.a", "{}")
		return c
	}
	observer.await("the roster", func(m message) bool { return m.Snapshot != nil })
	join(nodes[0])
	observer.await("ann", func(m message) bool { return len(m.Joins) == 1 })
	// Carl does not come back, so he leaves when the others stop waiting for the node's clients.
	nodes[0].connectAs("ok-carl").join("s", "open.a", "{}")
	observer.await("carl", func(m message) bool { return len(m.Joins) == 1 })
	nodes[0].stop()
	c := join(nodes[1])
	nodes[1].connectAs("ok-bob").join("s", "open.a", "{}")
	observer.await("bob", func(m message) bool { return len(m.Joins) == 1 })
	_ = c.conn.Close(1000, "")
	end := observer.await("her end", func(m message) bool { return slices.Contains(m.Leaves, "ann") })
	if len(end.Leaves) > 1 {
		t.Errorf("%v left together: she was still counted on the node that has stopped", end.Leaves)
	}
}

// Shows C11.
func TestOrdersReachAllNodes(t *testing.T) {
	t.Parallel()
	var denied sync.Map
	nodes := startMany(t, 2, tidewire.Options{Authenticate: bearer, Backend: auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}})}, func(n *tidewire.Node) error {
		return n.Channel("guarded.*", tidewire.ChannelOptions{Guard: func(_ context.Context, a tidewire.Access) error {
			if _, no := denied.Load(a.Actor.ID); no {
				return tidewire.ErrDenied
			}
			return nil
		}})
	})
	ann, bob := nodes[1].connectAs("ok-ann"), nodes[1].connectAs("ok-bob")
	for _, c := range []*client{ann, bob} {
		c.subscribe("g", "guarded.a")
		c.subscribe("o", "open.a")
	}
	post := func(path string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, nodes[0].http.URL+"/v1/actors/"+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+apiKey)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %+v", path, problemOf(t, resp))
		}
	}
	post("ann/unsubscribe?channel=open.a")
	if m := ann.want("unsubscribed"); m.Channel != "open.a" || m.Code != "TOPIC_FORBIDDEN" {
		t.Errorf("got %+v", m)
	}
	denied.Store("ann", true)
	post("ann/reauthorize")
	if m := ann.want("unsubscribed"); m.Channel != "guarded.a" {
		t.Errorf("got %+v", m)
	}
	post("ann/disconnect")
	ann.wantClose(1008)
	if _, err := nodes[0].Publish(t.Context(), "open.a", 1, tidewire.PublishOptions{}); err != nil {
		t.Fatal(err)
	}
	bob.want("message")
}

func TestTheClusterIsListed(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 2, tidewire.Options{Backend: auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}}), Build: "b1"})
	testenv.Eventually(t, "both nodes are ready", func() bool {
		for _, s := range nodes {
			resp, err := http.Get(s.http.URL + "/readyz")
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return false
			}
		}
		return true
	})
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, nodes[0].http.URL+"/v1/cluster", nil)
	r.Header.Set("Authorization", "Bearer "+apiKey)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	var answer struct {
		Node  string
		Ready bool
		Nodes []struct{ Name, Build string }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		t.Fatal(err)
	}
	if !answer.Ready || len(answer.Nodes) != 2 || answer.Nodes[0].Name != answer.Node || !strings.HasPrefix(answer.Nodes[1].Name, "n1-") || answer.Nodes[1].Build != "b1" {
		t.Errorf("the cluster is %+v", answer)
	}
}

// The numbers of a channel and its acknowledgements are those of all nodes. A node that does not
// answer is counted as one that did not.
// Shows C17.
func TestNumbersOfAChannelAreThoseOfAllNodes(t *testing.T) {
	t.Parallel()
	nodes, links := startLinked(t, 3, tidewire.Options{Backend: auth.NewAPIKeys(map[string]auth.Identity{apiKey: {Subject: "backend"}})}, kept)
	before := fmt.Sprintf(`{"type":"here","node":"killed","address":%q}`, nodes[1].Nodes()[1].Address) // and started again
	if _, err := links[0].Append(t.Context(), "cluster/nodes", []byte(before), stream.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the node is there twice", func() bool { return len(nodes[0].Nodes()) == 4 })
	for i, s := range nodes {
		for range i + 1 {
			c := s.connect()
			c.send(`{"type":"subscribe","sid":"s","channel":"kept.a","ack":true}`)
			c.want("subscribed")
		}
	}
	type numbers struct {
		Subscribers json.RawMessage
		Nodes       struct{ Asked, Answered int }
	}
	ask := func(path string) (n numbers) {
		t.Helper()
		resp, body := nodes[0].call(http.MethodGet, path, apiKey, "")
		if err := json.Unmarshal([]byte(body), &n); err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", path, body, err)
		}
		return n
	}
	if n := ask("/v1/channels/kept.a"); string(n.Subscribers) != "6" || n.Nodes.Asked != 3 || n.Nodes.Answered != 3 {
		t.Errorf("the channel has %s subscribers on %+v", n.Subscribers, n.Nodes)
	}
	if n := ask("/v1/channels/kept.a/acks"); strings.Count(string(n.Subscribers), "session") != 6 || n.Nodes.Answered != 3 {
		t.Errorf("%s acknowledge on %+v", n.Subscribers, n.Nodes)
	}
	nodes[2].deaf.Store(true)
	if n := ask("/v1/channels/kept.a"); string(n.Subscribers) != "3" || n.Nodes.Asked != 3 || n.Nodes.Answered != 2 {
		t.Errorf("without a node the channel has %s subscribers on %+v", n.Subscribers, n.Nodes)
	}
}

// Requests about the text channels of an object meet, whichever nodes they come to, and so do those
// that hold a subscription.
// Shows C12.
func TestTextChannelsOfAnObjectAreOnOneNode(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 3, tidewire.Options{}, func(n *tidewire.Node) error {
		return n.Object("o.*", tidewire.ObjectOptions{Guard: tidewire.Public, Write: true})
	})
	for round := range 5 {
		object := fmt.Sprint("o.", round)
		var held struct{ Subscription string }
		nodes[round%3].ask("POST", object+"/channels/c/subscriptions", "", 200, &held)
		heard := make(chan struct{})
		go func() {
			defer close(heard)
			var answer struct{ Messages []struct{ Text string } }
			nodes[(round+1)%3].ask("GET", object+"/subscriptions/"+held.Subscription+"?wait=10000", "", 200, &answer)
			if len(answer.Messages) != 1 || answer.Messages[0].Text != "hello" {
				t.Errorf("got %+v", answer)
			}
		}()
		nodes[(round+2)%3].ask("POST", object+"/channels/c/messages", `{"text":"hello"}`, 200, nil)
		<-heard
	}
}

// While a node waits for its clients to go, the text channels of its objects are on other nodes.
// Shows C12.
func TestObjectsLeaveANodeThatDrainsAtOnce(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 2, tidewire.Options{DrainWindow: time.Minute}, func(n *tidewire.Node) error {
		return n.Object("o.*", tidewire.ObjectOptions{Guard: tidewire.Public, Write: true})
	})
	stays := nodes[0].connect()
	nodes[0].ask("POST", "o.1/channels/c/subscriptions", "", 200, nil)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		nodes[0].stop()
	}()
	stays.want("reconnect")
	testenv.Eventually(t, "the object is on the other node", func() bool {
		resp, _ := nodes[1].call("POST", "/v1/objects/o.1/channels/c/subscriptions", "key-1", "")
		return resp.StatusCode == 200
	})
	select {
	case <-stopped:
		t.Error("the node has not waited for its client")
	default:
	}
	_ = stays.conn.CloseNow()
	<-stopped
	nodes[1].ask("DELETE", "o.1/channels/c", "", 200, nil)
}

// A node that cannot reach the store refuses to publish, and its subscriptions stand. When the
// store is back, they get what they missed, and what was ordered meanwhile is done.
// Shows C11 and C13.
func TestNodeThatIsCutOffMissesNothing(t *testing.T) {
	t.Parallel()
	nodes, links := startLinked(t, 2, tidewire.Options{Authenticate: bearer}, kept)
	ann, bob := nodes[0].connectAs("ok-ann"), nodes[0].connectAs("ok-bob")
	for _, c := range []*client{ann, bob} {
		c.subscribe("k", "kept.a")
		c.subscribe("o", "open.a")
	}
	links[0].Cut(true)
	for _, channel := range []string{"kept.a", "open.a"} {
		_, err := nodes[0].Publish(t.Context(), channel, "lost", tidewire.PublishOptions{})
		if e := wire.AsError(err); err == nil || e.Code != wire.CodeHistoryUnavailable || e.Retry == 0 {
			t.Errorf("%s: published while the store is away: %v", channel, err)
		}
	}
	for i := range 3 {
		for _, channel := range []string{"kept.a", "open.a"} {
			if _, err := nodes[1].Publish(t.Context(), channel, i, tidewire.PublishOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := nodes[1].Disconnect(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	links[0].Cut(false)
	next := map[string]int{}
	for range 6 {
		m := bob.want("message")
		if string(m.Data) != fmt.Sprint(next[m.Channel]) {
			t.Fatalf("got %+v, want number %d", m, next[m.Channel])
		}
		next[m.Channel]++
	}
	ann.wantClose(1008)
}

// A store that is away does not fill the log of a busy node.
// Shows C13.
func TestStoreThatIsAwayIsLoggedSeldom(t *testing.T) {
	t.Parallel()
	nodes, links := startLinked(t, 1, tidewire.Options{}, kept)
	links[0].Cut(true)
	for range 500 {
		if _, err := nodes[0].Publish(t.Context(), "kept.a", 1, tidewire.PublishOptions{}); err == nil {
			t.Fatal("published")
		}
	}
	if lines := strings.Count(nodes[0].logs.String(), "store failed"); lines < 1 || lines > 2 {
		t.Errorf("%d lines about the store", lines)
	}
}

// What a node has missed of a channel without history for good is told.
// Shows C06.
func TestMessagesThatANodeHasMissedAreTold(t *testing.T) {
	t.Parallel()
	nodes, links := startLinked(t, 2, tidewire.Options{})
	c := nodes[0].connect()
	c.subscribe("s", "open.a")
	links[0].Cut(true)
	for i := range 100 { // the log keeps 64
		if _, err := nodes[1].Publish(t.Context(), "open.a", i, tidewire.PublishOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	links[0].Cut(false)
	if m := c.want("skipped"); m.Count != 36 {
		t.Errorf("told of %d messages, want 36", m.Count)
	}
	for i := 36; i < 100; i++ {
		if m := c.want("message"); string(m.Data) != fmt.Sprint(i) {
			t.Fatalf("got %+v, want %d", m, i)
		}
	}
}

// Another engine takes the store over with all that it has. Clients of a channel without history
// are told that messages may be missing, and get none again.
// Shows C06.
func TestFailoverRepeatsNoMessage(t *testing.T) {
	t.Parallel()
	store := &streamtest.Failover{Store: stream.NewMemory(stream.MemoryOptions{})}
	nodes, _ := startOn(t, store, 2, tidewire.Options{DrainWindow: time.Hour})
	c := nodes[0].connect()
	c.subscribe("s", "open.a")
	next := 0
	publish := func() {
		t.Helper()
		for range 3 {
			if _, err := nodes[1].Publish(t.Context(), "open.a", next, tidewire.PublishOptions{}); err != nil {
				t.Fatal(err)
			}
			// Orders may be missing too, so the client is also sent away.
			m := c.await("a message", func(m message) bool { return m.Type == "message" })
			if string(m.Data) != fmt.Sprint(next) {
				t.Fatalf("got %s, want %d", m.Data, next)
			}
			next++
		}
	}
	publish()
	store.TakeOver()
	c.await("the notice", func(m message) bool { return m.Type == "skipped" })
	publish()
}

// The members of a node that is silent for ten seconds leave. If the node lives, it comes back with
// another name, and so do they.
// Shows C09.
func TestNodeThatWasTakenForDeadComesBack(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	nodes, links := startLinked(t, 2, tidewire.Options{Authenticate: bearer})
	ann := nodes[0].connectAs("ok-ann")
	ann.join("s", "open.a", "{}")
	bob := nodes[1].connectAs("ok-bob")
	bob.join("s", "open.a", "{}")
	lists := func(what string, s *server, want ...string) {
		t.Helper()
		testenv.Eventually(t, what, func() bool { return slices.Equal(members(s, "open.a"), want) })
	}
	lists("both are there", nodes[1], "ann", "bob")
	before := nodes[0].Nodes()
	links[0].Cut(true)
	cut := time.Now()
	lists("ann has left", nodes[1], "bob")
	if passed := time.Since(cut); passed < 7*time.Second {
		t.Errorf("the node was taken for dead after %s", passed)
	}
	resp, err := http.Get(nodes[0].http.URL + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("a node that is cut off is ready: %s", resp.Status)
	}
	links[0].Cut(false)
	for _, s := range nodes {
		lists("both are there again", s, "ann", "bob")
	}
	if after := nodes[1].Nodes(); len(after) != 2 || after[0].Name == before[0].Name {
		t.Errorf("the nodes were %+v, and are %+v", before, after)
	}
}

// Cursors that move all the time cost the store few entries, and the newest state of each session
// arrives.
// Shows C10.
func TestStatesOfManySessionsShareEntries(t *testing.T) {
	t.Parallel()
	nodes, links := startLinked(t, 2, tidewire.Options{Authenticate: bearer, Limits: tidewire.Limits{FramesPerSecond: 1000, FrameBurst: 1000}})
	const people, moves = 5, 100
	observer := nodes[1].connectAs("ok-observer")
	observer.send(`{"type":"subscribe","sid":"s","channel":"open.a","presence":{"observe":true}}`)
	before, err := links[0].Head(t.Context(), "room/open.a")
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	var moving sync.WaitGroup
	for p := range people {
		c := nodes[0].connectAs(fmt.Sprint("ok-", p))
		c.join("s", "open.a", "{}")
		moving.Go(func() {
			for i := range moves {
				c.send(fmt.Sprintf(`{"type":"state","channel":"open.a","data":%d}`, i+1))
				time.Sleep(time.Millisecond) // people move for a while
			}
		})
	}
	moving.Wait()
	newest := map[string]string{}
	observer.await("the newest states", func(m message) bool {
		if m.Type == "state" {
			newest[m.Member] = string(m.Data)
		}
		for p := range people {
			if newest[fmt.Sprint(p)] != fmt.Sprint(moves) {
				return false
			}
		}
		return true
	})
	after, err := links[0].Head(t.Context(), "room/open.a")
	if err != nil {
		t.Fatal(err)
	}
	if most := 10 + 20*time.Since(began).Seconds(); float64(after.Offset-before.Offset) > most {
		t.Errorf("%d entries in %s for %d moves, want at most %.0f", after.Offset-before.Offset, time.Since(began), people*moves, most)
	}
}

// The log of orders is lost while nobody gives one, as in a failover. The next order reaches all
// nodes.
// Shows C11.
func TestOrderAfterALossOfTheLogIsObeyed(t *testing.T) {
	t.Parallel()
	nodes, links := startLinked(t, 2, tidewire.Options{Authenticate: bearer, DrainWindow: time.Hour})
	ann := nodes[1].connectAs("ok-ann")
	for _, name := range []string{"first", "second"} {
		if err := links[0].Reset(t.Context(), "cluster/orders"); err != nil {
			t.Fatal(err)
		}
		if _, err := nodes[0].Disconnect(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := nodes[0].Disconnect(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	ann.wantClose(1008)
}

// A store that was away and has lost everything meanwhile is good again without any order.
// Shows C13.
func TestNodesAreReadyAfterAFailover(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	nodes, links := startLinked(t, 2, tidewire.Options{})
	ready := func(want int) func() bool {
		return func() bool {
			for _, s := range nodes {
				resp, err := http.Get(s.http.URL + "/readyz")
				if err != nil {
					t.Fatal(err)
				}
				_ = resp.Body.Close()
				if resp.StatusCode != want {
					return false
				}
			}
			return true
		}
	}
	testenv.Eventually(t, "the nodes are ready", ready(http.StatusOK))
	for _, l := range links {
		l.Cut(true)
	}
	testenv.Eventually(t, "no node is ready", ready(http.StatusServiceUnavailable))
	for _, l := range links {
		l.Cut(false)
	}
	for _, log := range []string{"cluster/orders", "cluster/nodes"} {
		if err := links[0].Reset(t.Context(), log); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "the nodes are ready again", ready(http.StatusOK))
}

// A guard that hangs delays no other order.
// Shows C11.
func TestGuardThatHangsDelaysNoOrder(t *testing.T) {
	t.Parallel()
	hang := make(chan struct{})
	var slow atomic.Bool
	nodes := startMany(t, 2, tidewire.Options{Authenticate: bearer}, func(n *tidewire.Node) error {
		return n.Channel("slow.*", tidewire.ChannelOptions{Guard: func(context.Context, tidewire.Access) error {
			if slow.Load() {
				<-hang
			}
			return nil
		}})
	})
	defer close(hang)
	eve, ann := nodes[1].connectAs("ok-eve"), nodes[1].connectAs("ok-ann")
	eve.subscribe("s", "slow.a")
	slow.Store(true)
	if err := nodes[0].Reauthorize(t.Context(), "eve"); err != nil {
		t.Fatal(err)
	}
	if _, err := nodes[0].Disconnect(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	ann.wantClose(1008)
}

// namedLogs notes which logs are used.
type namedLogs struct {
	stream.Store
	names sync.Map
}

func (s *namedLogs) Append(ctx context.Context, name string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	s.names.Store(name, true)
	return s.Store.Append(ctx, name, data, o)
}

func (s *namedLogs) Watch(name string, f func(string, stream.Entry)) (func(), error) {
	s.names.Store(name, true)
	return s.Store.Watch(name, f)
}

// A node without a cluster has no goroutine, no log and no line of one.
// Shows C07.
func TestNodeThatIsAloneStartsNothingOfACluster(t *testing.T) {
	t.Parallel()
	for _, alone := range []bool{true, false} { // the other one shows that this would be found
		store := &namedLogs{Store: stream.NewMemory(stream.MemoryOptions{})}
		o := tidewire.Options{Authenticate: bearer, Streams: store}
		if !alone {
			o.Cluster = &tidewire.Cluster{Store: store}
		}
		label := fmt.Sprint("alone ", alone)
		var s *server
		pprof.Do(t.Context(), pprof.Labels("node", label), func(context.Context) { s = start(t, o, kept) }) // its goroutines inherit it
		c := s.connectAs("ok-ann")
		c.join("s", "open.a", "{}")
		c.subscribe("k", "kept.a")
		for _, channel := range []string{"open.a", "kept.a"} {
			if _, err := s.Publish(t.Context(), channel, 1, tidewire.PublishOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := s.Disconnect(t.Context(), "ann"); err != nil {
			t.Fatal(err)
		}
		var found []string
		store.names.Range(func(name, _ any) bool {
			if name != "channel/kept.a" {
				found = append(found, "the log "+name.(string))
			}
			return true
		})
		var goroutines strings.Builder
		if err := pprof.Lookup("goroutine").WriteTo(&goroutines, 1); err != nil {
			t.Fatal(err)
		}
		own := 0
		for g := range strings.SplitSeq(goroutines.String(), "\n\n") {
			if !strings.Contains(g, label) {
				continue
			}
			own++
			if strings.Contains(g, "internal/node/cluster.") || strings.Contains(g, "channels/between.go") {
				found = append(found, "the goroutine "+g)
			}
		}
		if strings.Contains(s.logs.String(), "cluster") {
			found = append(found, "a line: "+s.logs.String())
		}
		if own == 0 || alone != (len(found) == 0) {
			t.Errorf("%s: of %d goroutines: %s", label, own, strings.Join(found, "\n"))
		}
		s.stop()
	}
}
