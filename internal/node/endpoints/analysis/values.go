package analysis

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// value is a literal or a parameter.
type value struct {
	literal any // a string, a bool or a [json.Number]; nil if its value is unknown
	param   int // counted from 1; zero for a literal
	isArray bool
	// isConverted means that it is cast to a type other than text, which may change its spelling.
	isConverted bool
	// maxLength is the length at which a cast cuts it. Zero means none.
	maxLength int
	// needsASCII means that it is compared without case, by rules that only the database knows.
	needsASCII bool
}

// valueOf reads a literal or a parameter, with any casts.
func valueOf(ts sqltext.Tokens) (v value, ok bool) {
	ts = unwrap(ts)
	operand, typeName := ts.Cut("::")
	if len(ts) == 2 && ts.Has(0, "cast") {
		operand, typeName = ts[1].Inner().Cut("as")
	}
	if len(operand) < len(ts) || typeName != nil {
		return castOf(operand, typeName)
	}
	if len(ts) != 1 {
		return v, false
	}
	switch t := ts[0]; {
	case t.Kind == sqltext.Param:
		v.param, _ = strconv.Atoi(t.Text) // A name leaves the value unknown.
	case t.Kind == sqltext.Number:
		v.literal = json.Number(t.Text)
	case ts.Has(0, "true", "false"):
		v.literal = ts.Has(0, "true")
	case t.Kind != sqltext.String:
		return v, false
	case t.Raw[0] == '\'' && !strings.Contains(t.Text, escaped):
		v.literal = t.Text
	}
	return v, true
}

// castOf reads a value that is cast to a type, or to an array of one. Only varchar may have a
// modifier.
func castOf(operand, typeName sqltext.Tokens) (value, bool) {
	name, rest := typeName.Dotted()
	maxLength := 0
	if typeName.Has(0, "varchar") && rest.Has(0, "(") && len(rest[0].Inner()) == 1 {
		maxLength, _ = strconv.Atoi(rest[0].Inner()[0].Text) // The database rejects anything else.
		rest = rest[1:]
	}
	isArray := len(rest) == 1 && rest.Has(0, "[") && len(rest[0].Inner()) == 0
	if name == nil || len(rest) > 0 && !isArray {
		return value{}, false
	}
	v, ok := valueOf(operand)
	isText := slices.Contains([]string{"text", "varchar"}, strings.ToLower(name[0]))
	v.isConverted = v.isConverted || !isText
	v.maxLength = min(cmp.Or(v.maxLength, maxLength), cmp.Or(maxLength, v.maxLength))
	return v, ok
}

// fits reports whether the value, as the statement has it, is the one that a column must equal.
func (v value) fits(c column) bool { return !v.isConverted || familyOf(c.described().Type) != texts }
