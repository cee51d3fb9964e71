package cli

import (
	"context"
	"errors"
	"regexp"

	"github.com/tidewire/tidewire/internal/cli/dev"
	"github.com/tidewire/tidewire/internal/cli/typegen"
)

// devCmd is `tidewire dev`, which package dev describes.
type devCmd struct {
	Config string `short:"c" help:"Configuration file, reloaded on change (default: tidewire.yaml, if present)." placeholder:"FILE"`
	Port   int    `help:"Port to listen on. If it is in use, the next free one is chosen." default:"8080"`
	LAN    bool   `name:"lan" help:"Accept other devices on the network. They need the development key."`
	Key    string `help:"Development key, at least 16 letters and digits. Generated at each start by default."`
	NoOpen bool   `help:"Do not open the start page in the browser."`

	Database string `help:"PostgreSQL or MySQL URL, or SQLite file, whose tables the start page shows live." placeholder:"URL"`
	Types    string `help:"Keep TypeScript definitions in this file up to date." placeholder:"FILE"`
	Local    bool   `help:"Generate --types for tidewire/local."`
	ORM      bool   `name:"orm" help:"Generate --types with camelCase names and Dates."`
}

var keyForm = regexp.MustCompile(`^[A-Za-z0-9_-]{16,128}$`)

// Run serves until ctx ends.
func (c *devCmd) Run(ctx context.Context, p *program) (err error) {
	if c.Port < 0 || c.Port > 65535 {
		return &usageError{errors.New("--port must be 0 to 65535; 0 takes any free port")}
	}
	if c.Key != "" && !keyForm.MatchString(c.Key) {
		return &usageError{errors.New("--key must have at least 16 characters, all of them letters, digits, - or _")}
	}
	source := p.loader(c.Config)
	if c.Database != "" {
		source.Database, err = databaseURL(c.Database)
		if err != nil {
			return err
		}
	}
	err = dev.Run(ctx, dev.Options{
		Source: source, Port: c.Port, LAN: c.LAN, Key: c.Key, NoOpen: c.NoOpen,
		Types: c.Types, Typing: typegen.Options{Local: c.Local, ORM: c.ORM},
		Stdout: p.stdout, Stderr: p.stderr,
	})
	if errors.Is(err, dev.ErrForeignFile) {
		return &usageError{err}
	}
	return err
}
