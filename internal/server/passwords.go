package server

import (
	"regexp"

	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/postgres"
)

// password matches that of a PostgreSQL URL after its user, as an option, or as a keyword. The
// groups have the text around it.
var password = regexp.MustCompile(`(://[^:/?]*):[^/?]*(@)|([?&]password=)[^&]*|((?:^|\s)password *= *)(?:'(?:\\.|[^'\\])*'|\S*)`)

// withPasswordOf returns next if it differs from a PostgreSQL URL only in its password, and
// otherwise that URL.
func withPasswordOf[URL ~string](url, next URL) URL {
	rest := func(u URL) string { return password.ReplaceAllString(string(u), "$1$2$3$4") }
	if dburl.IsPostgres(string(url)) && rest(url) == rest(next) {
		return next
	}
	return url
}

// usePasswords gives new connections to PostgreSQL the passwords of another configuration.
func (s *Server) usePasswords(of config.Config) error {
	now := &s.Loaded
	before := *now
	now.Database = withPasswordOf(now.Database, of.Database)
	now.Postgres.ReplicationURL = withPasswordOf(now.Postgres.ReplicationURL, of.Postgres.ReplicationURL)
	now.Cluster.Engine = withPasswordOf(now.Cluster.Engine, of.Cluster.Engine)
	changed := now.Database != before.Database || now.Postgres.ReplicationURL != before.Postgres.ReplicationURL
	if pg, ok := feed.As[*postgres.Database](s.database); ok && changed {
		if err := pg.UsePasswords(string(now.Database), string(now.Postgres.ReplicationURL)); err != nil {
			return config.Errorf("database: %v", err)
		}
	}
	if now.ClusterURL() != before.ClusterURL() && s.streams.outbox != nil {
		if err := s.streams.outbox.UsePassword(now.ClusterURL()); err != nil {
			return config.Errorf("cluster: %v", err)
		}
	}
	return nil
}
