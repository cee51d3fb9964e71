package config

import (
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node/declared"
)

// DurableStream declares durable streams: see tidewire.DurableStreamOptions.
type DurableStream struct {
	Pattern  string            `koanf:"pattern" yaml:"pattern"`
	Guard    string            `koanf:"guard" yaml:"guard"`
	Write    *bool             `koanf:"write" yaml:"write,omitempty"`
	Row      declared.RowGuard `koanf:"row" yaml:"row,omitempty"`
	TTL      time.Duration     `koanf:"ttl" yaml:"ttl,omitempty"`
	Idle     time.Duration     `koanf:"idle" yaml:"idle,omitempty"`
	MaxBytes int64             `koanf:"max_bytes" yaml:"max_bytes,omitempty"`
	Lease    time.Duration     `koanf:"lease" yaml:"lease,omitempty"`
	Webhooks []string          `koanf:"webhooks" yaml:"webhooks,omitempty"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

func (c *Config) checkDurableStreams() error {
	for i, s := range c.DurableStreams {
		if s.Pattern == "" {
			return Errorf("durable_streams[%d]: pattern is missing", i)
		}
		if strings.TrimSpace(s.Guard) == "" {
			return Errorf("durable_streams[%d] %q: guard is missing; want public, authenticated, readonly or an expression", i, s.Pattern)
		}
	}
	return nil
}

// KeepsObjectLogs reports whether a declaration needs the store of streams.objects.
func (c *Config) KeepsObjectLogs() bool { return len(c.Objects)+len(c.DurableStreams) > 0 }
