package mutations

import (
	"testing"

	"github.com/tidewire/tidewire/mutation"
)

func TestALookupShowsOnlyTheKeysOfAnAnswer(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]string{
		`{"records":[{"of":"a","id":9007199254740993}],"row":{"pin":1}}`:    `{"records":[{"of":"a","id":9007199254740993}]}`,
		`{"narrowed":true,"result":{"key":7,"pin":1}}`:                      `{"result":{"key":7}}`,
		`{"narrowed":true,"result":[{"id":7,"a":1},{"n":8},{"a":1,"b":2}]}`: `{"result":[{"id":7},{"n":8},{}]}`,
		`{"narrowed":true,"result":"text"}`:                                 `{}`,
		`{"result":[{"pin":1}]}`:                                            `{}`,
		``:                                                                  ``,
	} {
		if got, refused := new(Mutations).keysOfAnswer(t.Context(), mutation.Actor{}, stored); string(got) != want || refused {
			t.Errorf("keysOfAnswer(%s) = %s, %t, want %s", stored, got, refused, want)
		}
	}
}

func TestOnlyRandomKeysAreLookedUp(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]bool{
		"3141592653-589793238-462643383-2795028841/12":   true,
		"3141592653-589793238-462643383-2795028841/12.u": true,
		"3141592653-589793238-462643383-2795028841/'":    false,
		"2026-12-29-6/1": false,
		"order-17":       false,
	} {
		if got := isSecret(key); got != want {
			t.Errorf("isSecret(%q) = %t, want %t", key, got, want)
		}
	}
}
