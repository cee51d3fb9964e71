package config

import (
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
	docs "github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/node/webhooks"
)

// Document declares collaborative documents: see tidewire.DocumentOptions.
type Document struct {
	Pattern  string            `koanf:"pattern" yaml:"pattern"`
	Guard    string            `koanf:"guard" yaml:"guard"`
	Row      declared.RowGuard `koanf:"row" yaml:"row"`
	Updates  string            `koanf:"updates" yaml:"updates"`
	Touch    string            `koanf:"touch" yaml:"touch,omitempty"`
	MaxBytes int               `koanf:"max_bytes" yaml:"max_bytes,omitempty"`

	Columns map[string]string `koanf:"columns" yaml:"columns,omitempty"`

	Seed     string   `koanf:"seed" yaml:"seed,omitempty"`
	Webhooks []string `koanf:"webhooks" yaml:"webhooks,omitempty"`

	MinEditorVersion int `koanf:"min_editor_version" yaml:"min_editor_version,omitempty"`

	Accept []string `koanf:"accept" yaml:"accept,omitempty"`
}

// Options returns the declaration without its guard and its seed.
func (d Document) Options() docs.Options {
	o := docs.Options{Row: d.Row.Options(), Updates: d.Updates, Touch: d.Touch, MaxBytes: d.MaxBytes, Columns: d.Columns, MinEditorVersion: d.MinEditorVersion}
	for _, name := range d.Webhooks {
		o.Webhooks = append(o.Webhooks, webhooks.Type(name))
	}
	return o
}

func (c *Config) checkDocuments() error {
	for i, d := range c.Documents {
		if d.Pattern == "" {
			return Errorf("documents[%d]: pattern is missing", i)
		}
		if strings.TrimSpace(d.Guard) == "" {
			return Errorf("documents[%d] %q: guard is missing; want public, authenticated, readonly or an expression", i, d.Pattern)
		}
		if d.Seed != "" && d.Seed != declared.ByApp {
			return Errorf("documents[%d] %q: seed is %q, want app", i, d.Pattern, d.Seed)
		}
		if err := d.Options().Check(d.Pattern); err != nil {
			return Errorf("documents[%d] %q: %v", i, d.Pattern, err)
		}
	}
	return nil
}
