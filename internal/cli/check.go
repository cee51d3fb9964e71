package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
)

// checkCmd is `tidewire check`. It opens no store, and needs no database and no secrets.
type checkCmd struct {
	Config string `short:"c" help:"Configuration file (default: tidewire.yaml)." placeholder:"FILE"`
	Schema bool   `help:"Print the JSON Schema of the configuration instead."`
}

// Run validates the configuration.
func (c *checkCmd) Run(ctx context.Context, p *program) error {
	if c.Schema {
		schema, err := config.JSONSchema()
		if err == nil {
			_, err = p.stdout.Write(schema)
		}
		return err
	}
	unset := map[string]bool{}
	source := p.loader(c.Config)
	source.MayBeUnset = func(name string, _ bool) bool {
		unset[name] = true
		return true
	}
	cfg, file, err := source.Load()
	if err != nil {
		return err
	}
	if file == configfile.None {
		return &usageError{errors.New("there is no tidewire.yaml here: name a file with -c, or run tidewire init")}
	}
	cfg.TLS = config.TLS{} // the key is a secret too
	advice, err := checks.VerdictOnFile(ctx, cfg)
	for _, f := range advice {
		fmt.Fprint(p.stdout, f.Text())
	}
	if err != nil {
		return source.Locate(err)
	}
	fmt.Fprintf(p.stdout, "%s is valid.\n", file)
	if !strings.Contains(string(cfg.Database), config.PlaceholderURL) { // Laravel's variables may name it.
		delete(unset, "DATABASE_URL")
	}
	if len(unset) > 0 {
		fmt.Fprintf(p.stdout, "Not set here, and needed to serve: %s\n", strings.Join(slices.Sorted(maps.Keys(unset)), ", "))
	}
	if cfg.Database != "" {
		fmt.Fprintln(p.stdout, "To check it against the database too, as serve does, run tidewire doctor.")
	}
	return nil
}
