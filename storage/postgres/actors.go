package postgres

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// This file keeps the actors that share a connection apart. Policies and triggers can leave state
// behind, such as a tenant that a helper function has cached in a setting.
//
// A snapshot reads for many actors. It rolls back to a savepoint after each one:
//
//	SAVEPOINT actor                       before the first
//	SELECT set_config('role', …), …
//	SELECT …                              the actor's statements
//	SET LOCAL role TO DEFAULT
//	SELECT … FROM pg_locks                the rollback releases the locks that show what was read
//	ROLLBACK TO actor
//
// A write has a transaction of its own, and a [writeSession] cleans up before it commits.

// actorPhase is how far a snapshot has come with its actors.
type actorPhase uint8

const (
	beforeActors  actorPhase = iota // there is no savepoint yet
	asActor                         // from either other phase, by a switch to an actor
	betweenActors                   // from asActor, by the rollback
)

// actorState is what a snapshot keeps about the actors that it has read for.
type actorState struct {
	phase  actorPhase
	locked map[string]bool // the OIDs of the relations whose locks a rollback has released
}

const (
	discardPlans  = "DISCARD PLANS"
	resetSettings = "RESET ALL"
)

// heldLocksSQL selects the OIDs of the application's relations that the transaction has locked.
const heldLocksSQL = `SELECT relation FROM pg_catalog.pg_locks
	WHERE pid = pg_catalog.pg_backend_pid() AND locktype = 'relation' AND relation >= 16384`

var heldLocks = selectTexts(1, heldLocksSQL)

// lockedTables names the tables among those locks and the OIDs $1. It counts a partition as its
// root.
var lockedTables = selectTexts(2, `SELECT DISTINCT n.nspname::text, c.relname::text
	FROM pg_catalog.unnest($1::oid[] || ARRAY(`+heldLocksSQL+`)) AS locked (relation)
	JOIN pg_catalog.pg_class c ON c.oid = coalesce(pg_catalog.pg_partition_root(relation)::oid, relation)
	JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'p', 'm', 'f')`)

// selectTexts returns a statement whose result has a number of text columns.
func selectTexts(columns int, sql string) (s sqltx.Statement) {
	s.Table = &row.Table{Columns: slices.Repeat([]row.Column{{Type: row.Type{Kind: row.Text}}}, columns)}
	s.SQL = sql
	return s
}

// leave returns the statements that undo what the present actor has done.
func (s *snapshot) leave() []sqltx.Statement {
	if s.actors.phase != asActor {
		return nil
	}
	s.actors.phase = betweenActors
	return []sqltx.Statement{command(sqlrole.ResetRole), heldLocks, command("ROLLBACK TO actor")}
}

// enter returns the statements that switch to an actor.
func (s *snapshot) enter(id sqlrole.Identity) []sqltx.Statement {
	statements := s.leave()
	if s.actors.phase == beforeActors {
		statements = append(statements, command("SAVEPOINT actor"))
	}
	if s.d.plansHoldState.Load() {
		statements = append(statements, command(discardPlans))
	}
	s.actors.phase = asActor
	return append(statements, id.Assume())
}

// batch runs statements in one round trip, and keeps the locks that they report.
func (s *snapshot) batch(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	if len(statements) == 0 {
		return nil, nil
	}
	results, err := s.SelectEach(ctx, statements)
	if err != nil {
		return nil, err
	}
	if s.actors.locked == nil {
		s.actors.locked = map[string]bool{}
	}
	for i, result := range results {
		if statements[i].Table != heldLocks.Table {
			continue
		}
		for _, r := range result.Rows {
			s.actors.locked[r[0].Text()] = true
		}
	}
	return results, nil
}

// SelectEach runs statements in one round trip, and returns the results up to the first error.
func (s *snapshot) SelectEach(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error) {
	pipe := pipelineOf(s.conn, s.d.pooled)
	results, err := pipe.run(ctx, statements)
	if err != nil { // the cause may be a statement that was prepared before a migration
		pipe.cache.dropAll()
	}
	return results, misfit(err)
}

// Assume implements [sqlrole.Snapshot].
func (s *snapshot) Assume(ctx context.Context, id *sqlrole.Identity) (err error) {
	if id == nil {
		_, err = s.batch(ctx, s.leave())
	} else {
		_, err = s.batch(ctx, s.enter(*id))
	}
	return err
}

// SelectAs implements [sqlrole.Snapshot].
func (s *snapshot) SelectAs(ctx context.Context, reads []sqlrole.Read, maxBytes int) ([][]row.Row, error) {
	var statements []sqltx.Statement
	budget := rowstream.Budget{Bytes: maxBytes}
	rows := make([][]row.Row, len(reads))
	for i, read := range reads {
		read.Statement.Sink = new(budget.Collect(&rows[i]))
		statements = append(statements, s.enter(read.Identity)...)
		statements = append(statements, read.Statement)
	}
	if _, err := s.batch(ctx, statements); err != nil {
		return nil, err
	}
	return rows, nil
}

// Locked implements [sqlrole.Snapshot].
func (s *snapshot) Locked(ctx context.Context) (names []row.Name, err error) {
	tables := lockedTables
	tables.Args = []any{"{" + strings.Join(slices.Collect(maps.Keys(s.actors.locked)), ",") + "}"}
	statements := []sqltx.Statement{command(sqlrole.ResetRole), tables}
	if s.actors.phase == asActor {
		s.actors.phase = betweenActors
		statements = append(statements, command("ROLLBACK TO actor"))
	}
	results, err := s.batch(ctx, statements)
	if err != nil {
		return nil, err
	}
	for _, r := range results[1].Rows {
		names = append(names, row.Name{Schema: r[0].Text(), Table: r[1].Text()})
	}
	clear(s.actors.locked)
	return names, nil
}

// DiscardPlans implements [sqlrole.Catalog].
func (c policyCatalog) DiscardPlans(discard bool) { c.d.plansHoldState.Store(discard) }
