package checks

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/mysql"
	"github.com/tidewire/tidewire/storage/postgres"
)

// CodeIncomplete means that something which the server needs could not be checked.
const CodeIncomplete = finding.CodeIncomplete

// These codes mean that a statement of a check has failed.
const (
	codeDatabaseError  = "DATABASE_ERROR"
	codeQueryUnchecked = "QUERY_CHECK_FAILED"
)

var quiet = slog.New(slog.DiscardHandler)

// Report receives the outcome of checks while they run.
type Report interface {
	Found(finding.Finding)
	// Passed receives something that is in order.
	Passed(text string)
	// Detail receives a line that explains the previous call.
	Detail(text string)
}

// collector is a [Report] that keeps only the findings.
type collector []finding.Finding

func (c *collector) Found(f finding.Finding) { *c = append(*c, f) }
func (*collector) Passed(string)             {}
func (*collector) Detail(string)             {}

// examination is one pass over the checks, on one goroutine.
type examination struct {
	report Report

	// A check uses only the fields that its needs name.
	cfg      config.Config      // file
	server   *server.Server     // file
	db       feed.Database      // database
	declared server.Declared    // database
	postgres *postgres.Database // onPostgres
	mysql    *mysql.Database    // onMySQL
	node     *node.Node         // node
	probing  Probing            // probe

	outage   error    // the last one of the database
	failures int      // critical findings
	advised  []string // the fixes that earlier queries needed
	failing  []string // the mutations that are known not to work
	undated  []string // the patterns that were reported for lacking a time of creation

	// late returns the time limit once it has cut the checks of the database short. It is nil
	// before those checks.
	late func() error
}

// run makes the selected checks, if they apply to the kind of database.
func (x *examination) run(ctx context.Context, selected func(check) bool) {
	x.postgres, _ = x.db.(*postgres.Database)
	x.mysql, _ = x.db.(*mysql.Database)
	for _, c := range list {
		applies := !c.needsAny(onPostgres|onMySQL) || x.postgres != nil && c.needsAny(onPostgres) || x.mysql != nil && c.needsAny(onMySQL)
		if applies && selected(c) {
			x.attempt("configuration", func() { c.run(x, ctx) })
		}
	}
}

// runOnNode is run for a node that serves clients, or is about to.
func (x *examination) runOnNode(ctx context.Context, selected func(check) bool) {
	// The node decides about access, so it must never plan from a prefetched copy of the catalog.
	x.run(ctx, func(c check) bool { return selected(c) && c.needsAny(declaredNode) })
	x.run(server.Prefetch(ctx, x.db, x.cfg), func(c check) bool { return selected(c) && !c.needsAny(declaredNode) })
}

// attempt makes a check, and reports it as unfinished if it panics.
func (x *examination) attempt(subject string, check func()) {
	x.found(finding.Attempt(subject, check)...)
}

// isLate reports whether the checks of the database now fail for no reason of their own.
func (x *examination) isLate() bool { return x.late != nil && x.late() != nil }

// reportTimeLimit reports that the checks of the database were cut short, if they were.
func (x *examination) reportTimeLimit(fix string) {
	if !x.isLate() {
		return
	}
	limit := x.late()
	x.late = nil
	x.unknown(CodeIncomplete, "database", fmt.Sprintf("database: %v before all checks were made", limit), fix)
}

func (x *examination) found(all ...finding.Finding) {
	if x.isLate() {
		return
	}
	for _, f := range all {
		f, isAccepted := x.judge(f)
		if isAccepted {
			continue
		}
		if f.Severity == finding.Critical {
			x.failures++
		}
		x.report.Found(f)
	}
}

func (x *examination) fail(code, subject, message, fix string) {
	x.found(finding.Finding{Code: code, Severity: finding.Critical, Subject: subject, Message: message, Fix: fix})
}

func (x *examination) warn(code, subject, message, fix string) {
	x.found(finding.Finding{Code: code, Severity: finding.Warning, Subject: subject, Message: message, Fix: fix})
}

func (x *examination) hint(code, subject, message, fix string) {
	x.found(finding.Finding{Code: code, Severity: finding.Hint, Subject: subject, Message: message, Fix: fix})
}

func (x *examination) unknown(code, subject, message, fix string) {
	x.found(finding.Finding{Code: code, Severity: finding.Unknown, Subject: subject, Message: message, Fix: fix})
}

func (x *examination) passed(format string, args ...any) {
	if !x.isLate() {
		x.report.Passed(fmt.Sprintf(format, args...))
	}
}

// planned is passed for a single declaration, which only a verbose report lists.
func (x *examination) planned(format string, args ...any) {
	if x.probing.Verbose {
		x.passed(format, args...)
	}
}

func (x *examination) detail(format string, args ...any) {
	if !x.isLate() {
		x.report.Detail(fmt.Sprintf(format, args...))
	}
}

// declaration is the part of the configuration that a finding is about.
type declaration struct{ place, name string }

func listed(key string, index int, name string) declaration {
	return declaration{fmt.Sprintf("%s[%d]", key, index), name}
}

func (d declaration) String() string { return fmt.Sprintf("%s %q", d.place, d.name) }
