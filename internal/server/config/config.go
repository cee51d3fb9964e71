// Package config decodes and validates the configuration of the tidewire binary. In rising
// precedence, its sources are the defaults, the YAML file, the environment and the flags.
package config

import (
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	yamlv3 "go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/wire"
)

// Secret is a value that is never printed.
type Secret string

const hidden = "***"

func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return hidden
}

// GoString hides the secret from %#v.
func (s Secret) GoString() string { return strconv.Quote(s.String()) }

// MarshalYAML hides the secret from --print-config.
func (s Secret) MarshalYAML() (any, error) { return s.String(), nil }

// The values of the key reload.
const (
	ReloadManual = "manual" // on SIGHUP and on request
	ReloadWatch  = "watch"  // also when the file changes
)

// Config is the configuration. docs/reference/configuration.md describes each key.
type Config struct {
	Addr           string   `koanf:"addr" yaml:"addr"`
	Name           string   `koanf:"name" yaml:"name"`
	Build          string   `koanf:"build" yaml:"build"`
	AllowedOrigins []string `koanf:"allowed_origins" yaml:"allowed_origins"`
	TrustedProxies []string `koanf:"trusted_proxies" yaml:"trusted_proxies"`
	Compression    bool     `koanf:"compression" yaml:"compression"`
	EnvFile        []string `koanf:"env_file" yaml:"env_file"`
	Import         []string `koanf:"import" yaml:"import,omitempty"` // empty once the files are joined
	Reload         string   `koanf:"reload" yaml:"reload"`
	Profiling      bool     `koanf:"profiling" yaml:"profiling"`

	HTTPConnections int  `koanf:"http_connections" yaml:"http_connections"`
	HTTPFallback    bool `koanf:"http_fallback" yaml:"http_fallback"`

	RepeatableWrites []string `koanf:"repeatable_writes" yaml:"repeatable_writes"`

	TLS         TLS       `koanf:"tls" yaml:"tls"`
	Auth        Auth      `koanf:"auth" yaml:"auth"`
	BackendKeys []Key     `koanf:"backend_keys" yaml:"backend_keys"`
	Channels    []Channel `koanf:"channels" yaml:"channels"`
	Objects     []Object  `koanf:"objects" yaml:"objects"`

	DurableStreams []DurableStream `koanf:"durable_streams" yaml:"durable_streams,omitempty"`
	Documents      []Document      `koanf:"documents" yaml:"documents,omitempty"`

	Database  Secret              `koanf:"database" yaml:"database"`
	Postgres  Postgres            `koanf:"postgres" yaml:"postgres"`
	MySQL     MySQL               `koanf:"mysql" yaml:"mysql"`
	Entities  []declared.Entity   `koanf:"entities" yaml:"entities"`
	Rules     []declared.Rule     `koanf:"rules" yaml:"rules"`
	Sets      []declared.Set      `koanf:"sets" yaml:"sets"`
	Queries   []declared.Query    `koanf:"queries" yaml:"queries"`
	Mutations []declared.Mutation `koanf:"mutations" yaml:"mutations"`
	App       appConfig           `koanf:"app" yaml:"app"`
	Streams   streamsConfig       `koanf:"streams" yaml:"streams"`
	Cluster   clusterConfig       `koanf:"cluster" yaml:"cluster"`
	Limits    limitsConfig        `koanf:"limits" yaml:"limits"`
	Timing    timingConfig        `koanf:"timing" yaml:"timing"`
	Log       Log                 `koanf:"log" yaml:"log"`
}

// Postgres configures the use of a PostgreSQL database.
type Postgres struct {
	ReplicationURL   Secret `koanf:"replication_url" yaml:"replication_url"`
	Slot             string `koanf:"slot" yaml:"slot"`
	Publication      string `koanf:"publication" yaml:"publication"`
	Connections      int    `koanf:"connections" yaml:"connections"`
	ReadConnections  int    `koanf:"read_connections" yaml:"read_connections"`
	WriteConnections int    `koanf:"write_connections" yaml:"write_connections"`
	TransactionBytes int    `koanf:"transaction_bytes" yaml:"transaction_bytes"`
	Timestamps       string `koanf:"timestamps" yaml:"timestamps"`

	RowSecurity RowSecurity `koanf:"row_security" yaml:"row_security"`
}

// RowSecurity has the fields of node.RowSecurity.
type RowSecurity struct {
	Role          string         `koanf:"role" yaml:"role"`
	AnonymousRole string         `koanf:"anonymous_role" yaml:"anonymous_role"`
	Settings      map[string]any `koanf:"settings" yaml:"settings"`

	AllowedRoles    []string `koanf:"allowed_roles" yaml:"allowed_roles"`
	IgnoreRoleClaim bool     `koanf:"ignore_role_claim" yaml:"ignore_role_claim"`
}

type TLS struct {
	Cert string `koanf:"cert" yaml:"cert"`
	Key  string `koanf:"key" yaml:"key"` // a file, not a secret
}

type Auth struct {
	Anonymous   bool   `koanf:"anonymous" yaml:"anonymous"`
	APIKeys     []Key  `koanf:"api_keys" yaml:"api_keys"`
	JWT         JWT    `koanf:"jwt" yaml:"jwt"`
	Issuers     []JWT  `koanf:"issuers" yaml:"issuers"`
	TenantClaim string `koanf:"tenant_claim" yaml:"tenant_claim"`

	OptionalClaims []string `koanf:"optional_claims" yaml:"optional_claims,omitempty"`
}

type Key struct {
	Name   string `koanf:"name" yaml:"name"`
	Key    Secret `koanf:"key" yaml:"key"`
	KeyEnv string `koanf:"key_env" yaml:"key_env"`
	Role   string `koanf:"role" yaml:"role,omitempty"`
}

type Channel struct {
	Pattern  string `koanf:"pattern" yaml:"pattern"`
	Guard    string `koanf:"guard" yaml:"guard"`
	Write    *bool  `koanf:"write" yaml:"write,omitempty"`
	Publish  string `koanf:"publish" yaml:"publish,omitempty"`
	State    string `koanf:"state" yaml:"state,omitempty"`
	Presence bool   `koanf:"presence" yaml:"presence"`
	Policy   string `koanf:"policy" yaml:"policy,omitempty"`

	PresenceData map[string]string `koanf:"presence_data" yaml:"presence_data,omitempty"`

	Row     declared.RowGuard `koanf:"row" yaml:"row,omitempty"`
	History historyConfig     `koanf:"history" yaml:"history"`

	FlushInterval time.Duration `koanf:"flush_interval" yaml:"flush_interval,omitempty"`
	Webhooks      []string      `koanf:"webhooks" yaml:"webhooks,omitempty"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

type Object struct {
	Pattern string `koanf:"pattern" yaml:"pattern"`
	Guard   string `koanf:"guard" yaml:"guard"`
	Write   *bool  `koanf:"write" yaml:"write,omitempty"`

	Row declared.RowGuard `koanf:"row" yaml:"row,omitempty"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

// appConfig says how to reach the application's backend.
type appConfig struct {
	URL       string        `koanf:"url" yaml:"url"`
	Secret    Secret        `koanf:"secret" yaml:"secret"`
	SecretEnv string        `koanf:"secret_env" yaml:"secret_env"`
	Timeout   time.Duration `koanf:"timeout" yaml:"timeout"`

	PreviousSecret Secret   `koanf:"previous_secret" yaml:"previous_secret"`
	Ask            []string `koanf:"ask" yaml:"ask"`
	Headers        []string `koanf:"headers" yaml:"headers"`
	Webhooks       []string `koanf:"webhooks" yaml:"webhooks,omitempty"`
}

// historyConfig configures the history of a channel. A size of zero means none.
type historyConfig struct {
	Size      int           `koanf:"size" yaml:"size"`
	TTL       time.Duration `koanf:"ttl" yaml:"ttl"`
	Bytes     int           `koanf:"bytes" yaml:"bytes"`
	AckWindow int           `koanf:"ack_window" yaml:"ack_window"`
}

func (h historyConfig) Options() *node.History {
	if h.Size == 0 {
		return nil
	}
	return &node.History{Size: h.Size, TTL: h.TTL, Bytes: int64(h.Bytes), AckWindow: h.AckWindow}
}

// streamsConfig says where the histories of channels and the logs of objects are kept: in memory,
// or in sqlite:FILE.
type streamsConfig struct {
	Channels string `koanf:"channels" yaml:"channels"`
	Objects  string `koanf:"objects" yaml:"objects"`

	FileBytes int64 `koanf:"file_bytes" yaml:"file_bytes"`
}

// clusterConfig makes the server one of several nodes. Without an engine it is alone.
type clusterConfig struct {
	Engine  Secret `koanf:"engine" yaml:"engine"`
	Prefix  string `koanf:"prefix" yaml:"prefix"`
	Address string `koanf:"address" yaml:"address"`
	Durable bool   `koanf:"durable" yaml:"durable"`
	Slots   int    `koanf:"slots" yaml:"slots"`
}

type limitsConfig struct {
	Connections              int `koanf:"connections" yaml:"connections"`
	AcceptsPerSecond         int `koanf:"accepts_per_second" yaml:"accepts_per_second"`
	AcceptBurst              int `koanf:"accept_burst" yaml:"accept_burst"`
	FrameBytes               int `koanf:"frame_bytes" yaml:"frame_bytes"`
	FramesPerSecond          int `koanf:"frames_per_second" yaml:"frames_per_second"`
	FrameBurst               int `koanf:"frame_burst" yaml:"frame_burst"`
	ChannelsPerConnection    int `koanf:"channels_per_connection" yaml:"channels_per_connection"`
	SubscriptionsPerTenant   int `koanf:"subscriptions_per_tenant" yaml:"subscriptions_per_tenant"`
	Channels                 int `koanf:"channels" yaml:"channels"`
	LiveQueriesPerConnection int `koanf:"live_queries_per_connection" yaml:"live_queries_per_connection"`
	LiveQueries              int `koanf:"live_queries" yaml:"live_queries"`
	QueueMessages            int `koanf:"queue_messages" yaml:"queue_messages"`
	QueueBytes               int `koanf:"queue_bytes" yaml:"queue_bytes"`
	DroppedFrames            int `koanf:"dropped_frames" yaml:"dropped_frames"`
	PresenceBytes            int `koanf:"presence_bytes" yaml:"presence_bytes"`
	StateBytes               int `koanf:"state_bytes" yaml:"state_bytes"`
	PublishBatch             int `koanf:"publish_batch" yaml:"publish_batch"`
	ObjectWaits              int `koanf:"object_waits" yaml:"object_waits"`
	ObjectWaitsPerClient     int `koanf:"object_waits_per_client" yaml:"object_waits_per_client"`
	ResultBytes              int `koanf:"result_bytes" yaml:"result_bytes"`
	TotalResultBytes         int `koanf:"total_result_bytes" yaml:"total_result_bytes"`
	LiveBytes                int `koanf:"live_bytes" yaml:"live_bytes"`
	RelatedBytes             int `koanf:"related_bytes" yaml:"related_bytes"`
	RowGuards                int `koanf:"row_guards" yaml:"row_guards"`
	DocumentBytes            int `koanf:"document_bytes" yaml:"document_bytes"`
	MutationBytes            int `koanf:"mutation_bytes" yaml:"mutation_bytes"`
	SignalsPerSecond         int `koanf:"signals_per_second" yaml:"signals_per_second"`
}

// ShareFiles lowers both limits of connections to what is possible together. A quarter is for plain
// HTTP, if that needs it.
func (c *Config) ShareFiles(possible int) {
	if c.Limits.Connections+c.HTTPConnections > possible {
		c.HTTPConnections = min(c.HTTPConnections, max(possible/4, 1))
		c.Limits.Connections = min(c.Limits.Connections, max(possible-c.HTTPConnections, 1))
	}
}

type timingConfig struct {
	PresenceGrace       time.Duration `koanf:"presence_grace" yaml:"presence_grace"`
	PresenceTTL         time.Duration `koanf:"presence_ttl" yaml:"presence_ttl"`
	HeartbeatInterval   time.Duration `koanf:"heartbeat_interval" yaml:"heartbeat_interval"`
	PingInterval        time.Duration `koanf:"ping_interval" yaml:"ping_interval"`
	PongTimeout         time.Duration `koanf:"pong_timeout" yaml:"pong_timeout"`
	WriteTimeout        time.Duration `koanf:"write_timeout" yaml:"write_timeout"`
	HelloTimeout        time.Duration `koanf:"hello_timeout" yaml:"hello_timeout"`
	IdleTimeout         time.Duration `koanf:"idle_timeout" yaml:"idle_timeout"`
	CommandTimeout      time.Duration `koanf:"command_timeout" yaml:"command_timeout"`
	AckTimeout          time.Duration `koanf:"ack_timeout" yaml:"ack_timeout"`
	ObjectEvent         time.Duration `koanf:"object_event" yaml:"object_event"`
	ReauthorizeInterval time.Duration `koanf:"reauthorize_interval" yaml:"reauthorize_interval"`
	DrainWindow         time.Duration `koanf:"drain_window" yaml:"drain_window"`
	HeaderTimeout       time.Duration `koanf:"header_timeout" yaml:"header_timeout"`
	KeepAnswers         time.Duration `koanf:"keep_answers" yaml:"keep_answers"`
}

type Log struct {
	Level  string `koanf:"level" yaml:"level"`
	Format string `koanf:"format" yaml:"format"`
}

// MemoryBytes is what all histories in memory take together.
const MemoryBytes = 256 << 20

func Defaults() Config {
	return Config{
		Addr: ":8080", Reload: ReloadManual, HTTPConnections: 16_384, HTTPFallback: true,
		Streams: streamsConfig{Channels: "memory", Objects: "sqlite:tidewire-objects.db", FileBytes: 4 << 30},
		Limits: limitsConfig{
			Connections: 250_000, AcceptsPerSecond: 1000, AcceptBurst: 2000, FrameBytes: 256 << 10, FramesPerSecond: 64, FrameBurst: 256,
			ChannelsPerConnection: 64, Channels: 1_000_000, LiveQueriesPerConnection: 128, QueueMessages: 1024, QueueBytes: 1 << 20, DroppedFrames: 32,
			ResultBytes: 32 << 20, TotalResultBytes: 256 << 20, RowGuards: 50_000, DocumentBytes: 512 << 20, MutationBytes: 32 << 20,
			PresenceBytes: 1024, StateBytes: 1024, PublishBatch: 1000, ObjectWaits: 10_000, ObjectWaitsPerClient: 256,
		},
		Timing: timingConfig{
			PresenceGrace: 10 * time.Second, PresenceTTL: time.Minute, HeartbeatInterval: 15 * time.Second, PingInterval: 25 * time.Second,
			PongTimeout: time.Minute, WriteTimeout: 10 * time.Second, HelloTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
			CommandTimeout: 30 * time.Second, AckTimeout: 5 * time.Second, ObjectEvent: 30 * time.Second, ReauthorizeInterval: 30 * time.Second, DrainWindow: 5 * time.Second, HeaderTimeout: 5 * time.Second,
			KeepAnswers: 7 * 24 * time.Hour,
		},
		Postgres: Postgres{Publication: "tidewire", Connections: connbudget.Default, TransactionBytes: 64 << 20},
		MySQL:    MySQL{ReadConnections: 8, WriteConnections: 8, TransactionBytes: 64 << 20},
		App:      appConfig{Timeout: 5 * time.Second},
		Cluster:  clusterConfig{Prefix: "tidewire", Slots: 5},
		Log:      Log{Level: "info", Format: "text"},
	}
}

// Errorf returns an error for a wrong configuration.
func Errorf(format string, args ...any) error {
	return wire.Errorf(wire.CodeConfigInvalid, format, args...)
}

// InKeys returns an error of the node with the keys of the configuration instead of its options.
func InKeys(err error) error {
	e := wire.AsError(err)
	if e.Code != wire.CodeConfigInvalid {
		return err
	}
	e.Message = strings.Replace(e.Message, "hub: origin ", "allowed_origins: ", 1)
	e.Message = strings.Replace(e.Message, "Options.Webhooks ", "app.webhooks ", 1)
	limits := reflect.TypeFor[limitsConfig]()
	for i := range limits.NumField() {
		f := limits.Field(i)
		e.Message = strings.ReplaceAll(e.Message, "Limits."+f.Name+" ", "limits."+f.Tag.Get("koanf")+" ")
	}
	return e
}

// Print returns the configuration as YAML, without secrets.
func (c Config) Print() ([]byte, error) {
	c.Auth.Issuers = slices.Clone(c.Auth.Issuers)
	for _, v := range c.Auth.Verifiers() {
		if u, err := url.Parse(v.JWKSURL); err == nil && u.User != nil {
			u.User = url.User(hidden)
			v.JWKSURL = u.String()
		}
	}
	var root yamlv3.Node
	if err := root.Encode(c); err != nil {
		return nil, err
	}
	escapeVariables(&root)
	return yamlv3.Marshal(&root)
}

// NodeOptions are the options of the node, without authentication.
func (c Config) NodeOptions() node.Options {
	orNone := func(d time.Duration) time.Duration {
		if d == 0 {
			return -1
		}
		return d
	}
	t := c.Timing
	return node.Options{
		Name:                c.Name,
		Build:               c.Build,
		AllowedOrigins:      c.AllowedOrigins,
		TrustedProxies:      c.Proxies(),
		OptionalClaims:      c.Auth.OptionalClaims,
		RepeatableWrites:    c.RepeatableWrites,
		Compression:         c.Compression,
		DisableHTTPFallback: !c.HTTPFallback,
		Profiling:           c.Profiling,
		RowSecurity:         node.RowSecurity(c.Postgres.RowSecurity),
		Limits:              node.Limits(c.Limits),
		PresenceGrace:       orNone(t.PresenceGrace),
		PresenceTTL:         t.PresenceTTL,
		HeartbeatInterval:   t.HeartbeatInterval,
		PingInterval:        t.PingInterval,
		PongTimeout:         t.PongTimeout,
		WriteTimeout:        t.WriteTimeout,
		HelloTimeout:        t.HelloTimeout,
		IdleTimeout:         t.IdleTimeout,
		CommandTimeout:      t.CommandTimeout,
		AckTimeout:          t.AckTimeout,
		ReauthorizeInterval: t.ReauthorizeInterval,
		DrainWindow:         orNone(t.DrainWindow),
		KeepAnswers:         t.KeepAnswers,
	}
}

// HasDeclarations reports whether clients can use anything besides live endpoints.
func (c Config) HasDeclarations() bool {
	return len(c.Channels)+len(c.Documents)+len(c.DurableStreams)+len(c.Objects)+len(c.Queries)+len(c.Mutations) > 0
}

// WritesDatabase reports whether Tidewire runs any mutation in the database itself.
func (c Config) WritesDatabase() bool {
	return slices.ContainsFunc(c.Mutations, func(m declared.Mutation) bool { return m.Call == "" })
}
