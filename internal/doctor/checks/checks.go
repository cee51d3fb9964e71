// Package checks has the one list of checks of a configuration. Each says what it needs, and runs
// wherever that is at hand: [OfFile] has only the file, a [Monitor] has a running server, and [All]
// may also probe. No check changes anything.
package checks

import (
	"context"
	"io"
	"log/slog"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// need is a set of the things that a check needs.
type need uint8

const (
	// file is the configuration. Such a check waits for nothing.
	file need = 1 << iota
	// database is the catalog, a bounded number of rows, and the compiled declarations.
	database
	// onPostgres and onMySQL name the kinds of database to which a check is limited.
	onPostgres
	onMySQL
	// declaredNode is a node with the declarations, which has planned their row security.
	declaredNode
	// probe is leave to call other services, open more connections, lock tables or read all their
	// rows. A server does not give it.
	probe
)

// check is one entry of [list].
type check struct {
	run   func(*examination, context.Context)
	needs need
	// watched means that a running node reports the same problems by itself, and follows their
	// changes. A [Monitor] leaves the check to it.
	watched bool
	// refuses means that the check can find what keeps a configuration from serving, so a start and
	// a reload wait for it. All checks of the file can.
	refuses bool
}

// list has the checks in the order of their reports.
var list = []check{
	{run: (*examination).access, needs: file},
	{run: (*examination).origins, needs: file},
	{run: (*examination).clientWrites, needs: probe}, // It is advice for an upgrade, not for each start.
	{run: (*examination).app, needs: probe},
	{run: (*examination).webhooks, needs: probe},
	{run: (*examination).issuers, needs: probe},
	{run: (*examination).token, needs: probe},
	{run: (*examination).openFiles, needs: probe},
	{run: (*examination).streams, needs: probe},
	{run: (*examination).cluster, needs: probe},
	{run: (*examination).accessInDatabase, needs: database, refuses: true},
	{run: (*examination).queries, needs: database},
	{run: (*examination).secretColumns, needs: database},
	{run: (*examination).referenceCollations, needs: database},
	{run: (*examination).rowGuardKeys, needs: database},
	{run: (*examination).documentPolicies, needs: database},
	{run: (*examination).documents, needs: database},
	{run: (*examination).endpointSchema, needs: database | probe},
	{run: (*examination).documentRows, needs: database | probe},
	{run: (*examination).mixedTimes, needs: database | probe},
	{run: (*examination).ruleTimes, needs: database},
	{run: (*examination).blockedMutations, needs: database | declaredNode},
	{run: (*examination).mutationStatements, needs: database | probe},
	{run: (*examination).eventTable, needs: database | onPostgres | onMySQL, watched: true},
	{run: (*examination).responses, needs: database},
	{run: (*examination).mutationRisks, needs: database},
	{run: (*examination).rowSecurity, needs: database | onPostgres | declaredNode, watched: true, refuses: true},
	{run: (*examination).closedRowGuards, needs: database | onPostgres | declaredNode},
	{run: (*examination).imports, needs: database | onPostgres},
	{run: (*examination).sqlRole, needs: database | onPostgres},
	{run: (*examination).refusedRoles, needs: database | onPostgres | probe},
	{run: (*examination).databaseConnections, needs: database | onPostgres | probe},
	{run: (*examination).poolerSettings, needs: database | onPostgres},
	{run: (*examination).replication, needs: database | onPostgres | probe},
	{run: (*examination).writeGrants, needs: database | onPostgres},
	{run: (*examination).mysqlSetup, needs: database | onMySQL | probe},
	{run: (*examination).mysqlWriteGrants, needs: database | onMySQL | probe},
}

func (c check) needsAny(of need) bool { return c.needs&of != 0 }

// OfFile runs the checks that need only the configuration. The server need not be running.
func OfFile(ctx context.Context, s *server.Server, cfg config.Config) []finding.Finding {
	var found collector
	x := &examination{report: &found, server: s, cfg: cfg}
	x.run(ctx, func(c check) bool { return c.needs == file })
	return found
}

// Probing has what the checks need that only `tidewire doctor` runs.
type Probing struct {
	// Token is a client token to explain, or "-" to read it from Stdin. Empty means none.
	Token string
	Stdin io.Reader
	// Nodes is the size of the cluster, if the configuration has one.
	Nodes int
	// Verbose also reports each declaration that is in order, with its plan.
	Verbose bool
	// Given reports whether the file or the environment sets a key.
	Given func(key string) bool
	// Locate adds the line in the configuration to an error.
	Locate func(error) error
	// RaiseFileLimit returns how many of the wanted connections the system allows.
	RaiseFileLimit func(log *slog.Logger, connections int) int
}

// All runs every check. It opens the database by itself, so the server has none.
func All(ctx context.Context, s *server.Server, cfg config.Config, probing Probing, report Report) {
	x := &examination{report: report, server: s, cfg: cfg, probing: probing}
	x.run(ctx, func(c check) bool { return !c.needsAny(database) })
	x.attempt("database", func() { x.inspectDatabase(ctx) })
	x.reportTimeLimit(server.TimeLimitFix)
}
