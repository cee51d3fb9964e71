package config

import (
	"strings"

	docs "github.com/tidewire/tidewire/internal/node/documents"
)

// Document declares collaborative documents: see tidewire.DocumentOptions.
type Document struct {
	Pattern  string   `koanf:"pattern" yaml:"pattern"`
	Guard    string   `koanf:"guard" yaml:"guard"`
	Row      RowGuard `koanf:"row" yaml:"row"`
	Updates  string   `koanf:"updates" yaml:"updates"`
	Touch    string   `koanf:"touch" yaml:"touch,omitempty"`
	MaxBytes int      `koanf:"max_bytes" yaml:"max_bytes,omitempty"`

	Columns map[string]string `koanf:"columns" yaml:"columns,omitempty"`
}

// Options returns the declaration without its guard.
func (d Document) Options() docs.Options {
	return docs.Options{Row: d.Row.Options(), Updates: d.Updates, Touch: d.Touch, MaxBytes: d.MaxBytes, Columns: d.Columns}
}

func (c *Config) checkDocuments() error {
	for i, d := range c.Documents {
		if d.Pattern == "" {
			return Errorf("documents[%d]: pattern is missing", i)
		}
		if strings.TrimSpace(d.Guard) == "" {
			return Errorf("documents[%d] %q: guard is missing; want public, authenticated, readonly or an expression", i, d.Pattern)
		}
		if err := d.Options().Check(d.Pattern); err != nil {
			return Errorf("documents[%d] %q: %v", i, d.Pattern, err)
		}
	}
	return nil
}
