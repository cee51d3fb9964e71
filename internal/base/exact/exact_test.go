package exact_test

import (
	"encoding/json"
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

func TestNamesThatDifferInCaseAreUnknown(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"type":"a","data":{"DATA":1}}`:                  `{"type":"a","data":{"DATA":1}}`,
		`{"type":"a","DATA":1}`:                           `{"type":"a","DATA ":1}`,
		`{"data":1,"Data":2}`:                             `{"data":1,"Data ":2}`,
		` { "Type" : "{\"" , "x" : [ { "TYPE" : 1 } ] } `: ` { "Type " : "{\"" , "x" : [ { "TYPE" : 1 } ] } `,
		`{"with":{"SID":"a","sid":"b"},"ſ":1}`:            `{"with":{"SID ":"a","sid":"b"},"ſ":1}`,
		`{"with":{"ſid":"a"}}`:                            `{"with":{"ſid ":"a"}}`,
		`{"list":[{"key":1},{"Key":2,"Key":3}]}`:          `{"list":[{"key":1},{"Key ":2,"Key ":3}]}`,
		`{"d\u0061ta":1,"\u0044ata":2}`:                   `{"d\u0061ta":1,"\u0044ata ":2}`,
		`{"list":null,"with":[],"Type":3}`:                `{"list":null,"with":[],"Type ":3}`,
		`[{"Type":1}]`:                                    `[{"Type":1}]`,
		`{"Type"`:                                         `{"Type "`,
	} {
		if got := string(exact.Names([]byte(text), &message{})); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func FuzzNames(f *testing.F) {
	for _, seed := range []string{`{"Type":1}`, `{"list":[{"KEY":1},2],"with":{"a":"\"}"}}`, `{"a"`, `}`, `{"data":]`, `{"type":{}`, `{:,}`, `[[{"`, `"\`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var before, after message
		err := json.Unmarshal(data, &before)
		named := exact.Names(data, &after)
		if json.Valid(data) != json.Valid(named) {
			t.Fatalf("%q became %q", data, named)
		}
		if len(named) == len(data) { // nothing was misnamed
			return
		}
		if again := exact.Names(named, &after); string(again) != string(named) {
			t.Fatalf("%q, and then %q: %v", named, again, err)
		}
	})
}
