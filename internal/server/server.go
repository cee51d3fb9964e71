// Package server assembles a server from a configuration: its stores, database, authentication,
// declarations and HTTP listener.
package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/server/app"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/object"
)

func NewLogger(c config.Log, level *slog.LevelVar, w io.Writer) *slog.Logger {
	_ = level.UnmarshalText([]byte(c.Level)) // checked by config.check
	o := &slog.HandlerOptions{Level: level}
	if c.Format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}

// Server is a node with its HTTP server.
type Server struct {
	cfg     config.Config
	Log     *slog.Logger
	streams *Streams
	Node    *node.Node
	Issuers []*Issuer
	Tokens  auth.Verifier   // all that verify the tokens of clients
	app     *app.Authorizer // nil without app.url
	pair    *keyPair        // nil without TLS
	open    bool            // the configuration lets clients connect

	apiKeys, backendKeys *keyring

	// Owned by reload.
	Loaded config.Config
	Level  *slog.LevelVar

	database     feed.Database
	connections  *connectionHealth
	digest       atomic.Pointer[string] // of the settings in force
	pending      prometheus.Gauge
	configHealth *configHealth
	reloads      chan chan<- error // never closed
}

// NewUnconnected makes a server without stores, database or log, which is only examined.
func NewUnconnected(ctx context.Context, cfg config.Config) (*Server, error) {
	return New(ctx, cfg, nil, &Streams{}, nil, slog.New(slog.DiscardHandler))
}

// New makes a server. dev is nil except for `tidewire dev`.
func New(ctx context.Context, cfg config.Config, dev *Development, kept *Streams, db feed.Database, logger *slog.Logger) (*Server, error) {
	return assemble(ctx, cfg, dev, kept, db, logger, func(opts *node.Options) { dev.open(opts, cfg.Auth) })
}

// NewBareNode makes a node that is only examined. The caller completes it with [DeclareAll].
func NewBareNode(cfg config.Config, db feed.Database, logger *slog.Logger) (*node.Node, error) {
	s, err := assembleBare(cfg, nil, &Streams{}, db, logger, func(*node.Options) {})
	if err != nil {
		return nil, err
	}
	return s.Node, nil
}

// assemble makes a server. admit may change who can connect.
func assemble(ctx context.Context, cfg config.Config, dev *Development, kept *Streams, db feed.Database, logger *slog.Logger, admit func(*node.Options)) (*Server, error) {
	s, err := assembleBare(cfg, dev, kept, db, logger, admit)
	if err != nil {
		return nil, err
	}
	if err := declareToServe(ctx, s.Node, db, cfg, s.app); err != nil {
		return nil, err
	}
	return s, nil
}

// assembleBare makes a server without its entities, queries and mutations.
func assembleBare(cfg config.Config, dev *Development, kept *Streams, db feed.Database, logger *slog.Logger, admit func(*node.Options)) (*Server, error) {
	s := &Server{cfg: cfg, Log: logger, streams: kept, reloads: make(chan chan<- error)}
	opts := cfg.NodeOptions()
	opts.Logger = logger
	opts.Judged = true
	opts.Streams, opts.Cluster = kept.channels, kept.Cluster
	host, err := object.NewHost(object.Options{Log: kept.objects, EventTimeout: cfg.Timing.ObjectEvent})
	if err != nil {
		return nil, config.Errorf("objects: %v", err)
	}
	opts.Objects = host
	opts.DurableStreams = kept.objects
	opts.Database, opts.SubquerySchema = db, dburl.Schema(string(cfg.Database))
	if err := s.authentication(&opts); err != nil {
		return nil, err
	}
	s.useWebhooks(&opts, cfg)
	dev.printWebhooks(&opts)
	admit(&opts)
	if dev == nil { // dev watches its file
		opts.Reload = s.requestReload
	}
	tw, err := node.New(opts)
	if err != nil {
		return nil, config.InKeys(err)
	}
	s.Node, s.database = tw, db
	s.pending = prometheus.NewGauge(prometheus.GaugeOpts{Name: "tidewire_config_pending", Help: "Changed settings that need a restart."})
	s.configHealth = newConfigHealth()
	s.reportDigest(cfg)
	if err := errors.Join(tw.RegisterMetrics(digestMetric{s}), tw.RegisterMetrics(s.pending), tw.RegisterMetrics(s.configHealth)); err != nil {
		return nil, err
	}
	if err := tw.RegisterMetrics(newAppHealth(s.app)); err != nil {
		return nil, err
	}
	if err := tw.RegisterMetrics(newKeyHealth(s)); err != nil {
		return nil, err
	}
	s.connections = newConnectionHealth()
	if err := tw.RegisterMetrics(s.connections); err != nil {
		return nil, err
	}
	if err := declare(tw, cfg, dev, s.app); err != nil {
		return nil, err
	}
	if cfg.TLS.Cert != "" {
		s.pair = &keyPair{log: logger}
		if err := s.pair.open(cfg.TLS); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Staged is a configuration that is declared on a node, which has served no client.
type Staged struct {
	Config   config.Config
	Node     *node.Node
	Database feed.Database // nil if there is none
}

// Verdict returns an error if a staged configuration must not serve clients.
type Verdict func(context.Context, Staged) error

// Staged returns what a server that has not run yet would serve.
func (s *Server) Staged() Staged { return Staged{s.cfg, s.Node, s.database} }

// Database returns the database that the node serves, or nil.
func (s *Server) Database() feed.Database { return s.database }

// WarnEnv warns of environment variables that have the prefix of Tidewire but set nothing. This is
// not an error, unlike an unknown key in the file, because a variable may belong to another
// program.
func (s *Server) WarnEnv(environ func() []string, file []byte) {
	if environ == nil {
		return
	}
	for name, near := range config.UnknownEnv(environ(), s.cfg.Variables(file)) {
		s.Log.Warn("ignoring unknown environment variable", "name", name, "nearest", near)
	}
}

// Warn logs settings that the operator may not have intended.
func (s *Server) Warn() {
	hasDeclarations := s.cfg.HasDeclarations()
	servesEndpoints := s.cfg.Database != "" && len(s.cfg.BackendKeys) > 0
	// Pages present their tickets, so live endpoints alone need no authentication.
	if !s.open && (hasDeclarations || !servesEndpoints) {
		s.Log.Warn("no client can connect: auth is not configured. Set auth.jwt, app.ask, auth.api_keys or auth.anonymous in tidewire.yaml, or use `tidewire dev`; see docs/guides/auth.md")
	}
	if !hasDeclarations && !servesEndpoints {
		s.Log.Warn("no channels are declared. Add channels to tidewire.yaml, or use `tidewire dev`")
	}
	if !s.cfg.HasClaims() {
		for _, c := range s.cfg.Channels {
			if strings.Contains(c.Guard, "actor.claims") {
				s.Log.Warn("a guard reads claims, but auth.jwt is not configured", "pattern", c.Pattern)
			}
		}
	}
	if s.cfg.Auth.Anonymous {
		s.Log.Warn("anonymous clients may connect (auth.anonymous)")
	}
	if len(s.cfg.BackendKeys) == 0 {
		s.Log.Info("no backend_keys: the backend HTTP API is disabled")
	}
}
