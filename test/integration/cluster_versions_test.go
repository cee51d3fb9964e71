package integration_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

var update = flag.Bool("update", false, "write testdata/cluster.txt")

// writtenLogs notes what is appended: the log, a space and the entry.
type writtenLogs struct {
	stream.Store
	mu    sync.Mutex // guards lines
	lines []string
}

func (s *writtenLogs) Append(ctx context.Context, name string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	a, err := s.Store.Append(ctx, name, data, o)
	if line := name + " " + string(data); err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !slices.Contains(s.lines, line) {
			s.lines = append(s.lines, line)
		}
	}
	return a, err
}

func (s *writtenLogs) has(part string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.lines, func(line string) bool { return strings.Contains(line, part) })
}

func versions(n *tidewire.Node) error {
	return n.Object("o.*", tidewire.ObjectOptions{Guard: tidewire.Public, Write: true})
}

// Nodes of two versions run side by side during an upgrade. So what a node writes for the others
// only changes with a thought for the older ones. testdata/cluster.txt has all kinds of entries.
// Shows C14.
func TestNodesWriteWhatOlderOnesRead(t *testing.T) {
	t.Parallel()
	var passed atomic.Int64
	store := &writtenLogs{Store: stream.NewMemory(stream.MemoryOptions{Now: func() time.Time { return time.Now().Add(time.Duration(passed.Load())) }})}
	if _, err := store.Append(t.Context(), "cluster/nodes", []byte(`{"type":"here","node":"dead"}`), stream.AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	passed.Store(int64(time.Minute))
	s := start(t, tidewire.Options{Name: "old", Build: "b1", Authenticate: bearer, Cluster: &tidewire.Cluster{Store: store, Address: "http://old.test"}}, kept, versions)
	wrote := func(part string) {
		t.Helper()
		testenv.Eventually(t, "an entry with "+part, func() bool { return store.has(part) })
	}
	wrote(`"out"`)
	ann := s.connectAs("ok-ann")
	ann.join("s", "open.a", `{"n":1}`)
	wrote(`{"n":1}`)
	ann.send(`{"type":"state","channel":"open.a","data":{"x":2}}`)
	wrote(`{"x":2}`)
	ann.send(`{"type":"unsubscribe","sid":"s","channel":"open.a"}`)
	wrote(`"gone"`)
	for _, channel := range []string{"open.a", "kept.a"} {
		ann.send(fmt.Sprintf(`{"type":"publish","channel":%q,"id":"1","key":"k","data":3}`, channel))
		wrote(`/` + channel + ` {"id":"1"`)
		ann.send(fmt.Sprintf(`{"type":"publish","channel":%q,"id":"2","data":4,"echo":false}`, channel))
		wrote(`/` + channel + ` -{"id":"2"`)
	}
	if resp, body := s.call("POST", "/v1/objects/o.1/channels/c/subscriptions", "ok-ann", ""); resp.StatusCode != 200 {
		t.Fatal(body)
	}
	if _, err := s.Unsubscribe(t.Context(), "ann", "open.a"); err != nil {
		t.Fatal(err)
	}
	if err := s.Reauthorize(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Disconnect(t.Context(), "ann"); err != nil {
		t.Fatal(err)
	}
	s.stop()

	slices.SortStableFunc(store.lines, func(a, b string) int {
		a, _, _ = strings.Cut(a, " ")
		b, _, _ = strings.Cut(b, " ")
		return strings.Compare(a, b)
	})
	text := strings.Join(store.lines, "\n") + "\n"
	text = regexp.MustCompile(`old-\w{8}`).ReplaceAllString(text, "old-1")
	text = regexp.MustCompile(`s-\w{16}`).ReplaceAllString(text, "s-1")
	// The version differs by build. Older nodes do not write it, and ignore it.
	text = regexp.MustCompile(`,"version":"[^"]+"`).ReplaceAllString(text, "")
	testenv.Written(t, "testdata/cluster.txt", []byte(text), *update)
}

// A node of today beside one that wrote testdata/cluster.txt, or that writes more than this one
// knows.
// Shows C14.
func TestNodesReadWhatOthersWrite(t *testing.T) {
	t.Parallel()
	written, err := os.ReadFile("testdata/cluster.txt")
	if err != nil {
		t.Fatal(err)
	}
	var passed sync.Map // requests that the old node gets
	old := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { passed.Store(r.URL.Path, true) }))
	t.Cleanup(old.Close)
	lines := strings.ReplaceAll(string(written), "http://old.test", old.URL)
	for name, text := range map[string]string{
		"older": lines,
		"newer": regexp.MustCompile(`(?m)}$`).ReplaceAllString(lines, `,"new":{"a":[1]}}`),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := stream.NewMemory(stream.MemoryOptions{})
			write := func(log, part string) {
				t.Helper()
				n, fits := 0, regexp.MustCompile(part)
				for line := range strings.Lines(text) {
					if l, data, _ := strings.Cut(strings.TrimSpace(line), " "); l == log && fits.MatchString(data) {
						n++
						if _, err := store.Append(t.Context(), log, []byte(data), stream.AppendOptions{}); err != nil {
							t.Fatal(err)
						}
					}
				}
				if n == 0 {
					t.Fatalf("there is no entry of %s with %s", log, part)
				}
			}
			s := start(t, tidewire.Options{Authenticate: bearer, DrainWindow: time.Hour, Cluster: &tidewire.Cluster{Store: store}}, kept, versions)
			nodes := func(n int) {
				t.Helper()
				testenv.Eventually(t, fmt.Sprint(n, " nodes"), func() bool { return len(s.Nodes()) == n })
			}
			nodes(1)
			write("cluster/nodes", `"here","node":("dead"|.*"b1"(}|,"new"))`)
			nodes(3)
			write("cluster/nodes", `"out"`)
			nodes(2)
			if name == "newer" {
				for _, entry := range []string{`{"type":"busy","node":"old-1"}`, `{}`, `[]`, `?`} {
					for _, log := range []string{"cluster/nodes", "room/open.a"} {
						if _, err := store.Append(t.Context(), log, []byte(entry), stream.AppendOptions{}); err != nil {
							t.Fatal(err)
						}
					}
				}
			}

			bob, ann := s.connectAs("ok-bob"), s.connectAs("ok-ann")
			bob.subscribe("k", "kept.a")
			bob.send(`{"type":"subscribe","sid":"s","channel":"open.a","presence":{"observe":true}}`)
			bob.want("subscribed")
			bob.want("presence")
			write("room/open.a", `"begin"`)
			bob.await("ann", func(m message) bool { return len(m.Joins) == 1 && string(m.Joins[0].Data) == `{"n":1}` })
			write("room/open.a", `"state"`)
			bob.await("her state", func(m message) bool { return m.Type == "state" && string(m.Data) == `{"x":2}` })
			write("room/open.a", `"gone"`)
			bob.await("her end", func(m message) bool { return len(m.Leaves) == 1 })
			for log, channel := range map[string]string{"live/open.a": "open.a", "channel/kept.a": "kept.a"} {
				write(log, "data")
				for _, data := range []string{"3", "4"} {
					bob.await(data, func(m message) bool { return m.Type == "message" && m.Channel == channel && string(m.Data) == data })
				}
			}

			write("cluster/nodes", `"here","node":.*"b1"(}|,"new")`) // it may have been a while
			write("at/o.1", "")
			if resp, body := s.call("POST", "/v1/objects/o.1/channels/"+name+"/subscriptions", "ok-ann", ""); resp.StatusCode != 200 {
				t.Error(body)
			}
			if _, ok := passed.Load("/v1/objects/o.1/channels/" + name + "/subscriptions"); !ok {
				t.Error("a request was not passed on to the node of its object")
			}

			write("cluster/nodes", `"empty"`)
			testenv.Eventually(t, "the object is here", func() bool {
				_, body := s.call("DELETE", "/v1/objects/o.1/channels/"+name, "ok-ann", "")
				return strings.Contains(body, "closed")
			})

			ann.subscribe("s", "open.a")
			write("cluster/orders", `"unsubscribe"`)
			ann.want("unsubscribed")
			write("cluster/orders", `"reauthorize"`)
			write("cluster/orders", `"disconnect"`)
			ann.wantClose(1008)
			write("cluster/nodes", `"gone"`)
			nodes(1)
		})
	}
}
