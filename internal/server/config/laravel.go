package config

import (
	"cmp"
	"net"
	"net/url"
	"strings"
)

// LaravelURL returns the URL of the database that Laravel's DB_* variables describe, with the
// defaults of its config/database.php. It returns "" if they describe none that Tidewire supports.
func LaravelURL(getenv func(string) string) string {
	env := func(name string) string {
		switch value := getenv(name); strings.ToLower(value) {
		case "null", "(null)", "empty", "(empty)": // Laravel reads these words as no value.
			return ""
		default:
			return value
		}
	}
	connection, database := env("DB_CONNECTION"), env("DB_DATABASE")
	if connection == "" && (database == "" || env("DB_USERNAME") == "") {
		return ""
	}
	if given := env("DB_URL"); given != "" {
		return given
	}
	var scheme, port string
	var options map[string]string // has the variable of each option
	switch connection {
	case "", "mysql", "mariadb":
		scheme = "mysql"
		port = "3306"
		options = map[string]string{"socket": "DB_SOCKET", "ssl-ca": "MYSQL_ATTR_SSL_CA"}
	case "pgsql":
		scheme = "postgres"
		port = "5432"
		options = map[string]string{"sslmode": "DB_SSLMODE"}
	case "sqlite":
		return "sqlite:" + cmp.Or(database, "database/database.sqlite")
	default:
		return ""
	}
	host := cmp.Or(env("DB_HOST"), "127.0.0.1")
	if _, _, err := net.SplitHostPort(host); err != nil { // The host has no port of its own.
		host = net.JoinHostPort(strings.Trim(host, "[]"), cmp.Or(env("DB_PORT"), port))
	}
	query := url.Values{}
	for option, variable := range options {
		if value := env(variable); value != "" {
			query.Set(option, value)
		}
	}
	user := url.UserPassword(cmp.Or(env("DB_USERNAME"), "root"), env("DB_PASSWORD"))
	path := "/" + cmp.Or(database, "laravel")
	return (&url.URL{Scheme: scheme, User: user, Host: host, Path: path, RawQuery: query.Encode()}).String()
}
