package checks

import (
	"context"
	"log/slog"
	"slices"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/query/advise"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/ruletimes"
	"github.com/tidewire/tidewire/storage/postgres"
)

// display presents the findings of one configuration of a running server.
type display struct {
	show      func([]finding.Finding) // replaces the console's list
	announce  func(finding.Finding)   // writes to the log or the terminal
	announced []finding.Finding
}

// follow presents the outcome of a pass, and repeats a pass that was interrupted.
func (d *display) follow(ctx context.Context, pass func() []finding.Finding) {
	for passes := 1; ; passes++ {
		found := pass()
		if ctx.Err() != nil { // Its errors say nothing about the database.
			return
		}
		d.replace(found)
		if passes == maxPasses || !slices.ContainsFunc(found, isInterruption) {
			return
		}
		if !backoff.Sleep(ctx, retryDelay) {
			return
		}
	}
}

func isInterruption(f finding.Finding) bool {
	codes := []string{codeDatabaseError, string(postgres.CodeUnreachable), server.ErrMySQLUnreachable.Error()}
	return f.Severity == finding.Unknown || slices.Contains(codes, f.Code)
}

// replace shows the findings, except hints, and announces the new ones. All become warnings: a
// critical finding of a server means that clients fail now, which the node reports by itself. The
// hint that a rule ignores the actor is announced too, since it may be a leak, and so is that of a
// withheld column, since a page may miss it.
func (d *display) replace(found []finding.Finding) {
	var warnings, hints []finding.Finding
	for _, f := range found {
		if f.Severity != finding.Hint {
			warnings = append(warnings, f.As(finding.Warning))
		} else if f.Code == accesslint.CodeIgnoresActor || f.Code == codeWithheld {
			hints = append(hints, f)
		}
	}
	d.show(forConsole(warnings))
	for _, f := range slices.Concat(warnings, hints) {
		if !slices.Contains(d.announced, f) {
			d.announced = append(d.announced, f)
			d.announce(f)
		}
	}
}

// forConsole joins the messages of findings that are otherwise equal, since the admin API keeps one
// of those. It leaves out the indexes of queries, which that API checks when it is asked.
func forConsole(found []finding.Finding) (shown []finding.Finding) {
	for i, f := range found {
		if f.Code == advise.CodeIndex || f.Code == codeQueryUnchecked || slices.Contains(found[:i], f) {
			continue
		}
		alike := func(o finding.Finding) bool { return o.Code == f.Code && o.Subject == f.Subject && o.Fix == f.Fix }
		if first := slices.IndexFunc(shown, alike); first >= 0 {
			shown[first].Message += "; " + f.Message
		} else {
			shown = append(shown, f)
		}
	}
	return shown
}

// LogTo returns the function by which a server announces its findings. Some codes have a headline
// of their own, for which operators may already search their logs.
func LogTo(log *slog.Logger) func(finding.Finding) {
	return func(f finding.Finding) {
		switch f.Code {
		case accesslint.CodeUnruled:
			f.Log(log.With("mutation", f.Subject), "mutation writes without a rule")
		case accesslint.CodeSecondEntity:
			f.Log(log, "mutation may return private data")
		case codeWithheld: // The node logs each such column itself, also after a migration.
		case ruletimes.Code:
			f.Log(log, "access rule compares times in different formats")
		default:
			f.Log(log, "the configuration needs attention")
		}
	}
}
