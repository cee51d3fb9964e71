package admintest_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// node runs in virtual time. The credential "key-ROLE" is a backend key; any other is the token of
// the actor of that name.
type node struct {
	*tidewire.Node
	t       *testing.T
	db      *database
	revoked atomic.Bool
	stop    func()
}

type database struct {
	*feed.Memory
	down atomic.Bool
}

func (d *database) Probe(ctx context.Context) error {
	if d.down.Load() {
		return errors.New("unavailable")
	}
	return d.Memory.Probe(ctx)
}

var cards = row.Name{Schema: "public", Table: "cards"}

func (n *node) Verify(_ context.Context, token string) (auth.Identity, error) {
	if role, ok := strings.CutPrefix(token, "key-"); ok && !n.revoked.Load() {
		return auth.Identity{Subject: token, Claims: map[string]any{access.RoleClaim: role}}, nil
	}
	return auth.Identity{}, auth.ErrDenied
}

func authenticate(r *http.Request) (*tidewire.Grant, error) {
	id, _ := auth.Token(r)
	claims := map[string]any{"plan": "free", "tidewire.trusted": map[string]any{}}
	if id == "unassigned" {
		claims["org"] = nil
	}
	return &tidewire.Grant{Actor: tidewire.Actor{ID: id, Claims: claims}, ExpiresAt: time.Now().Add(time.Hour)}, nil
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func withNode(t *testing.T, test func(*node), configure ...func(*tidewire.Options)) {
	t.Parallel()
	env, err := celrules.GuardEnv()
	must(t, err)
	guard := func(text string, actions []tidewire.Action) tidewire.Guard {
		g, err := celrules.NewGuard(env, "org.{org}", text, actions)
		must(t, err)
		return g
	}
	synctest.Test(t, func(t *testing.T) {
		text, _ := row.PostgresType(25, row.C)
		n := &node{t: t, db: &database{Memory: feed.NewMemory(&row.Table{Name: cards, Key: []int{0}, Columns: []row.Column{
			{Name: "id", Type: text, NotNull: true}, {Name: "org", Type: text},
		}})}}
		options := tidewire.Options{
			Limits:   tidewire.Limits{QueueMessages: 256},
			Portable: true, Backend: n, Authenticate: authenticate, Database: n.db, Logger: slog.New(slog.DiscardHandler),
		}
		for _, f := range configure {
			f(&options)
		}
		n.Node = app.NewNode(t, options)
		must(t,
			n.Channel("open.*", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true}),
			n.Channel("kept", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, History: &tidewire.History{}}),
			n.Channel("org.{org}", tidewire.ChannelOptions{Write: true, Guard: guard(`actor.claims["plan"] == "pro" || actor.claims.org == params.org`, celrules.ChannelActions)}),
			n.Channel("broken", tidewire.ChannelOptions{Write: true, Guard: guard(`int(actor.id) > 0`, celrules.ChannelActions)}),
			n.Rule(tidewire.Rule{Name: "own", Args: []string{"org"}, Where: "$org = $actor.org OR $actor.role = 'admin'"}),
			n.Query(tidewire.Query{Definition: query.Definition{Name: "cards", From: "public.cards", Visible: "own(org)"}, Guard: tidewire.Public}),
			n.Query(tidewire.Query{Definition: query.Definition{Name: "card", From: "public.cards", Visible: "TRUE", Where: "id = $id"}, Guard: guard(`input.id == "1"`, celrules.QueryActions)}),
		)
		n.stop = app.Run(t, n.Run)
		defer n.stop()
		test(n)
	})
}

// response collects the body of a request, which may still be streaming.
type response struct {
	http.ResponseWriter
	t       *testing.T
	ctx     context.Context
	close   func()
	stalled atomic.Bool

	mu   sync.Mutex
	body strings.Builder
}

func (r *response) Flush() {}

func (r *response) Write(p []byte) (int, error) {
	if r.stalled.Load() {
		<-r.ctx.Done()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.body.Write(p)
}

func (r *response) String() string {
	time.Sleep(100 * time.Millisecond)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.body.String()
}

// want checks that the body has each part, and lacks those that begin with "!".
func (r *response) want(parts ...string) *response {
	r.t.Helper()
	body := r.String()
	for _, part := range parts {
		if text, absent := strings.CutPrefix(part, "!"); strings.Contains(body, text) == absent {
			r.t.Errorf("want %s in:\n%s", part, body)
		}
	}
	return r
}

func (n *node) call(credential, request string, lastEventID ...string) *response {
	method, target, _ := strings.Cut(request, " ")
	w := &response{ResponseWriter: httptest.NewRecorder(), t: n.t}
	w.ctx, w.close = context.WithCancel(n.t.Context())
	r := httptest.NewRequestWithContext(w.ctx, method, "/v1"+target, nil)
	r.Header = http.Header{"Authorization": {"Bearer " + credential}, "Last-Event-Id": lastEventID}
	go n.ServeHTTP(w, r)
	synctest.Wait()
	return w
}

func (n *node) publish(channel string, messages ...any) {
	for _, data := range messages {
		_, err := n.Publish(n.t.Context(), channel, data, tidewire.PublishOptions{})
		must(n.t, err)
	}
}
