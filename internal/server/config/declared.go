package config

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/celrules"
)

// Declared returns the declarations as the verdict reads them.
func (c Config) Declared() declared.All {
	engine, _, _ := dburl.Parse(string(c.Database))
	return declared.All{
		Rules: c.Rules, Sets: c.Sets, Entities: c.Entities, Queries: c.Queries, Mutations: c.Mutations,
		RowGuards: c.RowGuards(), Engine: engine, Outline: celrules.Outline,
	}
}

// RowGuards lists the patterns that have a row guard.
func (c Config) RowGuards() (all []declared.GuardedPattern) {
	add := func(g declared.GuardedPattern, list string, index int) {
		g.List, g.Index = list, index
		if g.Row.Entity != "" {
			all = append(all, g)
		}
	}
	for i, ch := range c.Channels {
		g := declared.GuardedPattern{Pattern: ch.Pattern, Guard: ch.Guard, Row: ch.Row, Accept: ch.Accept}
		g.IsTransient = ch.History.Options() == nil
		add(g, "channels", i)
	}
	for i, o := range c.Objects {
		add(declared.GuardedPattern{Pattern: o.Pattern, Guard: o.Guard, Row: o.Row, Accept: o.Accept}, "objects", i)
	}
	for i, s := range c.DurableStreams {
		add(declared.GuardedPattern{Pattern: s.Pattern, Guard: s.Guard, Row: s.Row, Accept: s.Accept}, "durable_streams", i)
	}
	for i, d := range c.Documents {
		g := declared.GuardedPattern{Pattern: d.Pattern, Guard: d.Guard, Row: d.Row, Accept: d.Accept}
		g.Updates, g.Columns = d.Updates, d.Columns
		add(g, "documents", i)
	}
	return all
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

func (c *Config) checkRowGuards() error {
	for _, g := range c.RowGuards() {
		if !slices.ContainsFunc(c.Entities, func(e declared.Entity) bool { return e.Name == g.Row.Entity }) {
			return Errorf("%s[%d] %q: row: there is no entity %q", g.List, g.Index, g.Pattern, g.Row.Entity)
		}
	}
	return nil
}
