package inputs_test

import (
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/write/inputs"
	"github.com/tidewire/tidewire/mutation"
)

func decode[T any](t *testing.T, text []byte) (v T) {
	t.Helper()
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func TestVectorsThatTheClientRunsToo(t *testing.T) {
	file, err := os.ReadFile("../../../spec/vectors/input.json")
	if err != nil {
		t.Fatal(err)
	}
	type group struct {
		Name     string
		Declared []inputs.Field
		Rules    any
		Cases    []struct {
			Input  json.RawMessage
			Valid  any
			Fields []mutation.FieldError
		}
	}
	for _, g := range decode[[]group](t, file) {
		rules, err := inputs.Compile(g.Declared)
		if err != nil {
			t.Fatal(err)
		}
		if text, _ := json.Marshal(rules); !reflect.DeepEqual(decode[any](t, text), g.Rules) {
			t.Errorf("%s: the client gets %s, want %v", g.Name, text, g.Rules)
		}
		for _, c := range g.Cases {
			valid, err := rules.Apply("m", c.Input)
			refusal, refused := errors.AsType[*mutation.Refusal](err)
			if refused && !slices.Equal(refusal.Input.Fields, c.Fields) || !refused && !reflect.DeepEqual(decode[any](t, valid.JSON), c.Valid) {
				t.Errorf("%s: %s = %s, %v; want %v, %v", g.Name, c.Input, valid.JSON, err, c.Valid, c.Fields)
			}
		}
	}
}

func TestInvalidDeclarationsAreExplained(t *testing.T) {
	for declared, want := range map[string]string{
		`{"name": "a.b.c"}`:                                  "is no name",
		`{"name": "a"}, {"name": "a"}`:                       "declared twice",
		`{"name": "a", "aliases": ["b"]}, {"name": "b"}`:     "declared twice",
		`{"name": "a", "type": "string"}`:                    "want bool",
		`{"name": "a", "type": "int", "max": 9}`:             "a number takes range",
		`{"name": "a", "type": "text", "range": {"min": 1}}`: "bounds a number",
		`{"name": "a", "range": {"min": 2, "max": 1}}`:       "no value fits",
		`{"name": "a", "range": {"min": "x"}}`:               "not a number",
		`{"name": "a", "length": {"min": 1.5}}`:              "whole numbers",
		`{"name": "a", "length": {"min": 3}, "max": 2}`:      "no value fits",
		`{"name": "a", "in": []}`:                            "no value fits",
		`{"name": "a", "in": [null]}`:                        "optional allows null",
		`{"name": "a", "in": [1], "default": 2}`:             "default must be one of 1",
		`{"name": "a", "default": [{}]}, {"name": "a.b"}`:    "default.0.b is required",
	} {
		_, err := inputs.Compile(decode[[]inputs.Field](t, []byte("["+declared+"]")))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Compile(%s) = %v, want %q", declared, err, want)
		}
	}
}

func TestNoUncheckedValueReachesABackend(t *testing.T) {
	rules, err := inputs.Compile([]inputs.Field{{Name: "a", Max: 1, Optional: true}, {Name: "list.b", Default: strings.Repeat("x", 1<<16)}})
	if err != nil {
		t.Fatal(err)
	}
	for _, input := range []string{`{"A": "long"}`, `{"a": "x", "a": "long"}`, `[]`, `{"list": [` + strings.Repeat("{},", 20) + `{}]}`} {
		if _, err := rules.Apply("m", []byte(input)); err == nil {
			t.Errorf("%s is accepted", input)
		}
	}
	if valid, err := rules.Apply("m", []byte(`{"a": "long", "a": "<"}`)); string(valid.JSON) != `{"a":"<"}` {
		t.Errorf("a repeated name gives %s, %v", valid.JSON, err)
	}
}
