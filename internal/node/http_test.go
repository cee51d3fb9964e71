package node

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// The OpenAPI file and the routes say the same.
func TestHTTP_OpenAPIHoldsTheRoutes(t *testing.T) {
	t.Parallel()
	raw, err := os.ReadFile("../../docs/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var doc struct {
		OpenAPI    string                               `yaml:"openapi"`
		Paths      map[string]map[string]map[string]any `yaml:"paths"`
		Components struct {
			Parameters map[string]map[string]any `yaml:"parameters"`
		} `yaml:"components"`
	}
	if err := yaml.Unmarshal(raw, &doc); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(doc.OpenAPI, "3.1") {
		t.Fatalf("openapi %s", doc.OpenAPI)
	}
	var all any
	if err := yaml.Unmarshal(raw, &all); err != nil {
		t.Fatal(err)
	}
	wantNoEmptyMember(t, "", all)
	var documented []string
	for path, ops := range doc.Paths {
		for method, op := range ops {
			secured := fmt.Sprint(op["security"]) == "[map[key:[]]]" // and nothing else
			var parameters []string
			list, _ := op["parameters"].([]any)
			for _, p := range list {
				p := p.(map[string]any)
				if ref, ok := p["$ref"].(string); ok {
					p = doc.Components.Parameters[ref[strings.LastIndexByte(ref, '/')+1:]]
				}
				if p["in"] == "query" {
					parameters = append(parameters, p["name"].(string))
				}
			}
			slices.Sort(parameters)
			documented = append(documented, fmt.Sprint(strings.ToUpper(method), " ", path, " ", secured, " ", parameters))
			responses, _ := op["responses"].(map[string]any)
			if _, ok := responses["default"]; !ok && path != "/metrics" {
				t.Errorf("%s %s documents no errors", method, path)
			}
		}
	}
	n, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	var served []string
	for _, r := range n.routes {
		served = append(served, fmt.Sprint(r.Method, " ", r.Path, " ", r.Backend, " ", slices.Sorted(slices.Values(r.Parameters))))
	}
	slices.Sort(documented)
	slices.Sort(served)
	if !slices.Equal(documented, served) {
		t.Fatalf("documented\n%s\nserved\n%s", strings.Join(documented, "\n"), strings.Join(served, "\n"))
	}
}

// wantNoEmptyMember looks for members without a value: the rest of a text that needs quotes, since
// a comma ended it. JSON Schema allows them.
func wantNoEmptyMember(t *testing.T, at string, v any) {
	t.Helper()
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			if member == nil {
				t.Errorf("%s: %q has no value", at, name)
			}
			wantNoEmptyMember(t, at+"/"+name, member)
		}
	case []any:
		for i, member := range v {
			wantNoEmptyMember(t, fmt.Sprint(at, "/", i), member)
		}
	}
}
