package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// expressions are the keys that hold SQL or CEL. Variables are never expanded there.
var expressions = []string{
	"channels.guard", "objects.guard", "entities.visible", "entities.policy", "entities.write",
	"queries.where", "queries.visible", "queries.policy", "queries.order", "queries.guard",
	"queries.orders", "queries.include", "rules.where", "entities.insert", "entities.update", "entities.delete",
	"queries.sql", "queries.watch", "queries.values", "sets.sql", "sets.watch",
	"mutations.guard", "mutations.sql", "mutations.insert", "mutations.update", "mutations.upsert", "mutations.increment", "mutations.steps",
	"mutations.decrement", "mutations.where",
	"channels.row.write", "objects.row.write", "entities.update_check",
	"durable_streams.guard", "durable_streams.row.write", "documents.guard", "documents.row.write",
	"import", // These paths are needed before the environment is known.
	"auth.jwt.require", "auth.issuers.require",
}

// scalars visits each scalar in which variables are expanded, once even if it has aliases.
type scalars struct {
	seen  map[*yaml.Node]bool
	visit func(n *yaml.Node, path string, t reflect.Type) error
}

func eachScalar(root *yaml.Node, visit func(n *yaml.Node, path string, t reflect.Type) error) error {
	return scalars{map[*yaml.Node]bool{}, visit}.walk(root, "", reflect.TypeFor[Config]())
}

func (s scalars) walk(n *yaml.Node, path string, t reflect.Type) error {
	if t == nil || s.seen[n] {
		return nil
	}
	s.seen[n] = true
	if t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	switch {
	case slices.Contains(expressions, path):
	case n.Kind == yaml.AliasNode: // the anchor may be under an x- key, which has no type
		return s.walk(n.Alias, path, t)
	case n.Kind == yaml.SequenceNode:
		for _, item := range n.Content {
			if err := s.walk(item, path, t); err != nil {
				return err
			}
		}
	case n.Kind == yaml.MappingNode && t.Kind() == reflect.Struct:
		fields := KeysOf(t)
		for pair := range slices.Chunk(n.Content, 2) {
			at, field := JoinKey(path, pair[0].Value), fields[pair[0].Value]
			if pair[0].Value == "<<" {
				at, field = path, t
			}
			if err := s.walk(pair[1], at, field); err != nil {
				return err
			}
		}
	case n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "${"):
		return s.visit(n, path, t)
	}
	return nil
}

// expandVariables runs after parsing, so a variable's value is never read as YAML structure.
func expandVariables(root *yaml.Node, getenv func(string) string) error {
	return eachScalar(root, func(n *yaml.Node, path string, t reflect.Type) (err error) {
		if n.Value, err = expand(n.Value, getenv); err != nil {
			return Errorf("line %d: %s: %v", n.Line, path, err)
		}
		if t.Kind() != reflect.String {
			n.Tag, n.Style = "", 0 // resolved again, as a number or a boolean
		}
		return nil
	})
}

// escapeVariables is the inverse of expandVariables.
func escapeVariables(root *yaml.Node) {
	_ = eachScalar(root, func(n *yaml.Node, _ string, _ reflect.Type) error {
		n.Value = strings.ReplaceAll(n.Value, "${", "$${")
		return nil
	})
}

// Variables returns the environment variables that a configuration and its file refer to.
func (c *Config) Variables(file []byte) []string {
	names := []string{c.App.SecretEnv}
	for _, v := range c.Auth.Verifiers() {
		names = append(names, v.SecretEnv)
	}
	for _, k := range slices.Concat(c.Auth.APIKeys, c.BackendKeys) {
		names = append(names, k.KeyEnv)
	}
	for _, m := range variable.FindAllSubmatch(file, -1) {
		names = append(names, string(m[1]))
	}
	return names
}

var variable = regexp.MustCompile(`\$\$\{|\$\{(?:([A-Za-z_]\w*)(?::([-?])([^{}]*))?\})?`)

// expand replaces ${NAME}, ${NAME:-default} and ${NAME:?message}. An empty variable is unset.
func expand(text string, getenv func(string) string) (_ string, err error) {
	text = variable.ReplaceAllStringFunc(text, func(match string) string {
		m := variable.FindStringSubmatch(match)
		switch name, operator, argument := m[1], m[2], m[3]; {
		case match == "$${":
			return "${"
		case name == "":
			err = errors.New("want ${NAME} or ${NAME:-default}; write $${ for a literal ${")
		case getenv(name) != "":
			return getenv(name)
		case operator == "-":
			return argument
		case argument != "":
			err = fmt.Errorf("the environment variable %s is not set: %s", name, argument)
		default:
			err = fmt.Errorf("the environment variable %s is not set; set it, or write ${%[1]s:-default}", name)
		}
		return ""
	})
	return text, err
}
