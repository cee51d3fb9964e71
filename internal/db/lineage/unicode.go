package lineage

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// joinUnicodeNames makes one token of PostgreSQL's U&"d\0061ta", with its UESCAPE clause.
func joinUnicodeNames(text string, ts tokens) (joined tokens) {
	for len(ts) > 0 {
		t, name := ts[0], ts.at(2)
		length := 1
		if name.Kind == sqltext.QuotedName && strings.EqualFold(text[t.Pos:name.Pos], "u&") {
			length = 3
			escape := `\`
			if ts.at(3).Is("uescape") && len(ts.at(4).Text) == 1 {
				length = 5
				escape = ts[4].Text
			}
			t.Kind = sqltext.QuotedName
			t.Raw = text[t.Pos:ts[length-1].End()]
			t.Text = unescapeUnicode(name.Text, escape)
		}
		joined = append(joined, t)
		ts = ts[length:]
	}
	return joined
}

func unescapeUnicode(name, escape string) string {
	mark := regexp.QuoteMeta(escape)
	sequence, err := regexp.Compile(mark + `(` + mark + `|\+[[:xdigit:]]{6}|[[:xdigit:]]{4})`)
	if err != nil { // The database rejects such a character too.
		return name
	}
	return sequence.ReplaceAllStringFunc(name, func(found string) string {
		code, err := strconv.ParseInt(found[1:], 16, 32)
		if err != nil { // The character is doubled.
			return escape
		}
		return string(rune(code))
	})
}
