package config

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// MySQL configures the use of a MySQL or MariaDB database.
type MySQL struct {
	ReadConnections  int    `koanf:"read_connections" yaml:"read_connections"`
	WriteConnections int    `koanf:"write_connections" yaml:"write_connections"`
	TransactionBytes int    `koanf:"transaction_bytes" yaml:"transaction_bytes"`
	Timestamps       string `koanf:"timestamps" yaml:"timestamps"`
}

// checkMySQL refuses the settings that only PostgreSQL can honor, if the database is MySQL.
func (c *Config) checkMySQL() error {
	if !dburl.IsMySQL(string(c.Database)) {
		return nil
	}
	if c.Cluster.Engine == clusterDatabase {
		return Errorf("cluster.engine: database needs PostgreSQL; with MySQL, use redis://… or nats://…")
	}
	const problem = "%s[%d] %q: row_security needs PostgreSQL; with MySQL, write the rules in visible and write"
	if i := slices.IndexFunc(c.Entities, func(e declared.Entity) bool { return e.RowSecurity || e.ImportedPolicies != "" }); i >= 0 {
		return Errorf(problem, "entities", i, c.Entities[i].Name)
	}
	if i := slices.IndexFunc(c.Queries, func(q declared.Query) bool { return q.RowSecurity }); i >= 0 {
		return Errorf(problem, "queries", i, c.Queries[i].Name)
	}
	if i := slices.IndexFunc(c.Mutations, func(m declared.Mutation) bool { return m.RowSecurity }); i >= 0 {
		return Errorf(problem, "mutations", i, c.Mutations[i].Name)
	}
	p, roles := c.Postgres, c.Postgres.RowSecurity
	type setting struct {
		name  string
		isSet bool
	}
	for _, key := range []setting{
		{"read_connections", p.ReadConnections != 0},
		{"timestamps", p.Timestamps != ""},
		{"write_connections", p.WriteConnections != 0},
		{"transaction_bytes", p.TransactionBytes != Defaults().Postgres.TransactionBytes},
	} {
		if key.isSet {
			return Errorf("postgres.%s needs PostgreSQL: write mysql.%[1]s", key.name)
		}
	}
	for _, key := range []setting{
		{"replication_url", p.ReplicationURL != ""},
		{"connections", p.Connections != Defaults().Postgres.Connections && !dburl.IsPostgres(c.ClusterURL())},
		{"slot", p.Slot != ""},
		{"publication", p.Publication != Defaults().Postgres.Publication},
		{"row_security", roles.Role+roles.AnonymousRole != "" || len(roles.Settings)+len(roles.AllowedRoles) > 0 || roles.IgnoreRoleClaim},
	} {
		if key.isSet {
			return Errorf("postgres.%s needs PostgreSQL, and the database is MySQL: remove it", key.name)
		}
	}
	return nil
}
