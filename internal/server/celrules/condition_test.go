package celrules

import (
	"strings"
	"testing"
)

func TestConditionFailsClosed(t *testing.T) {
	t.Parallel()
	actor := Actor{ID: "ann", Claims: map[string]any{"azp": "private", "level": int64(2)}}
	for _, c := range []struct {
		text, want string
		azp        bool
	}{
		{`actor.claims.azp == 'private' && actor.id == 'ann'`, "", true},
		{`actor.claims.?azp.orValue('') == 'other'`, "is false", true},
		{`actor.claims.?sts.orValue('') != 'pending'`, "", false},
		{`actor.claims.sts != 'pending'`, "cannot be evaluated", false},
		{`!actor.claims.level`, "cannot be evaluated", false},
		{`actor.claims[actor.claims['azp']] == 1`, "cannot be evaluated", true},
	} {
		condition, err := NewCondition(c.text)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if err := condition.Check(actor); err != nil {
			got = err.Error()
		}
		if (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) || strings.Contains(got, "private") {
			t.Errorf("%s: got %q, want %q", c.text, got, c.want)
		}
		if got := condition.Mentions("azp"); got != c.azp {
			t.Errorf("%s: Mentions = %v", c.text, got)
		}
	}
	for _, text := range []string{"actor.claims.level", "channel == 'a'", "actor.", " "} {
		if _, err := NewCondition(text); err == nil {
			t.Errorf("%q compiles", text)
		}
	}
}
