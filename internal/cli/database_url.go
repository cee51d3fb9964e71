package cli

import (
	"errors"
	"net/url"
	"os"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/dburl"
)

// databaseURL validates the value of --database, which may also be the path of a SQLite file.
func databaseURL(text string) (string, error) {
	if info, err := os.Stat(text); err == nil && info.Mode().IsRegular() {
		return "sqlite:" + text, nil
	}
	if dburl.SQLite(text) != nil || dburl.IsMySQL(text) { // The adapter checks such a URL.
		return text, nil
	}
	if !dburl.IsPostgres(text) {
		return "", &usageError{errors.New("the database is neither a postgres:// or mysql:// URL nor an existing SQLite file")}
	}
	// The driver's errors can show parts of a password that is not escaped.
	_, err := pgconn.ParseConfig(dburl.Postgres(text))
	if _, file := errors.AsType[*os.PathError](err); file {
		return text, nil
	}
	if u, bad := url.Parse(text); err != nil || bad == nil && u.Host != "" && strings.Contains(u.EscapedPath()+u.Fragment, "@") {
		return "", &usageError{errors.New("the database URL is malformed: check its options, and percent-encode characters such as / # ? @ % in the password")}
	}
	return text, nil
}
