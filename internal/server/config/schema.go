package config

import (
	_ "embed"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node/declared"
)

type schemaNode = map[string]any

// descriptions has a line for each key: its path, a tab, and its text in the reference.
//
//go:embed descriptions.tsv
var descriptions string

// suggestions are offered by editors. They are not enums, because variables and other spellings are
// valid too.
var suggestions = map[string][]string{
	"log.level":                {"debug", "info", "warn", "error"},
	"reload":                   {ReloadManual, ReloadWatch},
	"app.webhooks":             {"connected", "disconnected"},
	"channels.webhooks":        {"joined", "left", "occupied", "vacated"},
	"documents.webhooks":       {"changed"},
	"documents.seed":           {declared.ByApp},
	"durable_streams.webhooks": {"closed"},
	"mutations.input.type":     {"bool", "int", "number", "text", "uuid", "date", "timestamp", "timestamptz", "bytes"},
	"mutations.webhooks":       {"committed"},
	"log.format":               {"text", "json"},
	"postgres.timestamps":      {"utc", "local"},
	"mysql.timestamps":         {"utc", "local", "session utc"},
	"mutations.conflict":       {declared.LastWriteWins, declared.ServerWins},
}

// JSONSchema describes the file for editors. It is derived from the types, defaults and bounds that
// [Decode] uses.
func JSONSchema() ([]byte, error) {
	definitions := schemaNode{}
	root := objectSchema("", reflect.ValueOf(Defaults()), definitions)
	root["$schema"], root["title"], root["definitions"] = "http://json-schema.org/draft-07/schema#", "Tidewire configuration", definitions
	text, err := json.MarshalIndent(root, "", "  ")
	return append(text, '\n'), err
}

func objectSchema(path string, v reflect.Value, definitions schemaNode) schemaNode {
	properties := schemaNode{}
	for i := range v.NumField() {
		key := v.Type().Field(i).Tag.Get("koanf")
		s := valueSchema(JoinKey(path, key), v.Field(i), definitions)
		if _, rest, found := strings.Cut(descriptions, "\n"+JoinKey(path, key)+"\t"); found {
			meaning, _, _ := strings.Cut(rest, "\n")
			format, _ := s["description"].(string)
			s["description"] = strings.TrimSpace(meaning + " " + format)
		}
		properties[key] = s
	}
	return schemaNode{"type": []string{"object", "null"}, "properties": properties, "patternProperties": schemaNode{"^x-": true}, "additionalProperties": false}
}

// valueSchema describes a key whose default is v. Strings are allowed where [coerce] converts them.
func valueSchema(path string, v reflect.Value, definitions schemaNode) schemaNode {
	s, t := schemaNode{}, v.Type()
	types := func(names ...string) { s["type"] = append(names, "null") }
	if !v.IsZero() {
		s["default"] = v.Interface()
	}
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return valueSchema(path, reflect.Zero(t.Elem()), definitions)
	case kind == reflect.Struct:
		if definitions[t.Name()] == nil {
			definitions[t.Name()] = true // the type may contain itself
			definitions[t.Name()] = objectSchema(path, v, definitions)
		}
		return schemaNode{"$ref": "#/definitions/" + t.Name()}
	case kind == reflect.Map:
		types("object")
		s["additionalProperties"] = valueSchema(path, reflect.Zero(t.Elem()), definitions)
	case kind == reflect.Slice:
		if types("array"); t.Elem().Kind() == reflect.String {
			types("array", "string")
		}
		s["items"] = valueSchema(path, reflect.Zero(t.Elem()), definitions)
	case t == reflect.TypeFor[time.Duration]():
		types("string")
		s["description"] = "A duration with a unit, such as 500ms, 15s or 7d."
		if !v.IsZero() {
			s["default"] = time.Duration(v.Int()).String()
		}
	case kind == reflect.Bool:
		types("boolean", "string")
		s["pattern"] = `^(true|false)$|\$\{`
	case v.CanInt():
		types("integer", "string")
		s["pattern"], s["minimum"] = `^[+.\d]|\$\{`, atLeast[path]
		if !v.IsZero() && !slices.Contains(mayBeZero, path) {
			s["minimum"] = max(1, atLeast[path])
		}
		if most, bounded := atMost[path]; bounded {
			s["maximum"] = most
		}
	case path == "addr":
		types("string", "integer")
	case kind == reflect.String:
		types("string")
		if strings.HasSuffix(path, ".guard") {
			s["examples"] = []string{"authenticated", "public", "app"}
		} else if suggestions[path] != nil {
			s["examples"] = suggestions[path]
		}
	}
	return s
}
