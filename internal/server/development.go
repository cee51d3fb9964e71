package server

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/endpoints"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

// Development is what `tidewire dev` adds to a server: who may connect, what everybody may do, and
// the first steps, which it sees being done. A nil development adds nothing.
//
// Any site can make the developer's browser dial localhost. So a request needs no key only if the
// browser says that a page of this machine makes it, or if no browser makes it. A page of the
// origin null needs the key: a sandboxed frame of any site has that origin too.
type Development struct {
	Key  string // for programs, and for pages of other origins
	Page string // for the start page alone: declared channels are open to it
	keys *auth.APIKeys
	URL  string // of the start page
	Log  *slog.Logger

	Published, Commanded, Listened atomic.Bool // the first steps

	endpoints endpoints.Record // of all its servers
}

// via is the claim that says what kind of client an actor is. Its values are the subjects of the
// keys, and page for a page of somebody's own.
const (
	via        = "tidewire.dev"
	viaStart   = "start"
	viaProgram = "program"
	viaPage    = "page"
)

// pageToken begins the token of every start page. One of an earlier start is refused, also where no
// other token is wrong, so that the page asks for a new one.
const pageToken = "start-page-"

// StartPageGuard is a guard that allows only the start page.
const StartPageGuard = `actor.claims[?"` + via + `"].orValue("") == "` + viaStart + `"`

// HelloChannel is the channel of the start page's tutorial and of its snippets.
const HelloChannel = "hello"

// StateChannel tells the start page what has changed.
const StateChannel = "tidewire.dev"

func NewDevelopment(key string, log *slog.Logger) *Development {
	d := &Development{Key: key, Page: pageToken + rand.Text(), Log: log}
	d.keys = auth.NewAPIKeys(map[string]auth.Identity{d.Key: developer(), d.Page: {Subject: viaStart}})
	return d
}

// open changes who may connect, and what signals tell them. What the configuration says of tokens
// holds for those who present one.
func (d *Development) open(opts *node.Options, c config.Auth) {
	if d == nil {
		return
	}
	opts.EndpointRecord, opts.TellsCauses = &d.endpoints, true
	check, origins := opts.Authenticate, opts.AllowedOrigins
	verifies := len(c.Verifiers()) > 0 || len(c.APIKeys) > 0
	opts.Authenticate = func(r *http.Request) (*node.Grant, error) {
		token, presented := auth.Token(r)
		id, err := d.keys.Verify(r.Context(), token)
		switch {
		case err == nil && id.Subject == viaStart:
			return marked(&node.Grant{}, viaStart), nil
		case strings.HasPrefix(token, pageToken):
			return d.viewAs(r.Context(), token)
		case opts.Cookies && !presented && (near(r) || hub.OriginAllowed(r, origins)):
			grant, err := check(r)
			if near(r) && grant == nil && !errors.Is(err, &wire.Error{Code: wire.CodeAppUnavailable}) {
				grant, err = &node.Grant{}, nil
			}
			if err != nil || near(r) || grant != nil && grant.Actor.ID != "" {
				return marked(grant, kind(r)), err
			}
		case err == nil, near(r) && !(presented && verifies):
			return marked(&node.Grant{}, kind(r)), nil
		case near(r), presented && verifies && hub.OriginAllowed(r, origins):
			grant, err := check(r)
			return marked(grant, kind(r)), err
		}
		return nil, d.refuse(r, presented)
	}
	opts.AllowedOrigins = append([]string{"*"}, origins...)
	if opts.Backend != nil {
		opts.Backend = auth.Any(d.keys, opts.Backend)
	} else {
		opts.Backend = d.keys
	}
}

// refuse says what a stranger lacks, to the page and to the developer.
func (d *Development) refuse(r *http.Request, presented bool) error {
	reason := "other origins need the development key"
	if presented {
		reason = "this is not the development key, of which each start makes a new one"
	}
	d.Log.Warn("refused: "+reason, "origin", r.Header.Get("Origin"), "host", r.Host, "from", r.RemoteAddr, "key", "on "+d.URL)
	return wire.Errorf(wire.CodeSocketUnauthenticated, "%s: copy it from %s", reason, d.URL)
}

// Trusts reports whether a request may have what only the developer may see.
func (d *Development) Trusts(r *http.Request) bool {
	_, err := d.keys.Verify(r.Context(), r.URL.Query().Get("key"))
	return err == nil || near(r)
}

// near reports whether a request comes from this machine, and from none but its own pages. The name
// in Host is checked too: a foreign site may have given its own name this machine's address.
func near(r *http.Request) bool {
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || !remote.Addr().Unmap().IsLoopback() || !Local("http://"+r.Host) {
		return false
	}
	for client := range strings.SplitSeq(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",") {
		if ip := net.ParseIP(strings.TrimSpace(client)); client != "" && (ip == nil || !ip.IsLoopback()) {
			return false // through a tunnel, which may have replaced the name
		}
	}
	origin := r.Header.Get("Origin")
	return origin == "" || Local(origin)
}

// Local reports whether an origin is one of this machine.
func Local(origin string) bool {
	u, err := url.Parse(origin)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return false
	}
	name := strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
	ip := net.ParseIP(name)
	return name == "localhost" || strings.HasSuffix(name, ".localhost") || ip != nil && ip.IsLoopback()
}

// kind returns what a client is that has no token of its own. Browsers always say their origin.
func kind(r *http.Request) string {
	if r.Header.Get("Origin") == "" {
		return viaProgram
	}
	return viaPage
}

func marked(g *node.Grant, kind string) *node.Grant {
	if g != nil {
		g.Actor.Claims = maps.Clone(g.Actor.Claims)
		if g.Actor.Claims == nil {
			g.Actor.Claims = map[string]any{}
		}
		g.Actor.Claims[via] = kind
	}
	return g
}

// guard lets the start page do everything, and sees the first steps being done.
func (d *Development) guard(guard node.Guard) node.Guard {
	if d == nil {
		return guard
	}
	return func(ctx context.Context, a node.Access) error {
		who := a.Actor.Claims[via]
		if who != viaStart {
			if err := guard(ctx, a); err != nil {
				return err
			}
		}
		switch {
		case a.Channel != HelloChannel: // an application's own traffic is no step of the tutorial
		case a.Action == node.ActionPublish && who == viaStart:
			d.Published.Store(true)
		case a.Action == node.ActionPublish && who == viaProgram:
			d.Commanded.Store(true)
		case a.Action == node.ActionSubscribe && who == viaPage:
			d.Listened.Store(true)
		}
		return nil
	}
}

// declareOwn declares the channel of the start page, before all others.
func (d *Development) declareOwn(tw *node.Node) error {
	if d == nil {
		return nil
	}
	return tw.Channel(StateChannel, node.ChannelOptions{History: &node.History{TTL: 1000 * time.Hour}, Write: true, Guard: func(_ context.Context, a node.Access) error {
		if a.Actor.Claims[via] != viaStart {
			return node.ErrDenied
		}
		return nil
	}})
}

// declareRest opens all channels, objects and durable streams that are not declared.
func (d *Development) declareRest(tw *node.Node, cfg config.Config) error {
	if d == nil {
		return nil
	}
	err := tw.Channel("**", node.ChannelOptions{Guard: d.guard(node.Public), Write: true, Presence: true})
	if err != nil && len(cfg.Channels) == 0 { // otherwise ** is declared
		return err
	}
	err = tw.Object("**", node.ObjectOptions{Guard: node.Public, Write: true})
	if err != nil && len(cfg.Objects) == 0 {
		return err
	}
	err = tw.DurableStream("**", node.DurableStreamOptions{Guard: node.Public, Write: true})
	if err != nil && len(cfg.DurableStreams) == 0 {
		return err
	}
	return nil
}

// SawRequest sees that a program has published to the tutorial's channel over HTTP.
func (d *Development) SawRequest(r *http.Request, code int) {
	if code == http.StatusOK && r.URL.Path == "/v1/channels/"+HelloChannel+"/messages" {
		d.Commanded.Store(true)
	}
}
