package row

import "strings"

// Folding says which different texts a collation of MySQL may take for equal. It has no weights, so
// it can only rule a match out. Each value allows the matches of those before it.
type Folding uint8

// The foldings.
const (
	FoldsNothing Folding = iota // equal texts have equal bytes
	FoldsPadding                // they may differ in trailing spaces
	// FoldsCase means that equal ASCII texts differ only in case and trailing spaces. Any other
	// text may equal all, as 'ß' equals 'ss'. That includes one with a control character, which
	// Unicode's collations ignore.
	FoldsCase
	FoldsAnything // the collation of a language may even take 'v' for 'w'
)

// AnyText is the [Folding.Key] of a text that may equal every other.
var AnyText = OpaqueValue("")

// Knows reports whether the folding can tell a text apart from others.
func (f Folding) Knows(text string) bool {
	if f != FoldsCase {
		return f != FoldsAnything
	}
	for i := range len(text) {
		if c := text[i]; c > '~' || c < ' ' && c != '\t' && c != '\n' && c != '\r' {
			return false
		}
	}
	return true
}

// MayEqual reports whether the database may take two values for equal. NULL equals only itself.
func (f Folding) MayEqual(a, b Value) bool {
	if a == b || f == FoldsNothing || a.kind != Text || b.kind != Text {
		return a == b
	}
	x, y := strings.TrimRight(a.s, " "), strings.TrimRight(b.s, " ")
	return x == y || !f.Knows(x) || !f.Knows(y) || f == FoldsCase && strings.EqualFold(x, y)
}

// Key returns a value for an index. If two values may be equal, they have the same key, or one of
// them has [AnyText].
func (f Folding) Key(v Value) Value {
	switch {
	case f == FoldsNothing || v.kind != Text:
		return v
	case !f.Knows(v.s):
		return AnyText
	case f == FoldsCase:
		v.s = strings.ToLower(v.s)
	}
	return TextValue(strings.TrimRight(v.s, " "))
}
