package config

import (
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
)

// Writes has the keys that say whether clients write to a channel, an object or a stream.
type Writes struct {
	List    string // the key of its list, such as channels
	Index   int
	Pattern string

	guard, publish string
	write          *bool
	hasRow         bool
	rowWrite       string
}

// Writes lists the channels, the objects and the streams.
func (c *Config) Writes() (all []Writes) {
	for i, ch := range c.Channels {
		hasRow := ch.Row.Entity != ""
		all = append(all, Writes{"channels", i, ch.Pattern, ch.Guard, ch.Publish, ch.Write, hasRow, ch.Row.Write})
	}
	for i, o := range c.Objects {
		hasRow := o.Row.Entity != ""
		all = append(all, Writes{"objects", i, o.Pattern, o.Guard, "", o.Write, hasRow, o.Row.Write})
	}
	for i, s := range c.DurableStreams {
		hasRow := s.Row.Entity != ""
		all = append(all, Writes{"durable_streams", i, s.Pattern, s.Guard, "", s.Write, hasRow, s.Row.Write})
	}
	return all
}

// IsUnstated reports whether only the default keeps clients from writing.
func (w Writes) IsUnstated() bool {
	switch strings.TrimSpace(w.guard) {
	case declared.ByApp, "readonly", "false":
		return false
	}
	return w.write == nil && w.publish == "" && !w.hasRow
}

// ClientsWrite returns the value of the key write. Its default is true only for the guard app,
// whose answers list the actions that they allow.
func ClientsWrite(write *bool, guard string) bool {
	if write != nil {
		return *write
	}
	return strings.TrimSpace(guard) == declared.ByApp
}

// checkWrites refuses a value of write that another key would overrule.
func (c *Config) checkWrites() error {
	for _, w := range c.Writes() {
		if problem := w.contradiction(); problem != "" {
			return Errorf("%s[%d] %q: %s", w.List, w.Index, w.Pattern, problem)
		}
	}
	return nil
}

func (w Writes) contradiction() string {
	switch {
	case w.write == nil:
	case !*w.write && (w.publish != "" || w.rowWrite != ""):
		return "write is false, but row.write or publish lets clients write; remove one"
	case *w.write && strings.TrimSpace(w.guard) == "readonly":
		return "write is true, but the guard readonly lets no client write; change one"
	case *w.write && w.hasRow && w.rowWrite == "":
		return "write is true, but under a row guard clients need row.write; add that condition"
	}
	return ""
}
