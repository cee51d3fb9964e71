package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/cli/typegen"
)

// typesCmd is `tidewire types`. It writes a TypeScript module with a definition of each live query,
// mutation and channel: the types of inputs and rows, and what a page predicts of a write. The same
// configuration and tables give the same text.
type typesCmd struct {
	Config  string        `short:"c" help:"Configuration file (default: tidewire.yaml, if present)." placeholder:"FILE"`
	Check   string        `help:"Exit with 1 if this file is out of date. Writes nothing." placeholder:"FILE"`
	Local   bool          `help:"Generate for tidewire/local: types of optimistic rows, and offline results."`
	ORM     bool          `name:"orm" help:"Give rows and inputs camelCase names and Dates, as Prisma and Drizzle do."`
	Timeout time.Duration `help:"Time limit (default: 30s, and 20ms for each query and mutation)." placeholder:"DURATION"`
}

// errOldTypes means that a file of types is not what the server declares.
var errOldTypes = errors.New("types: the file is out of date")

// Run writes the module.
func (c *typesCmd) Run(ctx context.Context, p *program) error {
	if c.Timeout < 0 {
		return &usageError{errors.New("--timeout must be positive, as in 2m")}
	}
	cfg, err := p.loadWithoutSecrets(c.Config)
	if err != nil {
		return err
	}
	options := typegen.Options{Local: c.Local, ORM: c.ORM}
	if c.Check == "" {
		text, err := typegen.Generate(ctx, cfg, options, c.Timeout)
		if err != nil {
			return err
		}
		_, err = p.stdout.Write(text)
		return err
	}
	have, err := os.ReadFile(c.Check)
	if err != nil {
		return &usageError{err}
	}
	recorded := typegen.OptionsOf(have)
	options = typegen.Options{Local: c.Local || recorded.Local, ORM: c.ORM || recorded.ORM}
	current, breaking, err := typegen.Check(ctx, cfg, options, c.Timeout, have)
	if current || err != nil {
		return err
	}
	err = fmt.Errorf("%w; regenerate it with `tidewire types%s`", errOldTypes, options.Flags())
	if breaking == nil {
		return err
	}
	return fmt.Errorf("%w\nThese changes would break an open tab or a queued write:\n  %s", err, strings.Join(breaking, "\n  "))
}
