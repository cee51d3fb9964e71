package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node/mutations"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/secure"
)

// Compilation is the result of [Node.Compile].
type Compilation struct {
	live.Compilation
	// Mutations has a prepared draft of each valid mutation, by name.
	Mutations map[string]mutations.Draft
}

// Compile compiles all declarations against the database, and returns the results and the errors.
// The node keeps nothing of them, and no row-level security is applied. ctx should have a
// description of the declared tables: see [dbschema.Prefetch].
func (n *Node) Compile(ctx context.Context) Compilation {
	if n.queries == nil {
		return Compilation{}
	}
	c := Compilation{Compilation: n.queries.Engine().Compile(ctx), Mutations: map[string]mutations.Draft{}}
	for _, name := range slices.Sorted(slices.Values(n.writes.Names())) {
		draft, err := n.Draft(name, n.DeclaredCatalog)
		if err == nil {
			err = draft.Check(ctx, n.Exposure())
		}
		if err != nil {
			c.Failed = append(c.Failed, &query.DeclarationError{Kind: "mutation", Name: name, Err: err})
			continue
		}
		c.Mutations[name] = draft
	}
	return c
}

// Draft is [mutations.Mutations.Draft]. catalog is [Node.Catalog] or [Node.DeclaredCatalog].
func (n *Node) Draft(mutation string, catalog func(context.Context) secure.Catalog) (mutations.Draft, error) {
	return n.writes.Draft(mutation, catalog)
}

// DeclaredCatalog is [Node.Catalog] without row-level security. The node has a database.
func (n *Node) DeclaredCatalog(ctx context.Context) secure.Catalog {
	return secure.Catalog{Catalog: n.queries.Engine().DeclaredCatalog(ctx)}
}

// compileTimeEach is the time that each declaration adds to the limit of a compilation. With a
// fixed limit, a large schema would time out at every attempt.
const compileTimeEach = 100 * time.Millisecond

// refuseMistakes returns the errors of the declarations that do not fit the database, or says that
// it has not answered. The caller has the docket's turn.
func (n *Node) refuseMistakes(ctx context.Context) error {
	if n.queries == nil {
		return nil
	}
	limit := n.opts.CommandTimeout + compileTimeEach*time.Duration(len(n.docket.all.Named()))
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var mistakes []error
	var outage error
	for _, failed := range n.Compile(dbschema.Prefetch(ctx, n.opts.Database, n.docket.all.Tables())).Failed {
		if query.IsMistake(failed) {
			mistakes = append(mistakes, query.Errorf(failed.Kind, failed.Name, "%s", query.ReasonOf(failed.Name, failed)))
		} else {
			outage = failed.Err
		}
	}
	if mistakes == nil && outage != nil {
		n.failures.Warn("checking the rules against the database failed", "error", outage)
		return errUnjudged
	}
	return asInvalid(errors.Join(mistakes...))
}
