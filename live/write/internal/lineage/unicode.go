package lineage

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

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
	var units []uint16 // Two sequences in a row may be a surrogate pair.
	for name != "" {
		var r rune
		r, name = cutCharacter(name, escape)
		if utf16.IsSurrogate(r) {
			units = append(units, uint16(r))
		} else {
			units = utf16.AppendRune(units, r)
		}
	}
	return string(utf16.Decode(units))
}

var codePoint = regexp.MustCompile(`^(\+[[:xdigit:]]{6}|[[:xdigit:]]{4})`)

func cutCharacter(name, escape string) (r rune, rest string) {
	rest, isEscaped := strings.CutPrefix(name, escape)
	if digits := codePoint.FindString(rest); isEscaped && digits != "" {
		code, _ := strconv.ParseInt(digits, 16, 32) // The pattern allows only valid numbers.
		return rune(code), rest[len(digits):]
	}
	r, size := utf8.DecodeRuneInString(rest)
	return r, rest[size:]
}
