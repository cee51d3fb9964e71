package write

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestParseNumbersParametersAndKeepsTheRest(t *testing.T) {
	for _, c := range []struct {
		engine             row.Engine
		text, want, params string
	}{
		{row.PostgreSQL, `$a + $b + $a, $now, $actor."o".id::int;`, `$1 + $2 + $1, $3::timestamptz, $4::int;`, "a b now actor.o.id"},
		{row.PostgreSQL, `price$usd /* /* $x */ $y' */ E'''\'$z' $t$ $u $t$ $a -- $b`, `price$usd /* /* $x */ $y' */ E'''\'$z' $t$ $u $t$ $1 -- $b`, "a"},
		{row.SQLite, "price$usd, [$x], `?`, $new.uuid.", "price$usd, [$x], `?`, ?1.", "new.uuid"},
	} {
		got, err := parse(c.text, c.engine)
		if err != nil || got.sql != c.want || strings.Join(got.params, " ") != c.params {
			t.Errorf("parse(%q) = %+v, %v; want %q with %s", c.text, got, err, c.want, c.params)
		}
	}
}

func TestParseRejects(t *testing.T) {
	for text, want := range map[string]string{
		" ":       "empty",
		"'a":      "does not end",
		"$actor.": "expected a claim",
		"$1":      "not a parameter",
		"$a.b":    "not a parameter",
		"a<@b":    "not a parameter",
		"a=?":     "not a parameter",
	} {
		if _, err := parse(text, row.SQLite); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parse(%q) = %v, want %q", text, err, want)
		}
	}
}

func TestOnlyPlainStatementsCannotCommit(t *testing.T) {
	for sql, want := range map[string]bool{
		"UPDATE a SET n = 1":      false,
		"\n insert\tinto a SET n": false,
		"CALL note()":             true,
		"/* first */ CALL note()": true,
		"/*! CALL note(*/ SELECT": true,
		"TRUNCATE a":              true,
	} {
		if got := mayCommit(statement{sql: sql}); got != want {
			t.Errorf("mayCommit(%q) = %v", sql, got)
		}
	}
}
