package exact_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/tidewire/tidewire/internal/base/exact"
)

type message struct {
	Type string          `json:"type"`
	Data json.RawMessage `json:"data,omitempty"`
	With *struct {
		SID string `json:"sid"`
	} `json:"with"`
	List []struct {
		Key int `json:"key"`
	} `json:"list"`
}

func TestNamesThatDifferInCaseAreIgnored(t *testing.T) {
	t.Parallel()
	for text, same := range map[string]string{
		`{"type":"a","data":{"DATA":1}}`:         `{"type":"a","data":{"DATA":1}}`,
		`{"type":"a","DATA":1}`:                  `{"type":"a"}`,
		`{"data":1,"Data":2}`:                    `{"data":1}`,
		`{"with":{"sid":"b","SID":"a"}}`:         `{"with":{"sid":"b"}}`,
		`{"with":{"ſid":"a"}}`:                   `{"with":{}}`,
		`{"list":[{"key":1},{"Key":2,"Key":3}]}`: `{"list":[{"key":1},{}]}`,
		`{"d\u0061ta":1,"\u0044ata":2}`:          `{"data":1}`,
		`{"list":null,"Type":3}`:                 `{}`,
	} {
		var got, want message
		if err := json.Unmarshal([]byte(same), &want); err != nil {
			t.Fatal(err)
		}
		if err := exact.Unmarshal([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("Unmarshal(%s) = %+v, %v, want %+v", text, got, err, want)
		}
	}
}

func TestStrictErrorsNameTheMember(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"kind":"a"}`:           `json: unknown field "kind"`,
		`{"Type":"a"}`:           `json: unknown field "Type": names are case-sensitive`,
		`{"with":{"SID":"a"}}`:   `json: unknown field "SID": names are case-sensitive`,
		`{"list":[{"KEY":1}]}`:   `json: unknown field "KEY": names are case-sensitive`,
		`{"list":[{"Type":1}]}`:  `json: unknown field "Type"`,
		`{"list":[{"key":"a"}]}`: "key must be an integer (got string)",
		`[]`:                     "the body must be an object (got array)",
		` `:                      "the body is empty",
		`{} {}`:                  "more than one JSON value",
		`{"type"`:                "unexpected EOF",
	} {
		if err := exact.UnmarshalStrict([]byte(text), &message{}, "the body"); err == nil || err.Error() != want {
			t.Errorf("UnmarshalStrict(%s) = %v, want %s", text, err, want)
		}
	}
}
