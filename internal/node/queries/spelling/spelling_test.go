package spelling_test

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/queries/spelling"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/wire"
)

var params = []query.InputParam{
	{Name: "a", Type: row.Type{Kind: row.Int}},
	{Name: "b", Type: row.SQLiteType("INTEGER", "", false)},
	{Name: "n", Type: row.Type{Kind: row.Numeric}},
	{Name: "s", Type: row.SQLiteType("TEXT", "", false)},
	{Name: "u", Type: row.Type{Kind: row.UUID}},
}

const (
	lowerUUID = `{"u":"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}`
	upperUUID = `{"u":"A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"}`
)

func confirm(input string, denies func(asked string) bool) error {
	if !spelling.MayBeUnusual([]byte(input)) {
		return nil
	}
	return spelling.Confirm([]byte(input), params, func(asked json.RawMessage) error {
		if denies(string(asked)) {
			return &wire.Error{Code: wire.CodeTopicForbidden}
		}
		return nil
	})
}

func TestAnUnusualSpellingPassesNoDenyList(t *testing.T) {
	for denied, inputs := range map[string][]string{
		`{"a":"3"}`:         {`{"a":"03"}`, `{"a": "003"}`, `{"a":"\u0033"}`},
		`{"a":"-3"}`:        {`{"a":"-03"}`},
		`{"a":3}`:           {`{"a":3.0}`, `{"a":0.3e1}`},
		`{"a":[1,"3"]}`:     {`{"a":[1, "03"]}`},
		`{"a":"3","b":"4"}`: {`{"a":"03","b":"04"}`},
		`{"b":3}`:           {`{"b":{"$int":"3"}}`},
		`{"n":"3"}`:         {`{"n":"3.00"}`},
		`{"s":"hr"}`:        {`{"s":{"$text":"hr"}}`},
		lowerUUID:           {upperUUID, `{"u":"A0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"}`},
	} {
		for _, input := range inputs {
			if err := confirm(input, func(asked string) bool { return asked == denied }); !access.Denied(err) {
				t.Errorf("%s under a guard that denies %s: got %v, want a denial", input, denied, err)
			}
		}
	}
}

func TestAnUnusualSpellingPassesNoDenyListBesideAnotherTest(t *testing.T) {
	for name, allows := range map[string]func(string) bool{
		"a slug":   regexp.MustCompile(`^\w+$`).MatchString,
		"a number": regexp.MustCompile(`^\d+$`).MatchString,
		"a prefix": func(text string) bool { return !strings.HasPrefix(text, "3") },
		"a range":  func(text string) bool { return text <= "5" },
		"a membership": func(text string) bool {
			team, err := strconv.Atoi(text)
			return err == nil && team <= 3
		},
	} {
		err := confirm(`{"a":"03"}`, func(asked string) bool {
			text := strings.Split(asked, `"`)[3]
			return !allows(text) || text == "3"
		})
		if !access.Denied(err) {
			t.Errorf("%s: got %v, want a denial", name, err)
		}
	}
}

func TestAGuardMayRequireAnUnusualSpelling(t *testing.T) {
	allowed := []string{`{"a":"007"}`, `{"a":"07","b":"08"}`, `{"n":"3.00"}`, upperUUID}
	for _, input := range allowed {
		if err := confirm(input, func(asked string) bool { return !slices.Contains(allowed, asked) }); err != nil {
			t.Errorf("%s: %v", input, err)
		}
	}
}

func TestAGuardMayRequireTheFormOfAnInput(t *testing.T) {
	lacksFraction := func(asked string) bool { return !strings.Contains(asked, ".") }
	for input, denies := range map[string]func(string) bool{
		`{"a":"03"}`:   func(asked string) bool { return asked > `{"a":"06"}` },
		`{"a":"04"}`:   func(asked string) bool { return asked > `{"a":"31"}` },
		`{"a":["09"]}`: func(asked string) bool { return asked > `{"a":["12"]}` },
		`{"n":7.0}`:    lacksFraction,
		`{"n":[7.0]}`:  lacksFraction,
	} {
		if err := confirm(input, denies); err != nil {
			t.Errorf("%s: %v", input, err)
		}
	}
}

func TestAUsualSpellingCostsNoQuestion(t *testing.T) {
	for _, input := range []string{``, `[]`, `{"a":3,"b":"3"}`, `{"a":null,"b":[]}`, `{"n":"1.50"}`, `{"s":"007"}`, lowerUUID} {
		err := confirm(input, func(asked string) bool {
			t.Errorf("%s: the guard was asked about %s", input, asked)
			return false
		})
		if err != nil {
			t.Errorf("%s: %v", input, err)
		}
	}
}

func TestAnOutageConfirmsNothing(t *testing.T) {
	outage := errors.New("the backend is down")
	if err := spelling.Confirm([]byte(`{"a":"03"}`), params, func(json.RawMessage) error { return outage }); !errors.Is(err, outage) {
		t.Errorf("got %v, want the outage", err)
	}
}

func TestAGuardMayFailOnIDsThatItDoesNotKnow(t *testing.T) {
	err := spelling.Confirm([]byte(upperUUID), params, func(asked json.RawMessage) error {
		if string(asked) != upperUUID {
			return &wire.Error{Code: wire.CodeGuardFailed}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
