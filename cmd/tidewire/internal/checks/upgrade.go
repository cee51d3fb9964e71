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

const codeDefaultChanged = "DEFAULT_CHANGED"

// FallbackNotice is what operators are told while http_fallback is not set.
const FallbackNotice = "clients can also connect by POST /v1/connections, since http_fallback is not set"

// changedDefaults names the defaults that the configuration has not decided about.
func (x *examination) changedDefaults(context.Context) {
	if !x.probing.Given("http_fallback") {
		x.hint(codeDefaultChanged, "http_fallback", FallbackNotice,
			"if a proxy guards /v1/socket, guard that route too and set http_fallback: true, or set it to false")
	}
}

// changedBehavior names the entries of the upgrade guide that apply to what is configured.
func (x *examination) changedBehavior(context.Context) {
	cfg, given := x.cfg, x.probing.Given
	secured := slices.ContainsFunc(cfg.Entities, func(e config.Entity) bool { return e.RowSecurity })
	touches := slices.ContainsFunc(cfg.Documents, func(d config.Document) bool { return d.Touch != "" })
	for _, change := range []struct {
		applies           bool
		key, message, fix string
	}{
		{
			given("postgres.read_connections") || given("postgres.write_connections"), "postgres.read_connections",
			"read_connections and write_connections raise the budget of postgres.connections",
			"remove them if you only copied their earlier defaults",
		},
		{
			cfg.Auth.Anonymous && len(cfg.RowGuards()) > 0 && !given("trusted_proxies"), "trusted_proxies",
			"the anonymous clients of one address have one share of limits.row_guards",
			"behind a proxy, set trusted_proxies",
		},
		{
			cfg.Cluster.Engine != "", "cluster.engine",
			"a reload waits up to 45 seconds for other nodes, and live queries pause in an outage of the engine unless the nodes reach each other",
			"allow for that in timeouts, and open cluster.address to the other nodes",
		},
		{
			secured, "row_security",
			"an error that a policy raises empties the result with 403",
			"handle TOPIC_FORBIDDEN where you expected DATABASE_UNAVAILABLE",
		},
		{
			secured && touches, "documents.touch",
			"a document's touch runs as the editor",
			"where the UPDATE policy is narrower than the document's write, use id IN WRITABLE entity",
		},
	} {
		if change.applies {
			x.hint("BEHAVIOR_CHANGED", change.key, change.message, change.fix)
		}
	}
}

// defaultConnections is changedDefaults for PostgreSQL.
func (x *examination) defaultConnections(context.Context) {
	if x.cfg.WritesDatabase() && !x.probing.Given("postgres.connections") {
		x.hint(codeDefaultChanged, "postgres.connections",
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
