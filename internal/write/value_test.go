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

func TestAJSONColumnOfSQLiteKeepsObjectsThatLookLikeTags(t *testing.T) {
	column := row.SQLiteType("JSON", "", false)
	for raw, wantKind := range map[string]row.Kind{
		`{"$int":"5"}`:                      row.Text,
		`{"$INT":"5"}`:                      row.Text,
		`{"$text":"{"}`:                     row.Text,
		`{"$bytes":"AQI=","a":1}`:           row.Text,
		`[{"$int":"5"}]`:                    row.Text,
		`{"a":{"$bytes":"AQI="}}`:           row.Text,
		`{"$int":"9007199254740993","a":1}`: row.Text,
		`{"$int":"09007199254740993"}`:      row.Text,
		`{"$int":"9007199254740993"}`:       row.Int, // A client writes back what it has read.
	} {
		v, err := valueOf(column, []byte(raw))
		read := string(row.AppendJSON(nil, column, v))
		if err != nil || v.Kind() != wantKind || read != raw {
			t.Errorf("%s is stored as %v (%v) and read as %s, want %v", raw, v.Kind(), err, read, wantKind)
		}
	}
}

func TestAJSONColumnOfSQLiteRefusesWhatMayBeABlob(t *testing.T) {
	if v, err := valueOf(row.SQLiteType("JSON", "", false), []byte(`{"$bytes":"AQI="}`)); err == nil {
		t.Errorf("the value is stored as %v, want an error", v.Kind())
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
