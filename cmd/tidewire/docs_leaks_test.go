//go:build unix

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/internal/testenv"
)

var plainLeaks = []string{accesslint.CodeOpen, accesslint.CodeWrongTable, accesslint.CodeUnjoined, accesslint.CodeUnfiltered, accesslint.CodeUngrouped}

// wantNoPlainLeak examines a configuration by itself, and over its tables if ddl is not empty.
func wantNoPlainLeak(t *testing.T, name, config, ddl string) {
	t.Helper()
	command := "check"
	e := env{
		"TIDEWIRE_STREAMS_OBJECTS": "memory", "JWT_SECRET": jwtSecret, "TIDEWIRE_KEY": "backend-key-0123456789",
		"APP_SECRET": "app-secret-0123456789", "APP_URL": documentedBackend(t),
	}
	e["SITE_URL"] = e["APP_URL"]
	if name == recipes {
		command = "doctor"
		e["TIDEWIRE_DATABASE"] = newAppDB(t, testenv.Postgres(t), ddl).url
	} else if ddl != "" {
		command = "doctor"
		path, _ := sqliteFile(t, ddl)
		e["TIDEWIRE_DATABASE"] = "sqlite:" + path
	}
	out, _, err := tw(t, e, command, "-c", config)
	if err != nil {
		t.Errorf("%s: %v\n%s", name, err, out)
	}
	wantNotInText(t, name+"\n"+out, plainLeaks...)
}

// TestConfigurationsOfTheDocumentationAreRight also examines the single blocks over a database.
func TestManualHasNoPlainLeak(t *testing.T) {
	t.Parallel()
	for _, e := range in(t, "yaml") {
		for _, text := range e.whole("sqlite:app.db") {
			wantNoPlainLeak(t, e.String(), writeConfig(t, text), "")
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
			wantNoPlainLeak(t, page, writeConfig(t, joinBlocks(blocks["yaml"][:count])), strings.Join(blocks["sql"], "\n"))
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

func TestExamplesHaveNoPlainLeak(t *testing.T) {
	t.Parallel()
	for _, config := range append(orPanic(filepath.Glob("../../examples/*/tidewire.yaml")), "../../examples/tidewire.yaml") {
		ddl := ""
		for _, path := range orPanic(filepath.Glob(filepath.Join(filepath.Dir(config), "*.sql"))) {
			if !strings.HasSuffix(path, ".postgres.sql") {
				ddl += fileText(path)
			}
		}
		wantNoPlainLeak(t, config, config, ddl)
	}
}
