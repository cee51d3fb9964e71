package doctor

import (
	"io"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/scaffold"
)

// WarnOfAccess prints the mutations with which clients could widen their access, and counts them.
func WarnOfAccess(out io.Writer, cfg config.Config) int {
	d, warnings := doctor{out: out}, accesslint.Check(cfg)
	for _, w := range warnings {
		d.say("warn", "mutation %q: %s", w.Mutation, scaffold.Printable(w.Problem))
		d.say("", "fix: %s", scaffold.Printable(w.Fix))
	}
	return len(warnings)
}
