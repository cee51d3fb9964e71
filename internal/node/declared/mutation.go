package declared

import (
	"maps"
	"slices"

	"github.com/tidewire/tidewire/internal/write"
)

// Mutation declares a mutation: see write.Definition, and app.Caller for those that the
// application does itself.
type Mutation struct {
	Name     string         `koanf:"name" yaml:"name"`
	Aliases  []string       `koanf:"aliases" yaml:"aliases"`
	Entity   string         `koanf:"entity" yaml:"entity"`
	Insert   map[string]any `koanf:"insert" yaml:"insert"`
	Update   map[string]any `koanf:"update" yaml:"update"`
	Delete   bool           `koanf:"delete" yaml:"delete"`
	SQL      []string       `koanf:"sql" yaml:"sql"`
	Call     string         `koanf:"call" yaml:"call"`
	Conflict string         `koanf:"conflict" yaml:"conflict"`
	Guard    string         `koanf:"guard" yaml:"guard"`
	Require  string         `koanf:"require" yaml:"require,omitempty"`

	Upsert     map[string]any `koanf:"upsert" yaml:"upsert,omitempty"`
	On         []string       `koanf:"on" yaml:"on,omitempty"`
	InsertOnly []string       `koanf:"insert_only" yaml:"insert_only,omitempty"`
	Increment  map[string]any `koanf:"increment" yaml:"increment,omitempty"`
	Decrement  map[string]any `koanf:"decrement" yaml:"decrement,omitempty"`
	Where      string         `koanf:"where" yaml:"where,omitempty"`
	MayHide    []string       `koanf:"may_hide" yaml:"may_hide,omitempty"`
	Steps      []Step         `koanf:"steps" yaml:"steps,omitempty"`

	Input    []Input  `koanf:"input" yaml:"input,omitempty"`
	Webhooks []string `koanf:"webhooks" yaml:"webhooks,omitempty"`

	WithholdRows bool `koanf:"withhold_rows" yaml:"withhold_rows,omitempty"`
	RevealRows   bool `koanf:"reveal_rows" yaml:"reveal_rows,omitempty"`
	RowSecurity  bool `koanf:"row_security" yaml:"row_security,omitempty"`
	Unfiltered   bool `koanf:"unfiltered" yaml:"unfiltered,omitempty"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

// The values of [Mutation.Conflict].
const (
	LastWriteWins = "last-write-wins"
	ServerWins    = "server-wins"
)

// Definition returns the write as the node takes it.
func (m Mutation) Definition() *write.Definition {
	return &write.Definition{
		Entity: m.Entity, Insert: m.Insert, Update: m.Update, Delete: m.Delete, SQL: NoneIsNil(m.SQL),
		Decrement: m.Decrement, Where: m.Where, MayHide: NoneIsNil(m.MayHide),
		Upsert: m.Upsert, On: NoneIsNil(m.On), InsertOnly: NoneIsNil(m.InsertOnly), Increment: m.Increment, Steps: m.steps(),
		Conflict: m.Conflict == ServerWins, RowSecurity: m.RowSecurity, Unfiltered: m.Unfiltered,
		WithholdRows: m.WithholdRows, RevealRows: m.RevealRows,
	}
}

// Step is one write of a mutation: see write.Step.
type Step struct {
	Name       string         `koanf:"name" yaml:"name,omitempty"`
	Entity     string         `koanf:"entity" yaml:"entity"`
	Each       string         `koanf:"each" yaml:"each,omitempty"`
	Key        map[string]any `koanf:"key" yaml:"key,omitempty"`
	Insert     map[string]any `koanf:"insert" yaml:"insert,omitempty"`
	Upsert     map[string]any `koanf:"upsert" yaml:"upsert,omitempty"`
	On         []string       `koanf:"on" yaml:"on,omitempty"`
	InsertOnly []string       `koanf:"insert_only" yaml:"insert_only,omitempty"`
	Update     map[string]any `koanf:"update" yaml:"update,omitempty"`
	Increment  map[string]any `koanf:"increment" yaml:"increment,omitempty"`
	Decrement  map[string]any `koanf:"decrement" yaml:"decrement,omitempty"`
	Where      string         `koanf:"where" yaml:"where,omitempty"`
	MayHide    []string       `koanf:"may_hide" yaml:"may_hide,omitempty"`
	MayMiss    bool           `koanf:"may_miss" yaml:"may_miss,omitempty"`
	Delete     bool           `koanf:"delete" yaml:"delete,omitempty"`
}

func (m Mutation) steps() (steps []write.Step) {
	for _, s := range m.Steps {
		steps = append(steps, write.Step{
			Name: s.Name, Entity: s.Entity, Each: s.Each, Key: s.Key, Insert: s.Insert, Upsert: s.Upsert,
			On: NoneIsNil(s.On), InsertOnly: NoneIsNil(s.InsertOnly), Update: s.Update, Increment: s.Increment, Delete: s.Delete,
			Decrement: s.Decrement, Where: s.Where, MayHide: NoneIsNil(s.MayHide), MayMiss: s.MayMiss,
		})
	}
	return steps
}

// PlainWrites returns the inserts, updates and deletes that a mutation may do, each as a mutation
// of the same name. Checks that know only those use it. A mutation without an entity stands for
// itself.
func (m Mutation) PlainWrites() (plain []Mutation) {
	for _, s := range m.Steps {
		single := Mutation{
			Name: m.Name, Guard: m.Guard, Require: m.Require, Entity: s.Entity, Insert: s.Insert, Upsert: s.Upsert,
			On: s.On, InsertOnly: s.InsertOnly, Update: s.Update, Increment: s.Increment, Delete: s.Delete,
			Decrement: s.Decrement, Where: s.Where, MayHide: s.MayHide,
		}
		single.Webhooks = m.Webhooks
		plain = append(plain, single.PlainWrites()...)
	}
	if len(m.Steps) > 0 {
		return plain
	}
	one := m
	one.Upsert, one.Increment, one.Decrement = nil, nil, nil
	switch {
	case m.Upsert != nil:
		insert, update := one, one
		insert.Insert = merged(m.Upsert, m.Increment)
		update.Update = merged(m.Upsert, m.Increment)
		maps.DeleteFunc(update.Update, func(column string, _ any) bool {
			return slices.Contains(m.On, column) || slices.Contains(m.InsertOnly, column)
		})
		return []Mutation{insert, update}
	case m.Increment != nil || m.Decrement != nil:
		one.Update = merged(m.Update, merged(m.Increment, m.Decrement))
	}
	return []Mutation{one}
}

func merged(a, b map[string]any) map[string]any {
	both := map[string]any{}
	maps.Copy(both, a)
	maps.Copy(both, b)
	return both
}

// PlainWrites returns those of all mutations.
func (c All) PlainWrites() (plain []Mutation) {
	for _, m := range c.Mutations {
		plain = append(plain, m.PlainWrites()...)
	}
	return plain
}
