package declared

import (
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
)

// RowGuard is the row of a pattern: see node.RowGuard. The zero value stands for none.
type RowGuard struct {
	Entity  string            `koanf:"entity" yaml:"entity"`
	Key     map[string]string `koanf:"key" yaml:"key,omitempty"`
	Write   string            `koanf:"write" yaml:"write,omitempty"`
	Barrier *bool             `koanf:"barrier" yaml:"barrier,omitempty"`
	Every   time.Duration     `koanf:"every" yaml:"every,omitempty"`

	NeverReused bool `koanf:"never_reused" yaml:"never_reused,omitempty"`
}

// Options returns nil if there is no row guard.
func (r RowGuard) Options() *access.RowGuard {
	if r.Entity == "" {
		return nil
	}
	return &access.RowGuard{Entity: r.Entity, Key: r.Key, Write: r.Write, NoBarrier: r.Barrier != nil && !*r.Barrier, Every: r.Every, NeverReused: r.NeverReused}
}

// GuardedPattern is a pattern with a row guard.
type GuardedPattern struct {
	List    string // the key of its list, such as channels
	Index   int
	Pattern string
	Guard   string
	Row     RowGuard
	// IsTransient means that it keeps no data, as a channel without a history.
	IsTransient bool
	// Updates and Columns are empty unless the pattern is a document.
	Updates string
	Columns map[string]string

	Accept []string
}
