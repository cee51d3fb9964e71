package query

import (
	"math"
	"reflect"
	"testing"
)

func FuzzPlainMembersAgreeWithTheDecoder(f *testing.F) {
	for _, text := range []string{
		`{}`, `{"a":1}`, `{"a":"x,\"}","actor.id":[1,{"b":"\\"}],"c":null}`, `{"a":1,"a":2}`, `{ "a":1}`, `{"a" :1,"b":2}`,
		`{"a": 1}`, `{"a":1 ,"b":2}`, `{"a":1, "b":2}`, `{"\u0061":1}`, `{"a":1,}`, `{ }`, `[]`, `{"":""}`, `{":":1}`,
	} {
		f.Add([]byte(text))
	}
	if _, ok := plainMembers([]byte(`{"actor.id":7,"p":["a"]}`)); !ok {
		f.Error("a canonical input is not plain")
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, ok := plainMembers(text)
		want, err := object(text, math.MaxInt)
		if ok && (err != nil || !reflect.DeepEqual(got, values(want))) {
			t.Errorf("plainMembers(%s) = %s, want %s (%v)", text, got, want, err)
		}
	})
}
