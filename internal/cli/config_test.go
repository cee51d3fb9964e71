package cli

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

func TestFlagsComeBeforeEnvironmentAndFile(t *testing.T) {
	t.Parallel()
	const file = `
addr: file:1
auth: {anonymous: true, jwt: {audience: [a, b]}}
limits: {connections: 10}
timing: {ping_interval: 11s}
`
	for _, c := range []struct {
		name string
		file string
		env  env
		flag string
		want string
	}{
		{name: "defaults", want: ":8080 250000 25s false []"},
		{name: "file", file: file, want: "file:1 10 11s true [a b]"},
		{name: "environment over defaults", env: env{"TIDEWIRE_LIMITS_CONNECTIONS": "7", "TIDEWIRE_AUTH_ANONYMOUS": "1"}, want: ":8080 7 25s true []"},
		{
			name: "environment over file", file: file, want: "env:2 7 12s false [c d]",
			env: env{"TIDEWIRE_ADDR": "env:2", "TIDEWIRE_LIMITS_CONNECTIONS": "7", "TIDEWIRE_TIMING_PING_INTERVAL": "12s", "TIDEWIRE_AUTH_ANONYMOUS": "false", "TIDEWIRE_AUTH_JWT_AUDIENCE": "c, d"},
		},
		{name: "an empty variable is none", file: file, env: env{"TIDEWIRE_ADDR": "", "TIDEWIRE_LIMITS_CONNECTIONS": ""}, want: "file:1 10 11s true [a b]"},
		{name: "flag over file", file: file, flag: "flag:3", want: "flag:3 10 11s true [a b]"},
		{name: "flag over environment and file", file: file, env: env{"TIDEWIRE_ADDR": "env:2"}, flag: "flag:3", want: "flag:3 10 11s true [a b]"},
		{name: "an empty section keeps the defaults", file: "limits:\nchannels:\n", env: env{"TIDEWIRE_LIMITS_CHANNELS": "3"}, want: ":8080 250000 25s false []"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			args := []string{"serve", "--print-config"}
			e := env{"TIDEWIRE_AUTH_JWT_SECRET": strings.Repeat("s", 32)}
			for k, v := range c.env {
				e[k] = v
			}
			if c.file != "" {
				args = append(args, "-c", writeConfig(t, c.file))
			}
			if c.flag != "" {
				args = append(args, "--addr", c.flag)
			}
			out, _, err := tw(t, e, args...)
			if err != nil {
				t.Fatal(err)
			}
			var got struct {
				Addr string
				Auth struct {
					Anonymous bool
					JWT       struct{ Audience []string }
				}
				Limits struct{ Connections int }
				Timing struct {
					PingInterval time.Duration `yaml:"ping_interval"`
				}
			}
			if err := yaml.Unmarshal([]byte(out), &got); err != nil {
				t.Fatal(err)
			}
			line := strings.Join([]string{got.Addr, sprint(got.Limits.Connections), got.Timing.PingInterval.String(), sprint(got.Auth.Anonymous), sprint(got.Auth.JWT.Audience)}, " ")
			if line != c.want {
				t.Errorf("got %s, want %s", line, c.want)
			}
		})
	}
}

func writeConfig(t *testing.T, content string) string { return file(t, "c.yaml", content) }

func TestUnknownKeysAreErrors(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"adr: x":                        "unknown key adr; did you mean addr?",
		"limits: {frames_per_secnd: 3}": "unknown key limits.frames_per_secnd; did you mean limits.frames_per_second?",
		"auth: {jwt: {Secret: x}}":      "unknown key auth.jwt.Secret; did you mean auth.jwt.secret?",
		"channels: [{pattern: a, guard: public}, {gard: x}]": "unknown key channels[1].gard; did you mean channels[1].guard?",
		"backend_keys: [{name: a, value: x}]":                "unknown key backend_keys[0].value; the keys here are key, key_env, name",
		"ping_interval: 3s":                                  "unknown key ping_interval; did you mean timing.ping_interval?",
		"limits.connections: 3":                              "unknown key limits.connections",
		"quite_another_thing: 3":                             "unknown key quite_another_thing; the keys here are addr, allowed_origins, app, auth",
	} {
		_, _, err := tw(t, nil, "serve", "--print-config", "-c", writeConfig(t, yaml))
		wantConfigError(t, err, want)
	}
}

func TestWrongValuesAreNamedByTheirKey(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"limits: 3":                          "limits is a single value, want a mapping",
		"addr: {a: b}":                       "addr is a mapping, want a string",
		"addr: [a]":                          "addr is a list, want a string",
		"addr: ''":                           "want [HOST]:PORT",
		"allowed_origins: ['example.com/a']": "example.com",
		"limits: {connections: many}":        "limits.connections",
		"limits: {connections: 1.5}":         "limits.connections",
		"limits: {connections: 0}":           "limits.connections is 0, want more than zero",
		"limits: {connections: -1}":          "limits.connections is -1",
		"limits: {frame_bytes: 2000000}":     "limits.frame_bytes (2000000) must be at least 2048 below limits.queue_bytes (1048576)",
		"limits: {presence_bytes: 10000}":    "limits.presence_bytes (10000): a presence list of 256 members could not be queued in limits.queue_bytes (1048576)",
		"channels: [{pattern: a, guard: public, history: {size: 3, bytes: 300000000}}]":                                                       "channels[0].history.bytes is 300000000, more than the 268435456 bytes of all histories in memory",
		"streams: {channels: 'sqlite:a', file_bytes: 20000000}\nchannels: [{pattern: a, guard: public, history: {size: 3, bytes: 30000000}}]": "channels[0].history.bytes is 30000000, more than streams.file_bytes (20000000)",
		"limits: {frame_bytes: 10}":                                                                              "limits.frame_bytes is 10, want at least 1024",
		"database: sqlite:a.db\nstreams: {channels: 'sqlite:./a.db'}":                                            "database and streams.channels are the same file",
		"auth: {tenant_claim: org}\nlimits: {subscriptions_per_tenant: 3}":                                       "limits.subscriptions_per_tenant needs auth.jwt",
		"auth: {api_keys: [{name: a, key: abcdefghijklmnop}]}\nbackend_keys: [{name: b, key: abcdefghijklmnop}]": "auth.api_keys[0] and backend_keys[0] have the same key",
		"limits: {subscriptions_per_tenant: 3}":                                                                  "limits.subscriptions_per_tenant needs auth.tenant_claim",
		"auth: {anonymous: yes}":                                                                                 "auth.anonymous is yes, want true or false",
		"addr: 80800":                                                                                            `addr is "80800", want [HOST]:PORT, such as ":8080"`,
		"auth: {anonymous: 1}":                                                                                   "auth.anonymous",
		"timing: {ping_interval: 25}":                                                                            "25 is not a duration with a unit",
		"timing: {ping_interval: fast}":                                                                          `"fast" is not a duration`,
		"timing: {ping_interval: 0s}":                                                                            "timing.ping_interval is 0s",
		"timing: {heartbeat_interval: 2m, idle_timeout: 1h}":                                                     "timing.heartbeat_interval is 2m0s, want less than timing.presence_ttl (1m0s)",
		"timing: {idle_timeout: 15s}":                                                                            "timing.heartbeat_interval is 15s, want less than timing.idle_timeout (15s)",
		"timing: {pong_timeout: 20s}":                                                                            "timing.ping_interval is 25s, want less than timing.pong_timeout (20s)",
		"timing: {drain_window: -1s}":                                                                            "timing.drain_window is -1s",
		"tls: {cert: a}":                                                                                         "tls.cert and tls.key need each other",
		"tls: {cert: /nowhere, key: /nowhere}":                                                                   "tls: ",
		"log: {level: loud}":                                                                                     `log.level is "loud"`,
		"log: {format: xml}":                                                                                     `log.format is "xml"`,
		"channels: [{guard: public}]":                                                                            "channels[0]: pattern is missing",
		"channels: [{pattern: a}]":                                                                               `channels[0] "a": guard is missing`,
		"channels: [{pattern: 'a..b', guard: public}]":                                                           "a..b",
		"channels: [{pattern: a, guard: public, policy: hope}]":                                                  `unknown policy "hope"`,
		"channels: [{pattern: a, guard: public}, {pattern: a, guard: public}]":                                   "declared twice",
		"auth: {jwt: {secret: short}}":                                                                           "auth.jwt: auth: the JWT secret has 5 bytes",
		"auth: {jwt: {secret: a, jwks_url: 'https://x'}}":                                                        "exclude each other",
		"auth: {jwt: {secret: a, secret_env: X}}":                                                                "auth.jwt.secret and auth.jwt.secret_env exclude each other",
		"auth: {jwt: {secret_env: NOT_THERE}}":                                                                   "auth.jwt.secret_env: the variable NOT_THERE is not set",
		"auth: {jwt: {secret_env: hunter2}}":                                                                     "auth.jwt.secret_env names no variable that is set",
		"allowed_origins: ['ht tp://*']":                                                                         `allowed_origins: "ht tp://*"`,
		"auth: {jwt: {issuer: a}}":                                                                               "auth.jwt needs secret",
		"backend_keys: [{key: abcdefghijklmnop}]":                                                                "backend_keys[0]: name is missing",
		"backend_keys: [{name: a}]":                                                                              "backend_keys[0] (a): the key has fewer than 16 bytes",

		"backend_keys: [{name: a, key: abcdefghijklmnop}, {name: b, key: abcdefghijklmnop}]": "the same key",
		"backend_keys: [{name: a, key_env: NOT_THERE}]":                                      "backend_keys[0].key_env",
		"backend_keys: [{name: a, key: \"abcdefghijklmnop\\n\"}]":                            "backend_keys[0] (a): the key begins or ends with a space or a line end",
		"auth: {jwt: {secret: 12345678901234567890123456789012}}":                            "auth.jwt.secret is not a string: put it in quotes",
		"auth: {jwt: {audience: [7]}}":                                                       "auth.jwt.audience[0] is not a string: put it in quotes",
		"auth: {api_keys: [{name: a, key: 1234567890123456}]}":                               "auth.api_keys[0].key is not a string: put it in quotes",
		"backend_keys: [{name: a, key: 12345678901234567890}]":                               "backend_keys[0].key is not a string: put it in quotes",
		"backend_keys: [{name: 2026-11-30, key: abcdefghijklmnop}]":                          "backend_keys[0].name is not a string: put it in quotes",
		"channels: [{pattern: a, guard: false}]":                                             "channels[0].guard is not a string: put it in quotes",
		"a: b: c":                                                                            "not YAML",
		"- a":                                                                                "not YAML",
		"addr: a\naddr: b":                                                                   "already defined",
		"addr: ':1'\n---\nauth: {anonymous: true}":                                           "more than one YAML document",
		"addr: ':1'\n---\na: b: c":                                                           "more than one YAML document",
	} {
		_, _, err := tw(t, nil, "serve", "--print-config", "-c", writeConfig(t, yaml))
		if err == nil {
			t.Errorf("%s: no error", yaml)
			continue
		}
		wantConfigError(t, err, want)
		if strings.Contains(err.Error(), "1234567890") {
			t.Errorf("%s: the error repeats a secret: %v", yaml, err)
		}
	}
	_, _, err := tw(t, nil, "serve", "-c", "/nowhere.yaml")
	wantConfigError(t, err, "/nowhere.yaml")
	_, _, err = tw(t, env{"TIDEWIRE_CONFIG": "/nowhere.yaml"}, "serve", "--print-config")
	wantConfigError(t, err, "/nowhere.yaml")
	_, _, err = tw(t, env{"TIDEWIRE_LIMITS_CONNECTIONS": "s3cret"}, "serve", "--print-config")
	wantConfigError(t, err, "TIDEWIRE_LIMITS_CONNECTIONS in the environment is not a number")
	if strings.Contains(err.Error(), "s3cret") {
		t.Error("the error repeats a variable's value")
	}
}

func TestPrintedConfigurationHidesSecrets(t *testing.T) {
	t.Parallel()
	secrets := []string{"jwt-secret-of-at-least-thirty-two-bytes", "backend-key-0123456789", "client-key-0123456789", "from-the-environment-0123456789", "url-password"}
	path := `
auth:
  api_keys: [{name: robot, key: client-key-0123456789}]
  jwt: {secret: jwt-secret-of-at-least-thirty-two-bytes}
backend_keys:
  - {name: shop, key: backend-key-0123456789}
  - {name: office, key_env: OFFICE_KEY}
`
	e := env{"OFFICE_KEY": "from-the-environment-0123456789"}
	out, stderr, err := tw(t, e, "serve", "--print-config", "-c", writeConfig(t, path))
	if err != nil {
		t.Fatal(err)
	}
	out2, _, err := tw(t, nil, "serve", "--print-config", "-c", writeConfig(t, "auth: {jwt: {jwks_url: 'https://user:url-password@example.com/keys', audience: app}}"))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range secrets {
		if strings.Contains(out+out2+stderr, s) {
			t.Errorf("the output has %s", s)
		}
	}
	for _, want := range []string{"name: shop", "secret: '***'", "key_env: OFFICE_KEY", "ping_interval: 25s"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %s:\n%s", want, out)
		}
	}
	cfg, err := config.Decode([]byte(path), e.get, nil)
	if err != nil {
		t.Fatal(err)
	}
	if s := sprint(cfg) + sprintf("%+v %#v", cfg, cfg); strings.Contains(s, "0123456789") {
		t.Error("a formatted configuration shows a secret")
	}
}

// allKeys returns the path of every key, those of list entries without an index.
func allKeys(path string, t reflect.Type) []string {
	var out []string
	for name, typ := range config.KeysOf(t) {
		at := config.JoinKey(path, name)
		out = append(out, at)
		if typ.Kind() == reflect.Slice {
			typ = typ.Elem()
		}
		if typ.Kind() == reflect.Struct {
			out = append(out, allKeys(at, typ)...)
		}
	}
	slices.Sort(out)
	return out
}

// documentedKey is a row of the configuration reference.
type documentedKey struct{ key, defaultValue, meaning string }

// documentedKeys returns the rows of the configuration reference. A row such as "`a.*`: As `b.*`."
// stands for the keys of a that have no row of their own, and gives them the rows of b.
func documentedKeys() (rows []documentedKey) {
	page := fileText("../../docs/reference/configuration.md")
	byKey := map[string]documentedKey{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z0-9_.]+)` \\| ([^|]*) \\| (.+) \\|$").FindAllStringSubmatch(page, -1) {
		byKey[m[1]] = documentedKey{m[1], m[2], m[3]}
		rows = append(rows, byKey[m[1]])
	}
	keys := allKeys("", reflect.TypeFor[config.Config]())
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z_.]+)\\*` \\|.*As `([a-z_.]+)\\*`").FindAllStringSubmatch(page, -1) {
		for _, key := range keys {
			name, below := strings.CutPrefix(key, m[1])
			_, hasRow := byKey[key]
			if model, ok := byKey[m[2]+name]; ok && below && !hasRow {
				rows = append(rows, documentedKey{key, model.defaultValue, "As `" + model.key + "`."})
			}
		}
	}
	return rows
}

// The documentation has a row for every key, with its default, and no other rows.
func TestEveryKeyIsDocumented(t *testing.T) {
	t.Parallel()
	documented := map[string]string{}
	for _, row := range documentedKeys() {
		documented[row.key] = row.defaultValue
	}
	var want, got []string
	for _, k := range allKeys("", reflect.TypeFor[config.Config]()) {
		if slices.ContainsFunc(allKeys("", reflect.TypeFor[config.Config]()), func(o string) bool { return strings.HasPrefix(o, k+".") }) {
			continue // a mapping
		}
		want = append(want, k)
	}
	for k := range documented {
		got = append(got, k)
	}
	slices.Sort(got)
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("keys of the configuration (-) and of docs/reference/configuration.md (+):\n%s", d)
	}
	out, err := yaml.Marshal(config.Defaults())
	if err != nil {
		t.Fatal(err)
	}
	var flat map[string]any
	if err := yaml.Unmarshal(out, &flat); err != nil {
		t.Fatal(err)
	}
	for _, l := range config.Leaves("", reflect.TypeFor[config.Config]()) {
		value := lookup(flat, l.Path)
		text := sprint(value)
		if d, err := time.ParseDuration(text); err == nil && l.Typ == reflect.TypeFor[time.Duration]() {
			text = shortDuration(d)
		}
		switch text {
		case "", "[]", "<nil>": // A rule that may not be empty is omitted.
			text = "none"
		}
		if doc := strings.NewReplacer("`", "", ",", "").Replace(documented[l.Path]); doc != text {
			t.Errorf("%s: the default is %s, documented as %s", l.Path, text, doc)
		}
	}
}

func shortDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	return s
}

func lookup(m map[string]any, path string) any {
	var v any = m
	for name := range strings.SplitSeq(path, ".") {
		v = v.(map[string]any)[name]
	}
	return v
}

// The example is valid, and has every key that does not exclude others.
func TestExampleConfigurationIsCompleteAndValid(t *testing.T) {
	t.Parallel()
	raw, err := os.ReadFile("../../examples/tidewire.yaml")
	if err != nil {
		t.Fatal(err)
	}
	e := env{"TIDEWIRE_JWT_SECRET": strings.Repeat("s", 32), "TIDEWIRE_BACKEND_KEY": "0123456789abcdef"}
	if _, _, err := tw(t, e, "serve", "--print-config", "-c", "../../examples/tidewire.yaml"); err != nil {
		t.Fatal(err)
	}
	for _, k := range allKeys("", reflect.TypeFor[config.Config]()) {
		last := k[strings.LastIndexByte(k, '.')+1:]
		if !regexp.MustCompile(`(?m)^[ #-]*`+last+`:`).Match(raw) && !strings.Contains(string(raw), "{"+last+":") && !strings.Contains(string(raw), ", "+last+":") {
			t.Errorf("the example does not show %s", k)
		}
	}
	// The example has the right defaults: its sections of numbers alone change nothing.
	cfg, err := config.Decode(raw, e.get, nil)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(config.Defaults().Limits, cfg.Limits) + cmp.Diff(config.Defaults().Timing, cfg.Timing); d != "" {
		t.Errorf("the example's numbers are not the defaults: %s", d)
	}
}

func FuzzConfig(f *testing.F) {
	for _, seed := range []string{
		"", "addr: x", "allowed_origins: [https://a.example]\nauth: {anonymous: true, jwt: {leeway: 3s}}\nlog: {level: debug}", "limits:\n  channels: 3\ntiming:\n  idle_timeout: 1m30s", "limits: {connections: 1e99}", "channels: [{pattern: 'a.{b}', guard: 'params.b == actor.id'}]", "timing: {ping_interval: 1h}",
		"a: &a [*a]", "? {a: b} : c", "1: 2", "channels: {0: x}", "auth: {jwt: {secret_env: X}}", "limits: {1: 2, null: 3}", "channels: [null, 3, [], {}]", "\xff", "addr: !!binary aGk=",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		cfg, err := config.Decode(data, func(string) string { return "" }, nil)
		if err != nil {
			if wire.AsError(err).Code != wire.CodeConfigInvalid {
				t.Fatalf("error %v", err)
			}
			return
		}
		out, err := cfg.Print()
		if err != nil {
			t.Fatal(err)
		}
		for i := range cfg.BackendKeys { // hidden secrets cannot be read back
			cfg.BackendKeys[i].Key = ""
		}
		if len(cfg.BackendKeys)+len(cfg.Auth.APIKeys) > 0 || cfg.HasClaims() {
			return
		}
		again, err := config.Decode(out, func(string) string { return "" }, nil)
		if err != nil {
			t.Fatalf("the printed configuration is refused: %v\n%s", err, out)
		}
		twice, err := again.Print()
		if err != nil || string(twice) != string(out) {
			t.Fatalf("%v\n%s", err, cmp.Diff(string(out), string(twice)))
		}
	})
}
