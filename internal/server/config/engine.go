package config

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/storage/nats"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

// Engine is a store that nodes share. Its Run keeps it going, and Examine tries what it needs.
type Engine interface {
	stream.Store
	fmt.Stringer
	Examine(ctx context.Context) ([]stream.Finding, error)
	Check(ctx context.Context) error
	Run(ctx context.Context) error
	Close()
}

// Sharing says what nodes share: the URL of a PostgreSQL, a Redis or a NATS, and what the names
// there begin with.
type Sharing struct {
	URL, Prefix string
	Durable     bool // NATS always is

	// These are the options of PostgreSQL's store.
	Connections int
	Beside      *pglog.Store
}

func (s Sharing) postgres() pglog.Options {
	return pglog.Options{URL: s.URL, Schema: s.Prefix, Durable: s.Durable, Connections: s.Connections, Beside: s.Beside}
}

func (s Sharing) redis() redis.Options {
	return redis.Options{URL: s.URL, Prefix: s.Prefix, Durable: s.Durable}
}

func (s Sharing) nats() nats.Options { return nats.Options{URL: s.URL, Prefix: s.Prefix} }

// Check returns an error for what cannot work. It connects to nothing.
func (s Sharing) Check() error {
	switch {
	case isRedis(s.URL):
		return s.redis().Check()
	case isNATS(s.URL):
		return s.nats().Check()
	case dburl.IsPostgres(s.URL):
		return s.postgres().Check()
	}
	return fmt.Errorf("want postgres://…, redis://… or nats://…")
}

func (s Sharing) Open(log *slog.Logger) (Engine, error) {
	switch {
	case isRedis(s.URL):
		o := s.redis()
		o.Logger = log
		return redis.New(o)
	case isNATS(s.URL):
		o := s.nats()
		o.Logger = log
		return nats.New(o)
	}
	o := s.postgres()
	o.Logger = log
	return pglog.New(o)
}

func scheme(url string) string {
	if s, _, ok := strings.Cut(url, "://"); ok {
		return s
	}
	return ""
}

// isRedis reports whether a URL names a Redis, a Valkey or several.
func isRedis(url string) bool {
	return slices.Contains([]string{"redis", "rediss", "valkey", "valkeys"}, scheme(url))
}

// isNATS reports whether a URL names NATS servers.
func isNATS(url string) bool { return slices.Contains([]string{"nats", "tls"}, scheme(url)) }
