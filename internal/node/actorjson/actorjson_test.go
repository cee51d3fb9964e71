package actorjson_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/query"
)

func TestBothShapesGiveTheAttributesOfTheirActor(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, text, want string }{
		{"a handler's actor", `{"id":"a","claims":{"org":"x","sub":"a"}}`, `{"id":"a","org":"x","sub":"a"}`},
		{"a token's own claims", `{"id":"staff:a","claims":{"sub":"a","exp":1,"id":"b"}}`, `{"id":"staff:a","sub":"a","tidewire.token":{"exp":1,"id":"b"}}`},
		{"a result of connect", `{"id":7,"claims":{},"data":1,"for":"1m"}`, `{"id":"7","sub":"7"}`},
		{"only an id", `{"id":"a"}`, `{"id":"a","sub":"a"}`},
		{"null claims", `{"id":"a","claims":null}`, `{"id":"a","sub":"a"}`},
		{"a large number", `{"id":"a","claims":{"n":9007199254740993,"sub":"a"}}`, `{"id":"a","n":9007199254740993,"sub":"a"}`},
		{"an anonymous handler's actor", `{"claims":{}}`, `{"id":null}`},
		{"PHP's empty claims", `{"id":7,"claims":[]}`, `{"id":"7","sub":"7"}`},
		{"an empty id", `{"id":""}`, `{"id":null}`},
		{"a nested claim named claims", `{"id":"a","claims":{"claims":{"k":1}}}`, `{"claims":{"k":1},"id":"a","sub":"a"}`},
		{"claims without a subject", `{"id":"a","claims":{"k":1}}`, `{"id":"a","k":1,"sub":"a"}`},
		{"flat", `{"id":"a","org":"x"}`, `{"id":"a","org":"x"}`},
		{"flat with a claim named data", `{"data":1,"id":"a"}`, `{"data":1,"id":"a"}`},
		{"flat with a list named claims", `{"claims":["k"],"id":"a"}`, `{"claims":["k"],"id":"a"}`},
		{"flat with an object named claims", `{"claims":{"admin":true},"id":"a","org":"x"}`, `{"claims":{"admin":true},"id":"a","org":"x"}`},
	} {
		got, err := actorjson.Attributes([]byte(c.text))
		if err != nil || string(got) != c.want {
			t.Errorf("%s: Attributes = %s, %v, want %s", c.name, got, err, c.want)
		}
		actor, err := actorjson.Parse([]byte(c.text))
		if got := query.Attributes(actor.ID, actor.Claims); err != nil || string(got) != string(claims.WithoutToken([]byte(c.want))) {
			t.Errorf("%s: Parse gives %s, %v, want %s", c.name, got, err, c.want)
		}
	}
}

func TestFlatAttributesKeepTheirSpelling(t *testing.T) {
	t.Parallel()
	for _, text := range []string{``, `{"id": 7, "jti": "x", "amount": 1.00000000000000000001}`} {
		if got, err := actorjson.Attributes([]byte(text)); err != nil || string(got) != text {
			t.Errorf("Attributes(%s) = %s, %v", text, got, err)
		}
	}
}

func TestInvalidActorsAreRejected(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`1`:                        "not a JSON object",
		`{"id":`:                   "not a JSON object",
		`{"id":["a"],"claims":{}}`: "must be a string",
	} {
		if _, err := actorjson.Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%s) = %v, want %q", text, err, want)
		}
	}
}
