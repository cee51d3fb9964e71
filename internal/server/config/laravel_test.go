package config

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/dburl"
)

func TestDatabaseOfLaravelsVariables(t *testing.T) {
	t.Parallel()
	for variables, want := range map[string]string{
		"DB_HOST=db":                                 "",
		"DB_CONNECTION=sqlsrv":                       "",
		"DB_CONNECTION=mariadb DB_PASSWORD=null":     "mysql://root:@127.0.0.1:3306/laravel",
		"DB_HOST=db:33 DB_DATABASE=d DB_USERNAME=u":  "mysql://u:@db:33/d",
		"DB_CONNECTION=mysql DB_HOST=::1 DB_PORT=7":  "mysql://root:@[::1]:7/laravel",
		"DB_CONNECTION=mysql DB_URL=mysql://u@db/d":  "mysql://u@db/d",
		"DB_CONNECTION=mysql MYSQL_ATTR_SSL_CA=ca":   "mysql://root:@127.0.0.1:3306/laravel?ssl-ca=ca",
		"DB_CONNECTION=pgsql DB_SSLMODE=verify-full": "postgres://root:@127.0.0.1:5432/laravel?sslmode=verify-full",
		"DB_CONNECTION=sqlite":                       "sqlite:database/database.sqlite",
	} {
		env := map[string]string{}
		for assignment := range strings.FieldsSeq(variables) {
			name, value, _ := strings.Cut(assignment, "=")
			env[name] = value
		}
		if got := LaravelURL(func(name string) string { return env[name] }); got != want {
			t.Errorf("%s gives %q, want %q", variables, got, want)
		}
	}
}

func TestLaravelsPasswordIsTakenAsItIs(t *testing.T) {
	t.Parallel()
	for _, password := range []string{"", "a#b/c^d e?f@g:h", "%41", "ü${X}"} {
		env := map[string]string{"DB_CONNECTION": "mysql", "DB_PASSWORD": password}
		const yaml = "entities: [{name: note, from: notes}]"
		cfg, err := Decode([]byte(yaml), func(name string) string { return env[name] }, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := dburl.ParseMySQL(string(cfg.Database)); err != nil || got.Password != password {
			t.Errorf("the password %q arrives as %q, %v", password, got.Password, err)
		}
	}
}
