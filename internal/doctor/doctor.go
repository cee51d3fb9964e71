// Package doctor prints the outcome of all checks, and decides whether the command fails.
package doctor

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// ErrUnwell means that a finding prevents the server from working.
var ErrUnwell = errors.New("doctor: the server cannot work before this is fixed")

// errBlind means that something which the server needs could not be checked.
var errBlind = errors.New("doctor: not everything could be checked")

// errWarned means that a strict run has found warnings.
var errWarned = errors.New("doctor: there are warnings, which --strict treats as failures")

// Options describe what to examine.
type Options struct {
	checks.Probing
	Config config.Config
	// File names the configuration in the report.
	File string
	// Strict makes warnings fail the run.
	Strict bool
	// Out receives the report.
	Out io.Writer
}

// Run checks the configuration, the limits of the system, the stores and the database.
func Run(ctx context.Context, o Options) error {
	s, err := server.NewUnconnected(ctx, o.Config)
	if err != nil {
		return o.Locate(err)
	}
	r := &report{out: o.Out, verbose: o.Verbose}
	r.Passed("configuration: " + o.File)
	checks.All(ctx, s, o.Config, o.Probing, r)
	r.finish()
	switch {
	case slices.ContainsFunc(r.found, isCritical):
		return ErrUnwell
	case slices.ContainsFunc(r.found, isIncomplete):
		return errBlind
	case o.Strict && slices.ContainsFunc(r.found, failsStrictRun):
		return errWarned
	}
	return nil
}

func isCritical(f finding.Finding) bool { return f.Severity == finding.Critical }

func isIncomplete(f finding.Finding) bool { return f.Code == checks.CodeIncomplete }

func failsStrictRun(f finding.Finding) bool {
	return f.Severity == finding.Warning && !checks.MayBeIntended(f)
}
