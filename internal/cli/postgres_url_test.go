package cli

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestPostgresURLsOfOtherTools(t *testing.T) {
	t.Parallel()
	c := orPanic(pgconn.ParseConfig(testenv.Postgres(t)))
	rest := sprintf("://%s@%s:%d/%s", c.User, c.Host, c.Port, c.Database)
	for _, url := range []string{
		"postgresql" + rest + "?schema=public&pgbouncer=true&connection_limit=1&pool_timeout=2&socket_timeout=3",
		"postgis" + rest + "?pool=5&encoding=unicode&prepared_statements=false",
		"postgresql+psycopg" + rest + "?conn_max_age=600&ssl=false",
		"postgres" + rest + "?supa=base-pooler.x&pool_max_conns=3&channel_binding=prefer",
		"postgres" + rest + "?gssencmode=disable&fallback_application_name=x&sslcompression=0&load_balance_hosts=random",
		sprintf("host=%s port=%d user=%s dbname=%s", c.Host, c.Port, c.User, c.Database),
	} {
		out, _, err := tw(t, env{"TIDEWIRE_DATABASE": url}, "doctor", "-c", writeConfig(t, "cluster: {engine: database}"))
		if err != nil || strings.Contains(out, "unrecognized") {
			t.Errorf("%s: %v\n%s", url, err, out)
		}
	}
}

func TestUnknownURLOptionIsNamed(t *testing.T) {
	t.Parallel()
	c := orPanic(pgconn.ParseConfig(testenv.Postgres(t)))
	// The second cannot be ignored, since it asks for encryption.
	for option, value := range map[string]string{"colour": "red", "gssencmode": "require"} {
		url := sprintf("postgres://%s@%s:%d/%s?%s=%s", c.User, c.Host, c.Port, c.Database, option, value)
		out, _, err := tw(t, env{"TIDEWIRE_DATABASE": url}, "doctor", "-c", writeConfig(t, "streams: {objects: memory}"))
		if err == nil || strings.Contains(out, "tls error") || !strings.Contains(out, `"`+option+`"; remove it from the URL`) {
			t.Errorf("%s: %v\n%s", url, err, out)
		}
	}
}
