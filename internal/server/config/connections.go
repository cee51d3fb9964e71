package config

import (
	"net"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/connbudget"
	"github.com/tidewire/tidewire/internal/db/dburl"
)

// ConnectionShares divides postgres.connections. A share is zero if its server is not PostgreSQL.
type ConnectionShares struct {
	// Database is the share before read_connections and write_connections raise it, and
	// DatabaseRaised the most that the database then uses.
	Database, DatabaseRaised int
	Engine                   int
	// OneServer means that the engine seems to be on the database's server.
	OneServer bool
}

// Connections returns a node's shares of its connections to PostgreSQL.
func (c *Config) Connections() ConnectionShares {
	p := c.Postgres
	var s ConnectionShares
	switch {
	case dburl.IsPostgres(c.ClusterURL()) && c.hasPostgres():
		s.Engine = connbudget.Engine(p.Connections)
		engine := hostOf(c.ClusterURL())
		s.OneServer = engine == hostOf(string(c.Database)) || engine == hostOf(string(p.ReplicationURL))
	case dburl.IsPostgres(c.ClusterURL()):
		s.Engine = p.Connections
	}
	if c.hasPostgres() {
		s.Database = p.Connections - s.Engine
		s.DatabaseRaised = connbudget.Divide(s.Database, p.ReadConnections, p.WriteConnections).Total()
	}
	return s
}

// OnDatabaseServer returns the most connections that a node has to the database's server.
func (s ConnectionShares) OnDatabaseServer() int {
	if s.OneServer {
		return s.DatabaseRaised + s.Engine
	}
	return s.DatabaseRaised
}

func (c *Config) hasPostgres() bool {
	return dburl.IsPostgres(string(c.Database))
}

// hostOf returns the host and port of a PostgreSQL URL, or "" if there is none.
func hostOf(url string) string {
	pg, err := pgconn.ParseConfig(url)
	if err != nil || url == "" {
		return ""
	}
	return net.JoinHostPort(pg.Host, strconv.Itoa(int(pg.Port)))
}

func (c *Config) checkConnections() error {
	least, uses := connbudget.LeastDatabase, ""
	if c.hasPostgres() && dburl.IsPostgres(c.ClusterURL()) {
		least += connbudget.LeastEngine
		uses = " with PostgreSQL as the cluster engine"
	}
	if c.Postgres.Connections < least {
		return Errorf("postgres.connections is %d, want at least %d%s", c.Postgres.Connections, least, uses)
	}
	return nil
}
