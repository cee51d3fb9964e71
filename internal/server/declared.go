package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/write"
)

// Declared has the valid declarations of a configuration, in its order, as a node has compiled
// them. Commands examine it, and no client is served from it.
type Declared struct {
	Entities  []declared.Entity
	Queries   []*query.Query
	Mutations []DeclaredMutation
}

// DeclaredMutation is a mutation with a draft of its write, which is nil for a call.
type DeclaredMutation struct {
	declared.Mutation
	Write *write.Write
}

// DeclareAll completes a node of [NewBareNode]. It returns an error for each declaration that was
// refused. Without a database it declares nothing that needs one, and only checks what it can.
func DeclareAll(ctx context.Context, tw *node.Node, db feed.Database, cfg config.Config) (Declared, []error) {
	d, refused := declareData(ctx, tw, db, cfg, nil)
	hasPolicies := slices.ContainsFunc(cfg.Entities, func(e declared.Entity) bool { return e.RowSecurity }) ||
		slices.ContainsFunc(cfg.Queries, func(q declared.Query) bool { return q.RowSecurity })
	if hasPolicies {
		var closed []error
		d.Queries, closed = servedQueries(ctx, tw, d.Queries, func(q *query.Query) string { return q.Definition.Name })
		refused = append(refused, closed...)
	}
	return d, refused
}

// Served returns the declarations of a configuration as a running node has them. It leaves out
// those that the node has beside them, such as the previews of dev. The writes are not prepared.
func Served(ctx context.Context, tw *node.Node, cfg config.Config) (Declared, error) {
	queries, refused := servedQueries(ctx, tw, cfg.Queries, func(q declared.Query) string { return q.Name })
	return Declared{Entities: cfg.Entities, Queries: queries, Mutations: Drafts(tw, cfg)}, errors.Join(refused...)
}

// Drafts returns the mutations of a configuration that a node has. The writes are not prepared.
func Drafts(tw *node.Node, cfg config.Config) (all []DeclaredMutation) {
	for _, m := range cfg.Mutations {
		if draft, err := tw.Draft(m.Name, tw.DeclaredCatalog); err == nil { // Otherwise it waits for a restart.
			all = append(all, DeclaredMutation{m, draft.Write})
		}
	}
	return all
}

// servedQueries returns queries with their policies and granted columns. The node keeps their
// plans, so it must not be one whose declarations a reload takes over.
func servedQueries[Q any](ctx context.Context, tw *node.Node, wanted []Q, nameOf func(Q) string) (queries []*query.Query, refused []error) {
	for _, w := range wanted {
		name := nameOf(w)
		q, err := tw.CompiledQuery(ctx, name)
		switch {
		case err == nil:
			queries = append(queries, q)
		case errors.Is(err, live.ErrRefused):
			refused = append(refused, config.Errorf("query %q: %s", name, query.ReasonOf(name, err)))
		case !errors.Is(err, live.ErrUnknown): // An unknown query waits for a restart.
			return queries, []error{fmt.Errorf("%w: %w", ErrUnreachable, err)}
		}
	}
	return queries, refused
}

// hasEntity reports whether an entity is valid.
func (d Declared) hasEntity(name string) bool {
	return slices.ContainsFunc(d.Entities, func(e declared.Entity) bool { return e.Name == name })
}

// plainWrites returns each mutation once for each insert, update or delete that it may do.
func (d Declared) plainWrites() (plain []DeclaredMutation) {
	for _, m := range d.Mutations {
		for _, single := range m.PlainWrites() {
			plain = append(plain, DeclaredMutation{Mutation: single, Write: m.Write})
		}
	}
	return plain
}

// Rights returns what the mutations of entities need on their tables, in PostgreSQL or MySQL. A
// record that is deleted is locked first, which takes UPDATE.
func (d Declared) Rights(ctx context.Context, db feed.Database) map[row.Name][]string {
	rights := map[row.Name][]string{}
	for _, m := range d.plainWrites() {
		if m.Entity == "" {
			continue
		}
		_ = m.Write.Prepare(ctx) // Only its plan says what it locks. Other checks report an error.
		for _, inner := range m.Write.Locks() {
			rights[inner] = append(rights[inner], "UPDATE")
		}
		e := declared.All{Entities: d.Entities}.EntityNamed(m.Entity)
		table := row.ParseName(row.PostgreSQL, e.From)
		switch {
		case e.RowSecurity: // the client role writes; Tidewire locks the record to check its own rules
			hasRules := e.Policy+e.Visible+e.Write+e.Update+e.UpdateCheck+e.Delete != ""
			if m.Insert == nil && (hasRules || m.Where != "" || len(m.Webhooks) > 0 || m.Conflict == declared.ServerWins) {
				rights[table] = append(rights[table], "UPDATE")
			}
		case m.Insert != nil:
			rights[table] = append(rights[table], "INSERT")
			usesSequence := func(c row.Column) bool {
				_, set := m.Insert[c.Name]
				return !set && strings.HasPrefix(c.Default, "nextval(")
			}
			if t := TableOf(ctx, db, e); t != nil && slices.ContainsFunc(t.Columns, usesSequence) {
				rights[table] = append(rights[table], "USAGE")
			}
		case m.Delete:
			rights[table] = append(rights[table], "UPDATE", "DELETE")
		default:
			rights[table] = append(rights[table], "UPDATE")
		}
	}
	return rights
}

// TableOf describes the table of a valid entity. It returns nil during an outage, which other
// checks report.
func TableOf(ctx context.Context, db feed.Database, e declared.Entity) *row.Table {
	table, _ := dbschema.In(ctx, db).Table(ctx, row.ParseName(db.Engine(), e.From))
	return table
}
