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

// JavaScript leaves half of a surrogate pair when it cuts a text within an emoji.
func TestMalformedTextIsStoredWithAReplacementCharacter(t *testing.T) {
	for _, engine := range []row.Engine{row.SQLite, row.PostgreSQL, row.MySQL} {
		for _, raw := range []string{`"a\ud83d"`, "\"a\xff\""} {
			got, err := valueOf(row.Type{Engine: engine, Kind: row.Text}, []byte(raw))
			if err != nil || got.Text() != "a\uFFFD" {
				t.Errorf("%v: %q is written as %+q (%v)", engine, raw, got.Text(), err)
			}
		}
	}
}
