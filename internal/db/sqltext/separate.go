package sqltext

import (
	"slices"
	"strings"
)

// beforeValue lists SQLite's keywords that a value can follow.
var beforeValue = strings.Fields(`all and between by case distinct else escape from glob groups having is like limit
	match not offset on or range regexp returning rows select then when where`)

// SeparateParams turns LIMIT$n into LIMIT $n. SQLite would read one name there, as in price$usd,
// but existing mutations may rely on a parameter that directly follows a keyword.
func SeparateParams(text string, dialect Dialect) string {
	if dialect != SQLite {
		return text
	}
	for {
		tokens, _ := Lex(text, SQLite) // the caller reports the error
		i := slices.IndexFunc(tokens, func(t Token) bool {
			keyword, _, joined := strings.Cut(t.Raw, "$")
			return t.Kind == Word && joined && slices.Contains(beforeValue, strings.ToLower(keyword))
		})
		if i < 0 {
			return text
		}
		at := tokens[i].Pos + strings.IndexByte(tokens[i].Raw, '$')
		text = text[:at] + " " + text[at:]
	}
}
