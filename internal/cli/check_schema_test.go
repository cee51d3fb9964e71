package cli

import (
	"regexp"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestJSONSchemaAgreesWithValidation(t *testing.T) {
	t.Parallel()
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("schema.json", decoded(mustRun(t, "check", "--schema"))); err != nil {
		t.Fatal(err)
	}
	schema := compiler.MustCompile("schema.json")
	validate := func(text string) error {
		var value any
		if err := yaml.Unmarshal([]byte(text), &value); err != nil {
			t.Fatal(err)
		}
		return schema.Validate(value)
	}
	path, _ := sqliteFile(t, shopSchema)
	generated, _ := initProject(t, "--database", path)
	valid := []string{fileText(generated), fileText("../../examples/tidewire.yaml")}
	for _, e := range in(t, "yaml") {
		valid = append(valid, e.whole("sqlite:app.db")...)
	}
	for _, text := range valid {
		if err := validate(text); err != nil {
			t.Errorf("%v in:\n%s", err, text)
		}
	}
	for _, text := range []string{
		"addr: 3000", "adr: 3000", "x-mine: [1]", "limits: {frame_bytes: 2MiB}", "limits: {frame_bytes: 5}", "limits: {connections: 0}",
		"limits: {connections: many}", "limits: {connections: '${N:-5}'}", "compression: maybe", "allowed_origins: a.example.com", "tls:",
		"timing: {ack_timeout: 5}", "channels: {pattern: a}", "queries: [{include: {a: {include: {b: {on: c}}}}}]",
	} {
		_, want := config.Decode([]byte(text), func(string) string { return "" }, nil)
		if got := validate(text); (got == nil) != (want == nil) {
			t.Errorf("%s: the schema says %v, the server %v", text, got, want)
		}
	}
}

// The reference is the source of the descriptions. After changing it, run this test with -update.
func TestJSONSchemaDescriptionsFollowTheReference(t *testing.T) {
	t.Parallel()
	link := regexp.MustCompile(`\[([^]]+)\]\([^)]+\)`)
	text := "# Generated from docs/reference/configuration.md: go test ./internal/cli -run JSONSchemaDescriptions -update\n"
	for _, row := range documentedKeys() {
		text += row.key + "\t" + link.ReplaceAllString(row.meaning, "$1") + "\n"
	}
	testenv.Written(t, "../server/config/descriptions.tsv", []byte(text), *update)
	if !*update {
		wantInText(t, mustRun(t, "check", "--schema"), `"description": "SQL condition for readable rows. Required`)
	}
}
