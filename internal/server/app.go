package server

import (
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"unicode"

	"cel.dev/cel-go/cel"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/internal/server/celrules"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

func appOptions(cfg config.Config) app.Options {
	c := cfg.App
	return app.Options{URL: c.URL, Secret: string(c.Secret), PreviousSecret: string(c.PreviousSecret), Timeout: c.Timeout}
}

// useApp lets the application's backend make the decisions that the configuration leaves to it.
func (s *Server) useApp(opts *node.Options) (err error) {
	if s.cfg.App.URL == "" {
		return nil
	}
	if s.app, err = app.NewAuthorizer(appOptions(s.cfg), s.Log); err != nil {
		return err
	}
	opts.Invalidate = s.app.Invalidate
	if !s.cfg.App.Authenticates() {
		return nil
	}
	byToken := opts.Authenticate
	opts.Cookies = true
	opts.Authenticate = func(r *http.Request) (*node.Grant, error) {
		credentials := credentialsOf(r, s.cfg.App.Headers)
		token, presented := auth.Token(r)
		if len(credentials) == 0 || presented && credentials.Get("Authorization") == "" {
			return byToken(r)
		}
		if _, err := s.Tokens.Verify(r.Context(), token); err == nil {
			return byToken(r)
		}
		grant, err := s.askSession(r, credentials)
		switch {
		case err == nil && s.apiKeys.has(grant.Actor.ID):
			return nil, wire.Errorf(wire.CodeSocketUnauthenticated, "the user's id is the name of an API key")
		case s.cfg.Auth.Anonymous && !presented && errors.Is(err, &wire.Error{Code: wire.CodeSocketUnauthenticated}):
			return &node.Grant{}, nil // visitors have cookies too
		}
		return grant, err
	}
	return nil
}

// askSession asks the backend whose session a request has, unless the cached answer is known to be
// good enough for this client.
func (s *Server) askSession(r *http.Request, credentials http.Header) (*node.Grant, error) {
	grant, err := s.app.AuthenticateLogin(r.Context(), credentials, loginOf(r))
	if err == nil && !claims.Match(r.URL.Query().Get("identity"), grant.Actor.Claims) {
		// The write is bound to claims that the client's connection has, perhaps from another node
		// with a newer answer.
		return s.app.AuthenticateLogin(r.Context(), credentials, rand.Text())
	}
	return grant, err
}

// loginOf returns the name that a client's handshake gives its present login, or "".
func loginOf(r *http.Request) string {
	for _, line := range r.Header.Values("Sec-WebSocket-Protocol") {
		for entry := range strings.SplitSeq(line, ",") {
			if login, ok := strings.CutPrefix(strings.TrimSpace(entry), "tidewire.login."); ok {
				return login
			}
		}
	}
	return ""
}

// credentialsOf returns the headers that identify a client to the backend.
func credentialsOf(r *http.Request, names []string) http.Header {
	if r.Header.Get("Origin") == "" && strings.HasSuffix(r.Header.Get("Sec-Fetch-Site"), "-site") {
		return nil // a link or an image on another origin, which the origin check cannot see
	}
	if len(names) == 0 {
		names = []string{"Cookie"}
	}
	header := http.Header{}
	for _, name := range names {
		if token, ok := auth.Token(r); ok && strings.EqualFold(name, "Authorization") {
			if !strings.ContainsFunc(token, unicode.IsControl) {
				header.Set(name, "Bearer "+token) // browsers send it as a subprotocol
			}
			continue
		}
		for _, value := range r.Header.Values(name) {
			header.Add(name, value)
		}
	}
	return header
}

// guards compiles the guards of a configuration.
type guards struct {
	env *cel.Env
	app *app.Authorizer // nil if the guards are only checked
}

func newGuards(backend *app.Authorizer) (guards, error) {
	env, err := celrules.GuardEnv()
	return guards{env, backend}, err
}

// compile returns a guard. question is the type of question that "app" sends.
func (g guards) compile(question, pattern, text string, actions []node.Action) (node.Guard, error) {
	if strings.TrimSpace(text) == declared.ByApp {
		return g.app.Guard(question), nil
	}
	return celrules.NewGuard(g.env, pattern, text, actions)
}

// claims returns the keys of the claims that a mutation's guard reads on this server.
func (g guards) claims(text string) []string {
	if strings.TrimSpace(text) == declared.ByApp {
		return []string{}
	}
	return celrules.GuardClaims(g.env, text)
}

// hooked adds the hooks of a channel: those that it leaves to the backend, and its presence data.
func (g guards) hooked(c config.Channel, o node.ChannelOptions) node.ChannelOptions {
	o.Webhooks = webhookTypes(c.Webhooks)
	if c.Publish == declared.ByApp {
		o.Incoming = g.app.Incoming
	}
	if c.State == declared.ByApp {
		o.State = g.app.State
	}
	o.PresenceData = presenceData(c)
	return o
}
