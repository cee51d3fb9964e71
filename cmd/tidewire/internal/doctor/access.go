package doctor

import (
	"io"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/scaffold"
)

// WarnOfAccess prints the declarations with which clients could widen their access or learn hidden
// data. It counts those that fail a strict check, which advice does only for a certain leak.
func WarnOfAccess(out io.Writer, cfg config.Config) int {
	d, warnings := doctor{out: out}, append(accesslint.Check(cfg), accesslint.Unruled(cfg)...)
	for _, w := range warnings {
		d.say("warn", "mutation %q: %s", w.Mutation, scaffold.Printable(w.Problem))
		d.say("", "fix: %s", scaffold.Printable(w.Fix))
	}
	failing := len(warnings)
	for _, a := range accesslint.Advise(cfg) {
		d.say("warn", "%s: %s", a.Subject, scaffold.Printable(a.Problem))
		d.say("", "fix: %s", scaffold.Printable(a.Fix))
		if a.Leak {
			failing++
		}
	}
	return failing
}
