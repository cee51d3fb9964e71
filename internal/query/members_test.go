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
	if !(values{}).readPlain([]byte(`{"actor.id":7,"p":["a"]}`)) {
		f.Error("a canonical input is not plain")
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got := values{}
		ok := got.readPlain(text)
		want, err := ObjectUpTo(text, math.MaxInt)
		if ok && (err != nil || !reflect.DeepEqual(got, values(want))) {
			t.Errorf("readPlain(%s) = %s, want %s (%v)", text, got, want, err)
		}
	})
}

func TestReadingAnInputAllocatesNoMap(t *testing.T) {
	in := Input{Text: `{"actor.id":7}`}
	allocations := testing.AllocsPerRun(100, func() {
		if v, err := in.values(); err != nil || string(v["actor.id"]) != "7" {
			t.Error("the input was misread")
		}
	})
	const most = 2 // the text and the name
	if allocations > most {
		t.Errorf("%v allocations, want at most %d", allocations, most)
	}
}
