package declared

import (
	"time"

	"github.com/tidewire/tidewire/internal/write/inputs"
)

// Input declares an input of a mutation: see node.Input.
type Input struct {
	Name     string   `koanf:"name" yaml:"name"`
	Aliases  []string `koanf:"aliases" yaml:"aliases,omitempty"`
	Type     string   `koanf:"type" yaml:"type,omitempty"`
	List     bool     `koanf:"list" yaml:"list,omitempty"`
	Optional bool     `koanf:"optional" yaml:"optional,omitempty"`
	Default  any      `koanf:"default" yaml:"default,omitempty"`
	Max      int      `koanf:"max" yaml:"max,omitempty"`
	Length   Length   `koanf:"length" yaml:"length,omitempty"`
	Range    Range    `koanf:"range" yaml:"range,omitempty"`
	In       []any    `koanf:"in" yaml:"in,omitempty"`
}

// Length bounds the length of an input.
type Length struct {
	Min any `koanf:"min" yaml:"min,omitempty"`
	Max any `koanf:"max" yaml:"max,omitempty"`
}

// Range is a type of its own, because the JSON Schema describes each type once.
type Range Length

// Inputs returns the declared inputs of the mutation.
func (m Mutation) Inputs() (all []inputs.Field) {
	for _, c := range m.Input {
		in := inputs.Field{
			Name: c.Name, Aliases: c.Aliases, Type: c.Type, List: c.List, Optional: c.Optional, Default: c.asSent(c.Default),
			Max: c.Max, Length: inputs.Bounds(c.Length), Range: inputs.Bounds(c.Range), In: c.In[:0:0],
		}
		for _, allowed := range c.In {
			in.In = append(in.In, c.asSent(allowed))
		}
		all = append(all, in)
	}
	return all
}

// InputRules returns the compiled inputs of a mutation whose configuration has been checked.
func (m Mutation) InputRules() inputs.Rules {
	rules, _ := inputs.Compile(m.Inputs()) // Loading the file has reported the error.
	return rules
}

// asSent turns a date, which YAML reads as a time, back into what a client would send.
func (c Input) asSent(v any) any {
	at, isTime := v.(time.Time)
	if isTime && c.Type != "timestamp" && c.Type != "timestamptz" && at.Equal(at.Truncate(24*time.Hour)) {
		return at.Format(time.DateOnly)
	}
	return v
}
