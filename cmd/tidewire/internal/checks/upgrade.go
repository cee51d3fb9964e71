package checks

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/rlsplan"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/live/row"
)

// These checks name what an unchanged configuration of an earlier release now does differently.
// They are hints, because only the operator knows whether that matters.

// FallbackNotice is what operators are told while http_fallback is not set.
const FallbackNotice = "clients can also connect by POST /v1/connections, since http_fallback is not set"

// changedDefaults names the defaults that the configuration has not decided about.
func (x *examination) changedDefaults(context.Context) {
	if !x.probing.Given("http_fallback") {
		x.hint("DEFAULT_CHANGED", "http_fallback", FallbackNotice,
			"if a proxy guards /v1/socket, guard that route too and set http_fallback: true, or set it to false")
	}
}

// defaultConnections is changedDefaults for PostgreSQL.
func (x *examination) defaultConnections(context.Context) {
	if x.cfg.WritesDatabase() && !x.probing.Given("postgres.connections") {
		x.hint("DEFAULT_CHANGED", "postgres.connections",
			fmt.Sprintf("reads and writes share %d connections, since postgres.connections is not set", x.cfg.Postgres.Connections),
			"set it, and raise it if writes queue")
	}
}

// refusedRoles lists the values of the claim role for which row security refuses a token.
func (x *examination) refusedRoles(ctx context.Context) {
	request := rlsplan.Request{Catalog: x.postgres.PolicyCatalog(), Config: sqlrole.Config(x.cfg.Postgres.RowSecurity)}
	for _, e := range x.cfg.Entities {
		if e.RowSecurity || e.ImportedPolicies != "" {
			request.Entities = append(request.Entities, rlsplan.Entity{Name: e.Name, Table: row.ParseName(row.PostgreSQL, e.From)})
		}
	}
	inQueries := slices.ContainsFunc(x.cfg.Queries, func(q config.Query) bool { return q.RowSecurity })
	inMutations := slices.ContainsFunc(x.cfg.Mutations, func(m config.Mutation) bool { return m.RowSecurity })
	if request.Entities == nil && !inQueries && !inMutations {
		return
	}
	refused, err := rlsplan.RefusedRoles(ctx, request)
	if err != nil {
		x.failDatabase(err)
	} else if len(refused) > 0 {
		x.hint("ROLE_CLAIM_REFUSED", "postgres.row_security",
			fmt.Sprintf("a token is refused if its claim role names one of the database roles %q", refused),
			"set postgres.row_security.ignore_role_claim if that claim means something else, or list the role in allowed_roles")
	}
}
