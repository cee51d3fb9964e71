package cli

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/doctor"
	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/resources"
)

// doctorCmd is `tidewire doctor`. It checks everything that a server needs, and says how to fix
// what is wrong. It changes nothing.
type doctorCmd struct {
	Config  string        `short:"c" help:"Configuration file (default: tidewire.yaml, if present)." placeholder:"FILE"`
	Token   string        `help:"Explain why a client token is accepted or rejected; - reads it from standard input." placeholder:"TOKEN"`
	Nodes   int           `help:"Size of the cluster, for the check of database connections." default:"3"`
	Strict  bool          `help:"Exit with status 1 if there are warnings."`
	Verbose bool          `help:"Also print each declaration with its plan, and hints about performance and changed defaults."`
	Timeout time.Duration `help:"Time limit for all checks together." default:"30s"`
}

// Run prints the report.
func (c *doctorCmd) Run(ctx context.Context, p *program) error {
	if c.Timeout <= 0 {
		return &usageError{errors.New("--timeout must be positive, as in 2m")}
	}
	if c.Nodes < 1 {
		return &usageError{errors.New("--nodes must be at least 1")}
	}
	ctx, cancel := server.WithTimeLimit(ctx, c.Timeout)
	defer cancel()
	source := p.loader(c.Config)
	cfg, file, err := source.Load()
	if err != nil {
		return err
	}
	given, err := source.GivenKeys()
	if err != nil {
		return err
	}
	return doctor.Run(ctx, doctor.Options{
		Config: cfg,
		File:   file,
		Strict: c.Strict,
		Out:    p.stdout,
		Probing: checks.Probing{
			Token:          c.Token,
			Stdin:          p.stdin,
			Nodes:          c.Nodes,
			Verbose:        c.Verbose,
			Given:          given,
			Locate:         source.Locate,
			RaiseFileLimit: resources.RaiseFileLimit,
		},
	})
}
