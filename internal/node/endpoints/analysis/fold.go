package analysis

import (
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// family groups the types whose values are folded in one way.
type family uint8

const (
	untestable family = iota
	integers
	texts
	uuids
	labels
	booleans
)

func familyOf(t row.Type) family {
	switch t.Kind {
	case row.Int, row.Numeric:
		return integers
	case row.Bool:
		return booleans
	case row.UUID:
		return uuids
	case row.Enum:
		return labels
	case row.Dynamic: // SQLite stores a text that looks like a number as one, which [Fold] rejects.
		if strings.EqualFold(t.Name, "uuid") && t.Collation != row.Custom {
			return texts
		}
	case row.Text:
		// The collation of char(n) is custom only because it ignores trailing spaces.
		isCustom := t.Collation == row.Custom && t.Name != "character"
		if !isCustom && t.Folding != row.FoldsAnything {
			return texts
		}
	}
	return untestable
}

// CanTest reports whether a key can test a column of a table.
func CanTest(t *row.Table, column int) bool {
	c := &t.Columns[column]
	return isDelivered(t, column) && c.Name != "" && familyOf(c.Type) != untestable
}

// isDelivered reports whether the change feed has a column. It may lack a generated one.
func isDelivered(t *row.Table, column int) bool {
	c := &t.Columns[column]
	return !c.Unreadable && (!c.Computed || !t.Keyless && slices.Contains(t.Key, column))
}

// canJoin reports whether looking up a value of one column in another finds all rows that a join of
// the two would find.
func canJoin(x, y column) bool {
	a, b := x.described().Type, y.described().Type
	isExact := func(c row.Collation) bool { return c == row.C || c == row.CUTF8 || c == row.Locale }
	comparesAlike := a.Collation == b.Collation || isExact(a.Collation) && isExact(b.Collation)
	return CanTest(y.use.table.Table, y.index) && familyOf(a) == familyOf(b) &&
		familyOf(a) != labels && familyOf(a) != booleans &&
		comparesAlike && a.CollationName == b.CollationName
}

// Fold returns a text that is the same for all values that the database may take for equal. It
// ignores case and trailing spaces. ok is false if the value may equal any other.
func Fold(t row.Type, v row.Value) (text string, ok bool) {
	if t.Kind == row.Bool && (v.Kind() == row.Bool || v.Kind() == row.Int) {
		return strconv.FormatBool(v.Bool()), true
	}
	kind := t.Kind
	if kind == row.Dynamic {
		kind = row.Text
	}
	if v.Kind() != kind { // The feed lacks the cell, or SQLite has stored another kind of value.
		return "", false
	}
	if v.Kind() == row.Int {
		return v.String(), true
	}
	return foldText(t, v.String())
}

var (
	integer    = regexp.MustCompile(`^(?:(-)0*([1-9]\d*)|0*(\d+))(?:\.0*)?$`)
	uuidDigits = strings.NewReplacer("-", "", "{", "", "}", "")
	// asciiTwins replaces the small letters that upper or lower may turn into ASCII.
	asciiTwins = strings.NewReplacer("ı", "i", "\u0307", "", "ſ", "s", "ß", "ss",
		"ﬀ", "ff", "ﬁ", "fi", "ﬂ", "fl", "ﬃ", "ffi", "ﬄ", "ffl", "ﬅ", "st", "ﬆ", "st")
	// truths has the usual spellings of a boolean in PostgreSQL.
	truths = map[string]bool{"t": true, "true": true, "f": false, "false": false}
)

func foldText(t row.Type, text string) (string, bool) {
	switch familyOf(t) {
	case integers:
		parts := integer.FindStringSubmatch(text)
		if parts == nil {
			return "", false
		}
		return parts[1] + parts[2] + parts[3], true
	case booleans: // MySQL and SQLite store numbers, and all but zero are true.
		number, ok := foldText(row.Type{Kind: row.Int}, text)
		return strconv.FormatBool(number != "0"), ok
	case uuids:
		return strings.ToLower(uuidDigits.Replace(text)), true
	case labels: // MySQL takes any other text for a position, or finds a label by its collation.
		return strings.ToLower(text), slices.Contains(t.Labels, text)
	case texts:
		return asciiTwins.Replace(strings.ToLower(strings.TrimRight(text, " "))), t.Folding.Knows(text)
	case untestable:
	}
	return "", false
}

// Hash extends a hash by the folded value of a further column. The hash of no columns is 0.
func Hash(before uint32, folded string) uint32 {
	return crc32.Update(before, crc32.IEEETable, append([]byte(folded), 0))
}
