package sqlite

import (
	"strings"
	"testing"
)

func TestParseIndex(t *testing.T) {
	for sql, want := range map[string]string{
		`CREATE UNIQUE INDEX "a(" ON [t,] (a, coalesce(b, ')')DESC, c_desc)`:  `a|coalesce(b, ')')|c_desc|`,
		`CREATE UNIQUE INDEX i ON t (a asc /* , */) /* WHERE */ where(b > 0)`: `a|(b > 0)`,
		`CREATE UNIQUE INDEX i ON t (a) /* to the end`:                        `a|`,
	} {
		operands, where, err := parseIndex(sql)
		if got := strings.Join(append(operands, where), "|"); got != want || err != nil {
			t.Errorf("parseIndex(%q) = %q, %v; want %q", sql, got, err, want)
		}
	}
}

func TestIsAfter(t *testing.T) {
	for head, want := range map[string]bool{
		"a AFTER INSERT":             true,
		`"a"after/**/UPDATE OF b`:    true,
		"a /* AFTER */ DELETE":       false,
		"after_save BEFORE INSERT":   false,
		"after INSERT":               false,
		`"insert" INSTEAD OF INSERT`: false,
	} {
		if got := isAfter("CREATE TRIGGER " + head + " ON t BEGIN DELETE FROM after; END"); got != want {
			t.Errorf("isAfter(%q) = %v, want %v", head, got, want)
		}
	}
}
