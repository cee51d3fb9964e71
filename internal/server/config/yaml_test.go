package config_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/server/config"
)

func decode(text string) (config.Config, error) {
	env := map[string]string{"KEY": "0123456789012345678", "N": "7", "ODD": "a: [${N} #"}
	return config.Decode([]byte(text), func(name string) string { return env[name] }, nil)
}

func wantError(t *testing.T, text, want string) {
	t.Helper()
	if _, err := decode(text); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Decode(%q) = %v, want %q", text, err, want)
	}
}

func TestAccessRulesFailClosed(t *testing.T) {
	for list, keys := range map[string]string{"entities": "visible policy write columns hide", "queries": "visible policy columns"} {
		for key := range strings.FieldsSeq(keys) {
			head := "\ufeffbuild: &empty ''\r\n" + list + ":\r\n  - name: ä\r\n    "
			for _, value := range []string{"!row.private", "! row.private", "!(row.private)", "!!row.x", "&a ! row.x", "&a\n      ! row.x", "!"} {
				wantError(t, head+key+": "+value, "line 4: YAML reads a leading !")
			}
			for _, value := range []string{"", "~", "null", `""`, "' '", "# owner = 1", "|\n", "*empty", "&row"} {
				wantError(t, head+key+": "+value, "line 4: "+key+" is empty")
			}
			wantError(t, head+"<<: {"+key+": }", "line 4: "+key+" is empty")
		}
	}
	wantError(t, "queries: [{name: ä, policy: ! row.x}]", "line 1: YAML reads")
	wantError(t, "queries: [{columns: []}]", "columns is empty")
}

func TestAdviceForAnEmptyRuleFitsItsKey(t *testing.T) {
	for text, want := range map[string]string{
		"entities: [{visible: }]":  `"TRUE" to show all rows`,
		"queries: [{visible: }]":   `"TRUE" to show all rows`,
		"entities: [{policy: }]":   "let visible decide",
		"entities: [{write: }]":    `"TRUE" to make every visible row writable`,
		"entities: [{insert: }]":   "let write and visible decide",
		"entities: [{update: }]":   "let write decide",
		"entities: [{delete: }]":   "let write decide",
		"entities: [{columns: }]":  "the default columns",
		"entities: [{hide: }]":     "list the columns",
		"mutations: [{require: }]": "require nothing",
	} {
		wantError(t, text, want)
	}
}

func TestVariablesAreExpandedInSettingsOnly(t *testing.T) {
	c, err := decode(`
name: ${ODD}
build: $${N}-${N}-$N
database: sqlite:${FILE:-app.db}
compression: ${ZIP:-true}
limits: {connections: "${N}"}
timing: {drain_window: "${N}s"}
backend_keys: [{name: b, key: "${KEY:?required}"}]
queries:
  - name: q
    from: t
    where: a = '${N}'
    guard: actor.id == "${N}"
    policy: |-
      !row.private
`)
	if err != nil {
		t.Fatal(err)
	}
	q := c.Queries[0]
	got := []any{c.Name, c.Build, string(c.Database), c.Compression, c.Limits.Connections, c.Timing.DrainWindow, string(c.BackendKeys[0].Key), q.Where, q.Guard, q.Policy}
	want := []any{"a: [${N} #", "${N}-7-$N", "sqlite:app.db", true, 7, 7 * time.Second, "0123456789012345678", "a = '${N}'", `actor.id == "${N}"`, "!row.private"}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	wantError(t, "\napp: {secret: '${NONE}'}", "line 2: app.secret: the environment variable NONE is not set")
	wantError(t, "name: ${NONE:?name the node}", "name the node")
	wantError(t, "name: ${N", "want ${NAME}")
	wantError(t, "name: ${A:-${N}}", "want ${NAME}")
}
