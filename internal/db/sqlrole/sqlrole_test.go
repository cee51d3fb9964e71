package sqlrole_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
)

type object = map[string]any

func TestIdentity(t *testing.T) {
	custom := sqlrole.Config{Role: "app", AnonymousRole: "guest", Settings: object{
		"app.user": "sub", "app.org": "org.id", "app.role": "role", "request.headers": object{"x-org": "org.id", "x-none": "none"},
	}}
	for _, c := range []struct {
		config     sqlrole.Config
		attributes string
		want       []string
	}{
		{sqlrole.Config{}, `{"id":"ann","role":"service_role","sub":"bob"}`, []string{"authenticated", "request.jwt.claims", `{"role":"authenticated","sub":"ann"}`}},
		{sqlrole.Config{}, `{"id":null,"role":"authenticated","sub":"bob"}`, []string{"anon", "request.jwt.claims", `{"role":"anon"}`}},
		{sqlrole.Config{}, ``, []string{"anon", "request.jwt.claims", `{"role":"anon"}`}},
		{custom, `{"id":"ann","role":"admin","org":{"id":9007199254740993}}`, []string{
			"app", "app.org", "9007199254740993", "app.role", "admin", "app.user", "ann", "request.headers", `{"x-org":9007199254740993}`,
		}},
		{
			sqlrole.Config{},
			`{"id":"ann","role":"guest","tidewire.token":{"id":7,"jti":"a","role":"guest"}}`,
			[]string{"authenticated", "request.jwt.claims", `{"id":7,"jti":"a","role":"guest","sub":"ann"}`},
		},
		{sqlrole.Config{AllowedRoles: []string{"viewer"}}, `{"role":"viewer"}`, []string{"viewer", "request.jwt.claims", `{"role":"viewer"}`}},
		{
			sqlrole.Config{Settings: object{"a.a": "$actor.id", "a.b": "id", "a.c": "$actor.org.id", "a.d": "jti"}},
			`{"id":"ann","org":{"id":7},"tidewire.token":{"id":"other","jti":"a"}}`,
			[]string{"authenticated", "a.a", "ann", "a.b", "ann", "a.c", "7", "a.d", "a"},
		},
		{
			sqlrole.Config{Settings: object{"a.constant": "'it''s'", "a.unset": "$unset"}},
			`{"id":"ann"}`,
			[]string{"authenticated", "a.constant", "it's", "request.jwt.claims", `{"role":"authenticated","sub":"ann"}`},
		},
		{sqlrole.Config{Settings: object{"a.a": object{"b": "'c'", "d": "$unset"}}}, `{}`, []string{"anon", "a.a", `{"b":"c"}`}},
		{custom, `{"sub":"bob","org":"a"}`, []string{"guest", "app.org", "", "app.role", "", "app.user", "", "request.headers", `{}`}},
	} {
		id := c.config.WithDefaults().Identity([]byte(c.attributes))
		if got := append([]string{id.Role}, id.Settings...); !slices.Equal(got, c.want) {
			t.Errorf("Identity(%s) = %q, want %q", c.attributes, got, c.want)
		}
	}
}

func TestInvalidConfigIsRejected(t *testing.T) {
	nested := any("sub")
	for range 9 {
		nested = object{"a": nested}
	}
	for want, config := range map[string]sqlrole.Config{
		`role: "none"`:                      {Role: "none"},
		"anonymous_role:":                   {AnonymousRole: strings.Repeat("a", 64)},
		`"role" is not a custom setting`:    {Settings: object{"role": "role"}},
		`app.user: "$actor" is neither`:     {Settings: object{"app.user": "$actor"}},
		`allowed_roles: "none"`:             {AllowedRoles: []string{"none"}},
		`allowed_roles: ""`:                 {AllowedRoles: []string{""}},
		"allowed_roles: more than 16":       {AllowedRoles: slices.Repeat([]string{"a"}, 17)},
		"remove one of the two":             {AllowedRoles: []string{"a"}, IgnoreRoleClaim: true},
		`app.mode: "'it's'" is neither`:     {Settings: object{"app.mode": "'it's'"}},
		`app.user: "" is neither`:           {Settings: object{"app.user": ""}},
		"request.headers: x-org: 7 is not ": {Settings: object{"request.headers": object{"x-org": 7}}},
		"more than 8 levels":                {Settings: object{"app.deep": nested}},
	} {
		if err := config.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Check(%+v) = %v, want %s", config, err, want)
		}
	}
}
