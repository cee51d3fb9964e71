package config_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/server/config"
)

func decodeWith(file string, env map[string]string) (config.Config, error) {
	return config.Decode([]byte(file), func(name string) string { return env[name] }, nil)
}

func TestAlternativeSpellings(t *testing.T) {
	t.Parallel()
	env := map[string]string{"PORT": "3000", "TIDEWIRE_LIMITS_STATE_BYTES": "2kb", "DATABASE_URL": "postgis://h/d?schema=app"}
	for file, want := range map[string]string{
		"":                                 "state_bytes: 2000",
		"name: unused":                     `database: ""`,
		"addr: 3000":                       ":3000",
		"addr: ${PORT}":                    ":3000",
		"timing: {keep_answers: 1w1.5d1h}": "keep_answers: 205h",
		"limits: {queue_bytes: 2MiB}":      "queue_bytes: 2097152",
		"limits: {channels: '1000'}":       "channels: 1000\n",
		"log: {level: WARNING}":            "level: warn\n",
		"allowed_origins: localhost:*":     "- http://localhost:*",
		"name: a$${b}":                     "name: a$${b}",
		"queries: [{name: q, from: t, guard: public}]":            "from: app.t",
		"x-a: &a {channels: '${PORT}'}\nlimits: {<<: *a, x-b: 1}": "channels: 3000\n",
		`queries: [{name: q, from: '"Post"', guard: public}]`:     "from: app.Post",
		`entities: [{name: e, from: '"My"."Post"'}]`:              "from: My.Post",
		"x-a: &a $${PORT}\nname: *a\nbuild: *a":                   "build: $${PORT}",
	} {
		cfg, err := decodeWith(file, env)
		if out, _ := cfg.Print(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%q: %v, want %q in\n%s", file, err, want, out)
		}
	}
}

func TestErrorsNameTheLineAndTheFix(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"queries:\n  - name: q\n    from: t\n\n    order: \"createdAt\" DESC\n    guard: public\n": "line 5:",
		"limits:\n  channels: 1\n  connections: 0":                                                 "(line 3)",
		"timing:\n\n  ping_interval: soon":                                                         "(line 3)",
		"channels:\n- pattern: a\n- pattern: b\n  gard: x":                                         "(line 4)",
		"limits: {queue_bytes: 99999999TiB}":                                                       "limits.queue_bytes: want",
		"limits: {channels: 2MiB}":                                                                 "limits.channels",
		"port: 3000":                                                                               "addr: 3000",
		"trusted_proxies: nginx":                                                                   "not an IP address",
		"app: {ask: connect}\nallowed_origins: '*'":                                                "any site",
		"channels: [{pattern: a, guard: app}]":                                                     "channels[0].guard needs app.url",
		"queries: [{name: q, from: t, guard: public}]":                                             "DATABASE_URL",
		"x-a: &a {visible: ''}\nentities: [{<<: *a, name: e}]":                                     "visible is empty",
	} {
		if _, err := decodeWith(file, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}

func TestSQLiteURLsOfOtherTools(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Mkdir("prisma", 0o700), os.WriteFile("prisma/p.db", nil, 0o600), os.WriteFile("dev.db", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for url, want := range map[string]string{
		"file:./dev.db": "./dev.db", "sqlite3:dev.db": "dev.db", "sqlite://dev.db": "dev.db", "sqlite:///dev.db": "dev.db",
		"sqlite:dev.db?mode=rwc": "dev.db", "file:./p.db": "prisma/p.db",
	} {
		if cfg, err := decodeWith("database: "+url, nil); err != nil || string(cfg.Database) != "sqlite:"+want {
			t.Errorf("%s: got %s, %v; want %s", url, string(cfg.Database), err, want)
		}
	}
}

func TestExpandedVariablesAreNotUnknown(t *testing.T) {
	t.Parallel()
	known := new(config.Config).Variables([]byte("name: ${TIDEWIRE_USED:-a}"))
	unknown := config.UnknownEnv([]string{"TIDEWIRE_USED=1", "TIDEWIRE_OTHER=1"}, known)
	if _, ok := unknown["TIDEWIRE_OTHER"]; !ok || len(unknown) != 1 {
		t.Errorf("unknown = %v, want only TIDEWIRE_OTHER", unknown)
	}
}
