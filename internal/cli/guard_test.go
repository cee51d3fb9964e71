package cli

import (
	"strings"
	"testing"
)

func TestWrongGuardsAreNamedWithTheirPlace(t *testing.T) {
	t.Parallel()
	for guard, want := range map[string]string{
		`actor.id ==`:             `channels[1] "org.{org}": guard: line 1, column 12: Syntax error`,
		`actor.name == "x"`:       `line 1, column 6: undefined field 'name'`,
		`user.id == "x"`:          `line 1, column 1: undeclared reference to 'user'`,
		`actor.id == 3`:           `line 1, column 10: found no matching overload`,
		`actor.claims.admin`:      `the expression gives dyn, want bool`,
		`actor.id`:                `the expression gives string, want bool`,
		`params.ogr == actor.id`:  `params.ogr: the pattern has no {ogr}`,
		`publik`:                  `undeclared reference to 'publik'`,
		"action == 'x' &&\n  foo": `line 2, column 3: undeclared reference to 'foo'`,

		`params["ogr"] == "a"`:   `params.ogr: the pattern has no {ogr}`,
		`"ogr" in params`:        `params.ogr: the pattern has no {ogr}`,
		`has(params.ogr)`:        `params.ogr: the pattern has no {ogr}`,
		`channel == "ogr.a"`:     `"ogr.a": the pattern matches no such name`,
		`action != "query"`:      `"query" is not an action here`,
		`params.?ogr.hasValue()`: `params.ogr: the pattern has no {ogr}`,

		`action != "write" || actor.id == "editor"`: `"write" is not an action here: want subscribe publish presence`,
		`"Publish" == action`:                       `"Publish" is not an action here`,
		`action in ["subscribe", "read"]`:           `"read" is not an action here`,
	} {
		yaml := "channels:\n  - {pattern: a, guard: public}\n  - pattern: org.{org}\n    guard: |-\n      " + strings.ReplaceAll(guard, "\n", "\n      ") + "\n"
		_, _, err := tw(t, nil, "serve", "--print-config", "-c", writeConfig(t, yaml))
		if err == nil {
			t.Errorf("%s: no error", guard)
			continue
		}
		wantConfigError(t, err, want, `channels[1] "org.{org}"`)
	}
}

// Objects and live queries know other actions than channels.
func TestGuardsAreAskedAboutTheirActions(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"objects: [{pattern: a, guard: 'action == \"presence\"'}]":                                        `"presence" is not an action here: want subscribe publish`,
		"database: sqlite:a\nqueries: [{name: q, from: t, visible: a, guard: 'action == \"subscribe\"'}]": `"subscribe" is not an action here: want query`,
		"database: sqlite:a\nqueries: [{name: q, from: t, visible: a, guard: readonly}]":                  `want public or an expression`,
		"database: sqlite:a\nqueries: [{name: q, from: t, visible: a, guard: 'channel == \"p\"'}]":        `"p": the pattern matches no such name`,
		"channels: [{pattern: 'a.{b}', guard: 'channel == \"a.c\" || params.b == \"c\"'}, {guard: x}]":    "channels[1]: pattern is missing",
	} {
		_, _, err := tw(t, nil, "serve", "--print-config", "-c", writeConfig(t, yaml))
		wantConfigError(t, err, want)
	}
}
