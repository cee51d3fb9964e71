package dburl_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/dburl"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"sqlite:data/app.db": "sqlite data/app.db",
		"postgres://h/d":     "postgresql postgres://h/d",
		"host=h dbname=d":    "postgresql host=h dbname=d",
		"mysql://h/d":        "mysql mysql://h/d",
		"mysql2://h/d":       "mysql mysql2://h/d",
		"mongodb://h/d":      "",
		"sqlite:":            "",
		"":                   "",
	} {
		got := ""
		if engine, location, known := dburl.Parse(text); known {
			got = engine.String() + " " + location
		}
		if got != want {
			t.Errorf("Parse(%q) = %q, want %q", text, got, want)
		}
	}
}

func FuzzPostgres(f *testing.F) {
	for text, want := range map[string]string{
		"postgres://h/d?sslmode=no-verify&a=b":            "postgres://h/d?a=b&sslmode=require",
		"jdbc:postgresql://h/d?ssl=true":                  "postgres://h/d?sslmode=verify-full",
		"postgres://h/d?sslmode=require&sslaccept=strict": "postgres://h/d?sslaccept=strict&sslmode=verify-full",
		"postgresql://u:p%3F@a:1,b:2/d?sslmode=verify-ca": "postgresql://u:p%3F@a:1,b:2/d?sslmode=verify-ca",
		"redis://h?ssl=true":                              "redis://h?ssl=true",
	} {
		if got := dburl.Postgres(text); got != want {
			f.Errorf("Postgres(%s) = %s, want %s", text, got, want)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if once := dburl.Postgres(text); dburl.Postgres(once) != once || dburl.IsPostgres(text) && dburl.SQLite(text) != nil {
			t.Errorf("%q is ambiguous", text)
		}
	})
}
