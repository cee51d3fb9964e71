package integration_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/asking"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

// lateReloader is a node whose control log can be delayed, and whose reload revokes the actor cat.
type lateReloader struct {
	*server
	control   *lateControl
	db        *feed.Memory
	mayReload chan struct{}
}

func startLateReloader(t *testing.T) *lateReloader {
	r := &lateReloader{
		control:   &lateControl{Store: stream.NewMemory(stream.MemoryOptions{})},
		db:        cardsDB(t),
		mayReload: make(chan struct{}),
	}
	o := tidewire.Options{Authenticate: bearer, CommandTimeout: testenv.Patience, Database: r.db}
	o.Cluster = &tidewire.Cluster{Store: r.control}
	o.Reload = func(ctx context.Context) error {
		select {
		case <-r.mayReload:
			return r.revokeCat(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r.server = start(t, o, func(n *tidewire.Node) error {
		return declareGuarded(n, tidewire.Public)
	})
	return r
}

func declareGuarded(n *tidewire.Node, guard tidewire.Guard) error {
	if err := n.Channel("g.live", tidewire.ChannelOptions{Guard: guard}); err != nil {
		return err
	}
	return n.Query(board(guard))
}

func (r *lateReloader) revokeCat(ctx context.Context) error {
	next, err := tidewire.New(tidewire.Options{Database: r.db})
	if err != nil {
		return err
	}
	err = declareGuarded(next, func(_ context.Context, a tidewire.Access) error {
		if a.Actor.ID == "cat" {
			return tidewire.ErrDenied
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.Redeclare(ctx, next, nil)
}

func (r *lateReloader) watch(actor string) *transcript {
	c := r.connectAs("ok-" + actor)
	c.send(`{"type":"subscribe","sid":"l","channel":"g.live"}`,
		`{"type":"subscribe","sid":"q","query":"board","input":{"list":"7"}}`)
	tr := c.transcribe(actor)
	tr.await(`"sid":"l"`, `"type":"snapshot"`)
	return tr
}

func TestLateReloadComesBeforeLaterData(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	r := startLateReloader(t)
	ann, cat := r.watch("ann"), r.watch("cat")
	endDelay := r.control.delay()
	defer endDelay()
	order := []byte(`{"do":"","reload":"1","by":"another"}`)
	_, err := r.control.Append(t.Context(), controlLog, order, stream.AppendOptions{
		Retain: stream.Retention{Count: 4096}, Lasting: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.Publish(t.Context(), "g.live", "secret-message", tidewire.PublishOptions{})
	if err != nil {
		t.Fatal(err)
	}
	r.db.Commit(card(1, "7", "secret-row", ""))
	ann.await(`"stale":true`) // A second has passed, so the order is late.

	endDelay()
	reload := sync.OnceFunc(func() { close(r.mayReload) })
	defer reload()
	time.AfterFunc(200*time.Millisecond, reload) // A node that does not wait delivers meanwhile.
	ann.await("secret-message", "secret-row")
	testenv.Eventually(t, "cat has lost both subscriptions", func() bool {
		return strings.Count(cat.String(), "FORBIDDEN") >= 2
	})
	cat.lacks("secret")
}

// A request reloads a node that cannot read the control log. The reply about the new result is
// withheld, so the client must be told of the id that it has.
func TestQueryThatRestartsWithoutTheControlLogIsStale(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	r := startLateReloader(t)
	ann := r.watch("ann")
	known := regexp.MustCompile(`"qid":"[^"]+"`).FindString(ann.String())
	endDelay := r.control.delay()
	defer endDelay()
	if err := r.revokeCat(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.db.Commit(card(1, "7", "later", ""))
	stale := regexp.MustCompile(known + `.*"stale":true`)
	testenv.Eventually(t, "the known result is stale", func() bool { return stale.MatchString(ann.String()) })
	endDelay()
	ann.await("later", `"stale":false`)
}

func TestAReloadWaitsForANodeThatTakesLongerThanAList(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const key = "key-of-the-admin-0123456789"
	shared := stream.NewMemory(stream.MemoryOptions{})
	var nodes []*server
	for _, takes := range []time.Duration{0, asking.UsualTimeout * 3 / 2} {
		peers := httptest.NewUnstartedServer(nil)
		s := start(t, tidewire.Options{
			Cluster: &tidewire.Cluster{Store: shared, Address: "http://" + peers.Listener.Addr().String()},
			Backend: auth.NewAPIKeys(map[string]auth.Identity{key: {Subject: "root", Claims: map[string]any{access.RoleClaim: access.RoleAdmin}}}),
			Reload: func(context.Context) error {
				time.Sleep(takes)
				return nil
			},
		})
		peers.Config.Handler = s.Node
		peers.Start()
		t.Cleanup(peers.Close)
		nodes = append(nodes, s)
	}
	ask := func(method, path string) string {
		r, w := httptest.NewRequest(method, path, nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+key)
		nodes[0].ServeHTTP(w, r)
		return w.Body.String()
	}
	testenv.Eventually(t, "both nodes", func() bool { return strings.Contains(ask(http.MethodGet, "/v1/config"), `"answered":2`) })
	if body := ask(http.MethodPost, "/v1/config/reload"); !strings.Contains(body, `"partial":false,"nodes":{"asked":2,"answered":2}`) {
		t.Errorf("reload = %s, want the answers of both nodes", body)
	}
}
