// Package doctor checks everything that a server needs, and says how to fix what is wrong. It
// changes nothing.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/db/advise"
	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// ErrUnwell means that a finding prevents the server from working.
var ErrUnwell = errors.New("doctor: the server cannot work before this is fixed")

// errBlind means that something which the server needs could not be checked.
var errBlind = errors.New("doctor: not everything could be checked")

// errWarned means that a strict run has found warnings.
var errWarned = errors.New("doctor: there are warnings, which --strict treats as failures")

// doctor collects findings.
type doctor struct {
	out    io.Writer
	unwell bool
	blind  bool
	warned bool
	locate func(error) error // adds the line in the configuration

	nodes int // how many may run at once, counting one for a rollout

	advised []string // the fixes that earlier queries needed

	// late returns the time limit once it has cut the checks of the database short. It is nil
	// before those checks.
	late func() error
}

// isLate reports whether the checks of the database now fail for no reason of their own.
func (d *doctor) isLate() bool { return d.late != nil && d.late() != nil }

func (d *doctor) say(mark, format string, args ...any) {
	if d.isLate() {
		return
	}
	d.warned = d.warned || mark == "warn"
	fmt.Fprintf(d.out, "%-5s %s\n", mark, fmt.Sprintf(format, args...))
}

func (d *doctor) fail(fix, format string, args ...any) {
	if d.isLate() {
		return
	}
	d.unwell = true
	d.say("FAIL", format, args...)
	if fix != "" {
		d.say("", "fix: %s", fix)
	}
}

// mayNot adds a file that the user of doctor may not open. The user of the server perhaps may.
func (d *doctor) mayNot(key string, err error) {
	d.say("?", "%s: cannot check: %v", key, err)
	d.say("", "fix: run doctor as the user of the server; if it is that user, correct the permissions of the file and its folder")
}

// Options describe what to examine.
type Options struct {
	Config config.Config
	// File names the configuration in the report.
	File string
	// Token is a client token to explain, or "-" to read it from Stdin. Empty means none.
	Token string
	Stdin io.Reader
	// Nodes is the size of the cluster, if the configuration has one.
	Nodes int
	// Strict makes warnings fail the run.
	Strict bool
	// Out receives the report.
	Out io.Writer
	// Locate adds the line in the configuration to an error.
	Locate func(error) error
	// RaiseFileLimit returns how many of the wanted connections the system allows.
	RaiseFileLimit func(log *slog.Logger, connections int) int
}

// Run checks the configuration, the limits of the system, the stores and the database.
func Run(ctx context.Context, o Options) error {
	cfg := o.Config
	d := &doctor{out: o.Out, locate: o.Locate, nodes: 1}
	if cfg.Cluster.Engine != "" {
		d.nodes = o.Nodes + 1
	}
	quiet := slog.New(slog.DiscardHandler)
	s, err := server.New(ctx, cfg, nil, &server.Streams{}, nil, quiet)
	if err != nil {
		return d.locate(err)
	}
	d.say("ok", "configuration: %s", o.File)
	d.warned = WarnOfAccess(d.out, cfg) > 0
	d.origins(cfg)
	d.app(ctx, s, cfg)
	d.webhooks(ctx, s)
	d.issuers(ctx, s, cfg)
	if o.Token != "" {
		d.token(ctx, s, cfg, o.Token, o.Stdin)
	}
	if want, have := cfg.Limits.Connections+cfg.HTTPConnections, o.RaiseFileLimit(quiet, cfg.Limits.Connections+cfg.HTTPConnections); have < want {
		d.say("warn", "limits.connections and http_connections are %d together, and the limit of open files allows %d", want, have)
		d.say("", "fix: raise the hard limit (ulimit -Hn, LimitNOFILE)")
	} else {
		d.say("ok", "open files: enough for %d connections", have)
	}
	if cfg.Cluster.Engine == "" {
		d.streams(cfg)
	} else {
		d.cluster(ctx, cfg, quiet)
	}
	d.database(ctx, cfg, quiet)
	d.timeLimit()
	if d.unwell {
		return ErrUnwell
	}
	if d.blind {
		return errBlind
	}
	if d.warned && o.Strict {
		return errWarned
	}
	return nil
}

// timeLimit reports that the checks of the database were cut short, if they were.
func (d *doctor) timeLimit() {
	if d.late == nil {
		return
	}
	limit := d.late()
	d.late = nil
	if limit != nil {
		d.say("?", "database: %v before all checks were made", limit)
		d.say("", "fix: %s", server.TimeLimitFix)
		d.blind = true
	}
}

// streams checks the files of the stores. It does not open them: a server may use them, or want to
// at this moment, perhaps as another user.
func (d *doctor) streams(cfg config.Config) {
	for _, s := range []struct {
		key, at string
		needed  bool
	}{{"streams.channels", cfg.Streams.Channels, true}, {"streams.objects", cfg.Streams.Objects, cfg.KeepsObjectLogs()}} {
		path, file := strings.CutPrefix(s.at, "sqlite:")
		if !file {
			d.say("ok", "%s: in memory", s.key)
			continue
		}
		switch err := sqlite.CheckStream(path); {
		case err == nil:
			d.say("ok", "%s: %s", s.key, path)
		case errors.Is(err, fs.ErrPermission):
			d.mayNot(s.key, err)
			d.blind = d.blind || s.needed
		case errors.Is(err, sqlite.ErrDisk) && s.needed:
			d.fail("make room on the disk, or name a file on another one", "%s: %v", s.key, err)
		case s.needed:
			d.fail("correct "+s.key+", or the permissions of the file and its folder", "%s: %v", s.key, err)
		default:
			d.say("warn", "%s: %v; requests about objects would be rejected", s.key, err)
		}
	}
}

// cluster checks what the nodes of a cluster share.
func (d *doctor) cluster(ctx context.Context, cfg config.Config, log *slog.Logger) {
	s, err := server.OpenShared(cfg, log)
	if err != nil {
		d.fail("correct cluster.engine", "%v", err)
		return
	}
	defer func() { _ = s.Close() }()
	for _, store := range s.Shared {
		found, err := store.Examine(ctx)
		if err != nil {
			d.fail(fixAway(err, "cluster.engine"), "cluster.engine: %v", err)
			return
		}
		for _, f := range found {
			if f.Later {
				d.say("warn", "cluster: %s", f.What)
				d.say("", "fix: %s", f.Fix)
			} else {
				d.fail(f.Fix, "cluster: %s", f.What)
			}
		}
		if len(found) == 0 {
			d.say("ok", "cluster: engine is usable: %s", store)
		}
	}
	d.engineConnections(ctx, cfg, log)
	address := s.Cluster.Address
	untrusted := cfg.Trusted(address)
	if untrusted != nil {
		d.say("warn", "cluster: the other nodes do not trust %s: %v", address, untrusted)
		d.say("", "fix: set cluster.address to a name of the certificate; for a CA of your own set SSL_CERT_FILE on the nodes")
	}
	if server.Local(address) {
		d.say("warn", "cluster: the other nodes reach this one at %s, which only works on this machine", address)
		d.say("", "fix: set cluster.address if there are other machines")
	} else if address != "" {
		d.say("ok", "cluster: the other nodes reach this one at %s", address)
	}
	if cfg.HTTPFallback && (untrusted != nil || address == "" || server.Local(address)) {
		d.say("", "while nodes cannot reach each other, clients without WebSocket need sticky sessions")
	}
}

// fixAway says what to do about a server that cannot be reached. key is the setting that names it.
func fixAway(err error, key string) string {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok && refused.Code == "53300" {
		return "close unused connections, or raise max_connections and restart the server"
	}
	return "start the server, or correct " + key
}

// database checks the database.
func (d *doctor) database(ctx context.Context, cfg config.Config, log *slog.Logger) {
	if cfg.Database == "" {
		d.say("ok", "database: none, so there are no live queries")
		return
	}
	if path, ok := strings.CutPrefix(string(cfg.Database), "sqlite:"); ok {
		f, err := os.OpenFile(path, os.O_RDWR, 0) // SQLite would create it
		if errors.Is(err, fs.ErrPermission) {
			d.mayNot("database", err)
			d.blind = true
			return
		} else if err != nil {
			d.fail("create the file with your application, or correct database", "database: %v", err)
			return
		}
		_ = f.Close()
	}
	late := func() error { return server.ReachedLimit(ctx) }
	if late() != nil {
		d.late = late
		return
	}
	db, closeDB, err := server.InspectDatabase(ctx, cfg, log)
	if err != nil { // A database that does not answer in all that time is unreachable.
		d.failDatabase(err)
		return
	}
	defer closeDB()
	d.late = late
	d.declarations(server.Prefetch(ctx, db, cfg), db, cfg, log)
}

// declarations declares everything that a server declares, and checks what that needs of the
// database.
func (d *doctor) declarations(ctx context.Context, db feed.Database, cfg config.Config, log *slog.Logger) {
	unfit := d.unwell
	bare := cfg
	bare.Sets = nil
	bare.Rules, bare.Entities, bare.Queries, bare.Mutations = nil, nil, nil, nil // declared below, one by one, to find each that is refused
	s, err := server.New(ctx, bare, nil, &server.Streams{}, db, log)
	if err != nil {
		d.fail("", "%v", err)
		return
	}
	declared, refused := server.DeclareAll(ctx, s.Node, db, cfg)
	for _, err := range refused {
		d.failDatabase(d.locate(err))
	}
	advisor := advise.New(db)
	for _, q := range declared.Plans {
		for _, p := range q.InputParams() {
			if k := p.Type.Kind; q.Table.Engine == row.SQLite && (k == row.Timestamp || k == row.TimestampTZ) {
				d.say("warn", "query %q: SQLite compares $%s as ISO 8601 text, which is wrong for CURRENT_TIMESTAMP or Unix times", q.Definition.Name, p.Name)
				d.say("", "fix: remove the parameter's type, and pass times in the form that the column stores")
			}
		}
		d.assumedInterval(cfg, q)
		d.plan(ctx, advisor, q)
	}
	d.rowGuards(ctx, db, cfg)
	d.writeGuards(ctx, db, cfg)
	d.documents(ctx, db, cfg)
	d.times(cfg, declared.Queries)
	for _, mismatch := range slices.Concat(declared.TimeMismatches(ctx, db), declared.MixedTimes(ctx, db)) {
		d.say("warn", "%s", mismatch)
	}
	for _, w := range server.RuleTimeWarnings(ctx, db, cfg) {
		d.say("warn", "%s", w.Problem)
		d.say("", "fix: %s", w.Fix)
	}
	blocked, err := declared.BlockedWrites(ctx, s.Node, db, cfg)
	if err != nil {
		d.failDatabase(err)
	}
	for _, m := range declared.Mutations {
		if missing, ok := errors.AsType[*rlsplan.MissingGrant](blocked[m.Name]); ok {
			d.fail(missing.Fix, "mutation %q needs the client role: %s", m.Name, missing.Problem)
			continue
		}
		if why := blocked[m.Name]; why != nil {
			d.say("warn", "mutation %q always fails %v", m.Name, why)
			d.say("", "fix: move the condition into a policy, or make the policies that it reads translatable")
			continue
		}
		if m.Write != nil {
			warnings, err := m.Write.Warnings(ctx)
			if err := errors.Join(err, m.Write.Verify(ctx)); err != nil {
				d.failDatabase(err)
				continue
			}
			for _, warning := range warnings {
				d.say("warn", "mutation %q: %s", m.Name, warning)
			}
		}
		d.say("ok", "mutation %q", m.Name)
	}
	if pg, ok := db.(*postgres.Database); ok {
		d.rowSecurity(ctx, s.Node)
		d.closedRowGuards(ctx, s.Node, cfg)
		d.imports(ctx, pg, cfg)
		d.sqlRole(ctx, pg, cfg)
		d.connections(ctx, pg, "database", cfg.Connections().OnDatabaseServer())
		// That check knows of the other nodes, and this one does not.
		found := slices.DeleteFunc(pg.Check(ctx), func(f postgres.Finding) bool { return f.Code == postgres.CodeConnections })
		if cfg.WritesDatabase() {
			found = append(found, pg.CheckWrites(ctx, declared.Rights())...)
		}
		for _, f := range found {
			if f.Fatal || f.Code == postgres.CodeUnreachable {
				d.fail(f.Fix, "%s: %s", f.Code, f.Cause)
				continue
			}
			d.say("warn", "%s: %s", f.Code, f.Cause)
			d.say("", "fix: %s", f.Fix)
		}
	}
	if d.unwell == unfit {
		d.say("ok", "database: %s", db.Engine())
	}
}

// failDatabase adds an error of the database, or of a declaration over it, with its fix.
func (d *doctor) failDatabase(err error) {
	fix := ""
	if errors.Is(err, server.ErrUnreachable) {
		fix = fixAway(err, "database")
	}
	d.fail(fix, "%s", strings.Join(strings.Fields(err.Error()), " "))
}
