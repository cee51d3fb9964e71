package write

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestAJSONColumnOfSQLiteKeepsTheDigitsOfAnInteger(t *testing.T) {
	for raw, want := range map[string]row.Value{
		"7":                    row.IntValue(7),
		"9007199254740993":     row.IntValue(9007199254740993),
		"-1234567890123456789": row.IntValue(-1234567890123456789),
		"1.5":                  row.FloatValue(1.5),
		`"9007199254740993"`:   row.TextValue(`"9007199254740993"`),
	} {
		got, err := valueOf(row.SQLiteType("JSON", "", false), []byte(raw))
		if err != nil || got != want {
			t.Errorf("%s is written as %v (%v), want %v", raw, got, err, want)
		}
	}
}
