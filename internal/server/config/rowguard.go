package config

import (
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node"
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
func (r RowGuard) Options() *node.RowGuard {
	if r.Entity == "" {
		return nil
	}
	return &node.RowGuard{Entity: r.Entity, Key: r.Key, Write: r.Write, NoBarrier: r.Barrier != nil && !*r.Barrier, Every: r.Every, NeverReused: r.NeverReused}
}

// checkRowGuardValue looks at the file's own value, because after decoding an empty row could not
// be told from a missing one, and would leave the pattern open.
func checkRowGuardValue(at string, value any) error {
	members, _ := value.(map[string]any)
	isBlank := func(v any) bool {
		text, isText := v.(string)
		return v == nil || isText && strings.TrimSpace(text) == ""
	}
	if isBlank(members["entity"]) {
		return Errorf("%s needs an entity, as in row: {entity: project}", at)
	}
	if write, given := members["write"]; given && isBlank(write) {
		return Errorf(`%s.write is empty: use "TRUE" to let all who see the row write, or leave it out`, at)
	}
	return nil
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
}

// RowGuards lists the patterns that have a row guard.
func (c *Config) RowGuards() (all []GuardedPattern) {
	for i, ch := range c.Channels {
		all = append(all, GuardedPattern{"channels", i, ch.Pattern, ch.Guard, ch.Row, ch.History.Options() == nil})
	}
	for i, o := range c.Objects {
		all = append(all, GuardedPattern{"objects", i, o.Pattern, o.Guard, o.Row, false})
	}
	for i, s := range c.DurableStreams {
		all = append(all, GuardedPattern{"durable_streams", i, s.Pattern, s.Guard, s.Row, false})
	}
	for i, d := range c.Documents {
		all = append(all, GuardedPattern{"documents", i, d.Pattern, d.Guard, d.Row, false})
	}
	return slices.DeleteFunc(all, func(g GuardedPattern) bool { return g.Row.Entity == "" })
}

func (c *Config) checkRowGuards() error {
	for _, g := range c.RowGuards() {
		if !slices.ContainsFunc(c.Entities, func(e Entity) bool { return e.Name == g.Row.Entity }) {
			return Errorf("%s[%d] %q: row: there is no entity %q", g.List, g.Index, g.Pattern, g.Row.Entity)
		}
	}
	return nil
}
