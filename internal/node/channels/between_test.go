package channels

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/streamtest"
	"github.com/tidewire/tidewire/stream"
)

// simulated is a cluster of nodes without sockets, whose links to the store fail.
type simulated struct {
	t      *testing.T
	rnd    *rand.Rand
	shared stream.Store
	nodes  []*simulatedNode
	ended  sync.WaitGroup

	mu    sync.Mutex // guards below
	alive map[string]bool
	names int
}

type simulatedNode struct {
	*Channels
	all  *simulated
	link *streamtest.Link
	room *room
	stop context.CancelFunc
	own  map[string]string // data by session
	cut  bool

	mu   sync.Mutex // guards name
	name string
}

func (n *simulatedNode) Name() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.name
}

func (n *simulatedNode) Alive(name string) bool {
	n.all.mu.Lock()
	defer n.all.mu.Unlock()
	return n.all.alive[name]
}

func (n *simulatedNode) Parting(string) bool { return false }

// rename gives a node a name that nobody had before.
func (s *simulated) rename(n *simulatedNode) {
	s.mu.Lock()
	s.names++
	name := fmt.Sprint("n", s.names)
	s.alive[name] = true
	s.mu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.name = name
}

func (s *simulated) start() {
	n := &simulatedNode{all: s, link: streamtest.NewLink(s.t, s.shared, streamtest.Lossy), own: map[string]string{}}
	s.rename(n)
	n.Channels = New(Config{
		Hub: hub.New(hub.Options{}), Streams: n.link, Shared: n.link, Nodes: n, Logger: slog.New(slog.DiscardHandler),
		QueueBytes: 1 << 20, CommandTimeout: time.Second, PresenceTTL: time.Minute,
	})
	ctx, stop := context.WithCancel(context.Background())
	n.stop = stop
	s.ended.Go(func() { n.Run(ctx) })
	if s.rnd.IntN(3) == 0 { // the store is away when the room opens
		n.cut = true
		n.link.Cut(true)
	}
	n.room = n.rooms.acquire("a")
	n.room.open()
	s.nodes = append(s.nodes, n)
}

// out takes a node for dead.
func (s *simulated) out(n *simulatedNode) {
	s.mu.Lock()
	delete(s.alive, n.Name())
	s.mu.Unlock()
	for _, o := range s.nodes {
		if o != n {
			o.NodesChanged()
		}
	}
}

// owner stands for a connection.
const owner = "connection"

func (n *simulatedNode) join(session, data string) {
	member, _, _ := strings.Cut(session, "-")
	n.own[session] = data
	r := n.room
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changeLocked(member, session, json.RawMessage(data), func() bool { return r.roster.Join(member, session, owner, json.RawMessage(data)) }) {
		r.changedLocked()
	}
}

func (n *simulatedNode) leave(session string) {
	member, _, _ := strings.Cut(session, "-")
	delete(n.own, session)
	n.room.mu.Lock()
	defer n.room.mu.Unlock()
	n.room.endLocked(member, session, owner)
}

func (n *simulatedNode) setState(session, state string) {
	member, _, _ := strings.Cut(session, "-")
	r := n.room
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changeLocked(member, session, nil, func() bool {
		there, _ := r.roster.SetState(member, session, owner, json.RawMessage(state))
		return there
	})
}

// view is what the roster of a node has: each session with its state, and the data of each member.
func (n *simulatedNode) view() (sessions, data []string) {
	n.room.mu.Lock()
	defer n.room.mu.Unlock()
	for _, m := range *n.room.roster.View().Snapshot {
		for _, s := range m.Sessions {
			sessions = append(sessions, s+"="+string(m.State[s]))
		}
		data = append(data, m.ID+"="+string(m.Data))
	}
	slices.Sort(sessions)
	slices.Sort(data)
	return sessions, data
}

// step does something at random.
func (s *simulated) step() {
	i := s.rnd.IntN(len(s.nodes))
	n := s.nodes[i]
	some := func() string {
		for session := range n.own {
			return session
		}
		return ""
	}
	switch k := s.rnd.IntN(100); {
	case k < 30: // a client connects, perhaps while another node still has its old connection
		n.join(fmt.Sprintf("m%d-%d", s.rnd.IntN(6), s.rnd.IntN(3)), fmt.Sprint(s.rnd.IntN(100)))
	case k < 45:
		if session := some(); session != "" {
			n.leave(session)
		}
	case k < 60:
		if session := some(); session != "" {
			n.setState(session, fmt.Sprint(s.rnd.IntN(100)))
		}
	case k < 68:
		n.cut = !n.cut
		n.link.Cut(n.cut)
	case k < 71 && len(s.nodes) > 1: // killed, and found out
		n.link.Cut(true)
		n.stop()
		s.nodes = slices.Delete(s.nodes, i, i+1)
		s.out(n)
	case k < 74 && len(s.nodes) < 5:
		s.start()
	case k < 76 && n.cut: // wrongly taken for dead
		s.out(n)
		s.rename(n)
		n.NodesChanged()
		n.TellAgain()
	case k < 77: // the store loses everything, which each node learns from the log of the nodes
		if err := s.shared.Reset(s.t.Context(), roomName("a")); err != nil {
			s.t.Error(err)
		}
		for _, n := range s.nodes {
			n.TellAgain()
		}
	case k < 78: // another engine takes over
		s.shared.(*streamtest.Failover).TakeOver()
	default:
		time.Sleep(time.Duration(s.rnd.IntN(100)) * time.Millisecond)
	}
}

func runRosters(t *testing.T, seed uint64) {
	s := &simulated{t: t, rnd: testenv.NewRand(seed, 1), shared: &streamtest.Failover{Store: stream.NewMemory(stream.MemoryOptions{})}, alive: map[string]bool{}}
	for range 3 {
		s.start()
	}
	for range 150 {
		s.step()
	}
	want := map[string]bool{}
	for _, n := range s.nodes {
		n.link.Cut(false)
		for session := range n.own {
			want[session] = true
		}
	}
	time.Sleep(15 * time.Second)
	synctest.Wait()
	sessions := slices.Sorted(maps.Keys(want))
	_, firstData := s.nodes[0].view()
	for _, n := range s.nodes {
		got, data := n.view()
		bare := slices.Clone(got)
		for i := range bare {
			bare[i], _, _ = strings.Cut(bare[i], "=")
		}
		if !slices.Equal(bare, sessions) && len(bare)+len(sessions) > 0 {
			t.Errorf("seed %d: %s lists %v, want %v", seed, n.Name(), bare, sessions)
		}
		if slices.ContainsFunc(data, func(d string) bool { return strings.HasSuffix(d, "=") }) {
			t.Errorf("seed %d: %s has lost data: %v", seed, n.Name(), data)
		}
		if !slices.Equal(data, firstData) {
			t.Errorf("seed %d: %s has the data %v, %s has %v", seed, n.Name(), data, s.nodes[0].Name(), firstData)
		}
	}
	for _, n := range s.nodes {
		n.stop()
	}
	s.ended.Wait()
}

// Nodes come, are killed, cut off and wrongly taken for dead, clients move between them, and the
// store loses everything. Afterwards all rosters are the connected sessions, with the same data.
// Shows C08.
func TestRostersOfNodesConverge(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for seed := range testenv.Size[uint64](30, 1000) {
		synctest.Test(t, func(t *testing.T) { runRosters(t, seed) })
		if t.Failed() {
			return
		}
	}
}

// A node is cut off while a client leaves another one, and until the log has lost what was said of
// that. The client leaves its roster too.
// Shows C08.
func TestClientThatLeftDuringALongCutLeaves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &simulated{t: t, rnd: testenv.NewRand(1, 1), shared: stream.NewMemory(stream.MemoryOptions{}), alive: map[string]bool{}}
		for range 3 {
			s.start()
			s.nodes[len(s.nodes)-1].link.Cut(false)
		}
		away, left, busy := s.nodes[0], s.nodes[1], s.nodes[2]
		left.join("ann-1", "1")
		busy.join("bob-1", "1")
		want := func(what string, sessions ...string) {
			t.Helper()
			time.Sleep(5 * time.Second)
			got, _ := away.view()
			for i := range got {
				got[i], _, _ = strings.Cut(got[i], "=")
			}
			if !slices.Equal(got, sessions) {
				t.Errorf("%s: the roster has %v, want %v", what, got, sessions)
			}
		}
		want("at first", "ann-1", "bob-1")
		away.link.Cut(true)
		left.leave("ann-1")
		time.Sleep(time.Second)
		left.rooms.drop(left.room) // nobody is there any more
		for i := range 2 * roomRetention.Count {
			busy.setState("bob-1", fmt.Sprint(i))
			time.Sleep(tellInterval)
		}
		away.link.Cut(false)
		want("after the cut", "bob-1")
		for _, n := range s.nodes {
			n.stop()
		}
		s.ended.Wait()
	})
}
