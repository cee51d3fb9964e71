//go:build unix

package cli

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/internal/testenv"
)

// wantStrictPass runs some commands, and doctor with --strict.
func wantStrictPass(t *testing.T, e env, name, config string, commands ...string) {
	t.Helper()
	for _, command := range commands {
		args := []string{command, "-c", config}
		if command == "doctor" {
			args = append(args, "--strict")
		}
		if out, _, err := tw(t, e, args...); err != nil {
			t.Errorf("%s: %v\n%s\n%s", name, err, out, fileText(config))
		}
	}
}

// documentedEnv has the variables that the manual and the examples read. An empty database leaves
// the choice to the configuration.
func documentedEnv(t *testing.T, database string) env {
	backend := documentedBackend(t)
	return env{
		"JWT_SECRET": jwtSecret, "TIDEWIRE_JWT_SECRET": jwtSecret, "GUEST_SECRET": jwtSecret,
		"TIDEWIRE_KEY": "backend-key-0123456789", "TIDEWIRE_BACKEND_KEY": "backend-key-0123456789",
		"APP_SECRET": "app-secret-0123456789", "APP_URL": backend, "SITE_URL": backend,
		"TIDEWIRE_DATABASE": database, "DATABASE_URL": cmp.Or(database, elsewhere),
	}
}

// wantRight examines a configuration by itself, and over its tables if ddl is not empty.
func wantRight(t *testing.T, name, config, ddl string) {
	t.Helper()
	switch {
	case name == recipes:
		wantStrictPass(t, documentedEnv(t, newAppDB(t, testenv.Postgres(t), ddl).url), name, config, "check", "doctor")
	case ddl != "":
		path, _ := sqliteFile(t, ddl)
		wantStrictPass(t, documentedEnv(t, "sqlite:"+path), name, config, "check", "doctor")
	default:
		wantStrictPass(t, documentedEnv(t, ""), name, config, "check")
	}
}

// TestConfigurationsOfTheDocumentationAreRight also examines the single blocks over a database.
func TestManualPassesTheStrictChecks(t *testing.T) {
	t.Parallel()
	for _, e := range in(t, "yaml") {
		for _, text := range e.whole("sqlite:app.db") {
			wantRight(t, e.String(), writeConfig(t, text), "")
		}
	}
	for _, page := range []string{tutorial, schemaChanges, recipes} {
		blocks := map[string][]string{}
		for _, e := range examples(t) {
			if e.page == page && !strings.HasPrefix(e.text, "-- SQLite only") {
				blocks[e.language] = append(blocks[e.language], e.text)
			}
		}
		if page == schemaChanges { // Its other statements are migrations.
			blocks["sql"] = blocks["sql"][:1]
		}
		for _, count := range slices.Compact([]int{1, len(blocks["yaml"])}) {
			wantRight(t, page, writeConfig(t, joinBlocks(blocks["yaml"][:count])), strings.Join(blocks["sql"], "\n"))
		}
	}
}

// joinBlocks appends the lists of later blocks. A declaration replaces an earlier one of its name.
func joinBlocks(blocks []string) string {
	nameOf := func(item any) any {
		keys, _ := item.(map[string]any)
		return keys["name"]
	}
	joined := map[string]any{}
	for _, block := range blocks {
		var keys map[string]any
		orPanic(0, yaml.Unmarshal([]byte(block), &keys))
		for key, value := range keys {
			if items, isList := value.([]any); isList {
				all, _ := joined[key].([]any)
				for _, item := range items {
					all = slices.DeleteFunc(all, func(old any) bool { return nameOf(old) != nil && nameOf(old) == nameOf(item) })
				}
				value = append(all, items...)
			}
			joined[key] = value
		}
	}
	return string(orPanic(yaml.Marshal(joined)))
}

func TestExamplesPassTheStrictChecks(t *testing.T) {
	t.Parallel()
	for _, config := range append(orPanic(filepath.Glob("../../examples/*/tidewire.yaml")), "../../examples/starters/expo/tidewire.yaml") {
		ddl := ""
		for _, path := range orPanic(filepath.Glob(filepath.Join(filepath.Dir(config), "*.sql"))) {
			if !strings.HasSuffix(path, ".postgres.sql") {
				ddl += fileText(path)
			}
		}
		wantRight(t, config, config, ddl)
	}
	e := documentedEnv(t, "")
	// This file sets the limits, for which a machine may allow too few open files.
	e["TIDEWIRE_LIMITS_CONNECTIONS"] = "10"
	e["TIDEWIRE_HTTP_CONNECTIONS"] = "10"
	wantStrictPass(t, e, "every key", "../../examples/tidewire.yaml", "check", "doctor")
}

// The workspace has no SQL of its own, so Drizzle writes it.
func TestWorkspacePassesTheStrictDoctor(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	modules := orPanic(filepath.Abs("../../js/e2e/node_modules"))
	dir := t.TempDir()
	orPanic(0, os.Symlink(modules, filepath.Join(dir, "node_modules")))
	orPanic(0, os.CopyFS(filepath.Join(dir, "server"), os.DirFS("../../examples/workspace/server")))
	orPanic(0, os.WriteFile(filepath.Join(dir, "drizzle.config.ts"), []byte(fileText("../../examples/workspace/drizzle.config.ts")), 0o600))
	generate := exec.CommandContext(t.Context(), testenv.Program(t, filepath.Join(modules, ".bin/drizzle-kit")), "generate", "--name", "all")
	generate.Dir = dir
	if out, err := generate.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	e := documentedEnv(t, newAppDB(t, testenv.Postgres(t), fileText(filepath.Join(dir, "drizzle/0000_all.sql"))).url)
	wantStrictPass(t, e, "the workspace", "../../examples/workspace/tidewire.yaml", "check", "doctor")
}
