package config

import (
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// EnvFiles returns env_file, which is needed before the file can be decoded. [Decode] reports
// mistakes.
func EnvFiles(file []byte, getenv func(string) string) []string {
	var root struct {
		Files yaml.Node `yaml:"env_file"`
	}
	var names []string
	if list := getenv(EnvName("env_file")); list != "" {
		names = strings.Split(list, ",")
	} else if yaml.Unmarshal(file, &root) == nil && root.Files.Decode(&names) != nil && root.Files.Value != "" {
		names = []string{root.Files.Value}
	}
	for i := range names {
		names[i], _ = expand(strings.TrimSpace(names[i]), getenv)
	}
	return names
}

// PlaceholderURL stands for a database whose URL is not set.
const PlaceholderURL = "postgres://localhost/placeholder"

var secretVariable = regexp.MustCompile(`\b(?:secret|key)_env["']?:\s*["']?(\w+)`)

// Placeholders returns a valid value for each variable from which a file reads a secret, for
// commands that never use the secrets.
func Placeholders(file []byte) map[string]string {
	const secret = "placeholder-for-the-unset-variable-"
	values := map[string]string{"DATABASE_URL": PlaceholderURL}
	for _, m := range secretVariable.FindAllSubmatch(file, -1) {
		values[string(m[1])] = secret + string(m[1])
	}
	var doc yaml.Node
	if yaml.Unmarshal(file, &doc) != nil || len(doc.Content) == 0 {
		return values
	}
	_ = eachScalar(doc.Content[0], func(n *yaml.Node, path string, t reflect.Type) error {
		switch m := variable.FindStringSubmatch(n.Value); {
		case t != reflect.TypeFor[Secret]() || m[0] != n.Value || m[2] == "-":
		case path == "database" || path == "cluster.engine" || path == "postgres.replication_url":
			values[m[1]] = PlaceholderURL
		default:
			values[m[1]] = secret + m[1]
		}
		return nil
	})
	return values
}
