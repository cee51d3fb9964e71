package checks

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/wire"
)

// inspectDatabase opens the database without changing it, and runs the checks that need it.
func (x *examination) inspectDatabase(ctx context.Context) {
	if x.cfg.Database == "" {
		x.passed("database: none, so there are no live queries")
		return
	}
	if path, ok := dburl.File(string(x.cfg.Database)); ok && !x.canOpen(path) {
		return
	}
	late := func() error { return server.ReachedLimit(ctx) }
	if late() != nil {
		x.late = late
		return
	}
	db, closeDB, err := server.InspectDatabase(ctx, x.cfg, quiet)
	if err != nil { // A database that does not answer in all that time is unreachable.
		x.failDatabase(err)
		return
	}
	defer closeDB()
	x.db = db
	x.late = late
	before := x.failures
	prefetched := server.Prefetch(ctx, db, x.cfg)
	if err := x.declare(prefetched); err != nil {
		x.failDatabase(err)
		return
	}
	x.run(prefetched, func(c check) bool { return c.needsAny(database) })
	if x.failures == before {
		x.passed("database: %s", db.Engine())
	}
}

// canOpen tries the file of a database, because SQLite would create a missing one.
func (x *examination) canOpen(path string) bool {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	switch {
	case errors.Is(err, fs.ErrPermission):
		x.mayNot(CodeIncomplete, "database", err)
	case err != nil:
		x.fail(codeDatabaseError, "database", "database: "+err.Error(), "create the file with your application, or correct database")
	default:
		_ = f.Close()
	}
	return err == nil
}

// declare makes a node with everything that a server declares, and reports each rejection.
func (x *examination) declare(ctx context.Context) error {
	node, err := server.NewBareNode(x.cfg, x.db, quiet)
	if err != nil {
		return err
	}
	declared, rejected := server.DeclareAll(ctx, node, x.db, x.cfg)
	// One call parses the files once, and keeps the errors apart.
	if all, ok := x.probing.Locate(errors.Join(rejected...)).(interface{ Unwrap() []error }); ok {
		rejected = all.Unwrap()
	}
	for _, err := range rejected {
		x.failDatabase(err)
	}
	x.node = node
	x.declared = declared
	return nil
}

// failDatabase reports an error of the database, or of a declaration over it.
func (x *examination) failDatabase(err error) {
	if errors.Is(err, server.ErrUnreachable) && !x.isLate() {
		x.outage = err
	}
	message := strings.Join(strings.Fields(err.Error()), " ")
	switch {
	case errors.Is(err, server.ErrMySQLUnreachable):
		x.fail(server.ErrMySQLUnreachable.Error(), "database", message, fixAway(err, "database"))
	case errors.Is(err, server.ErrUnreachable):
		x.fail(string(postgres.CodeUnreachable), "database", message, fixAway(err, "database"))
	case wire.AsError(err).Code == wire.CodeConfigInvalid:
		x.fail(string(wire.CodeConfigInvalid), "database", message, "correct the configuration, or migrate the database to match it")
	default:
		x.fail(codeDatabaseError, "database", message, "correct what the error names, in the configuration or in the database")
	}
}

func (x *examination) databaseConnections(ctx context.Context) {
	x.connections(ctx, x.postgres, "database", x.cfg.Connections().OnDatabaseServer())
}

func (x *examination) poolerSettings(context.Context) {
	x.found(x.postgres.CheckPooler()...)
}

func (x *examination) replication(ctx context.Context) {
	// databaseConnections knows of the other nodes, and poolerSettings also runs on a server.
	hasOwnCheck := func(f postgres.Finding) bool {
		return f.Code == postgres.CodeConnections || f.Code == "PG_POOLER_SETTINGS"
	}
	x.foundInPostgres(slices.DeleteFunc(x.postgres.Check(ctx), hasOwnCheck))
}

func (x *examination) writeGrants(ctx context.Context) {
	if x.cfg.WritesDatabase() {
		x.foundInPostgres(x.postgres.CheckWrites(ctx, x.declared.Rights(ctx, x.db)))
	}
}

func (x *examination) foundInPostgres(all []postgres.Finding) {
	for _, f := range all {
		converted := ofPostgres(f, "database")
		if f.Fatal || f.Code == postgres.CodeUnreachable {
			converted.Severity = finding.Critical
		}
		x.found(converted)
	}
}
