package sqlrole

import (
	"regexp"
	"strings"
)

// Unset is the value of a setting that no actor has. Tidewire leaves it alone.
const Unset = "$unset"

var quotedText = regexp.MustCompile(`^'([^'\x00]|'')*'$`)

// Constant returns the text of a source that is an SQL string, such as 'off'.
func Constant(source any) (text string, ok bool) {
	spelled, _ := source.(string)
	if !quotedText.MatchString(spelled) {
		return "", false
	}
	return strings.ReplaceAll(spelled[1:len(spelled)-1], "''", "'"), true
}

// IsFixed reports whether a source is the same for all actors: a constant, or [Unset].
func IsFixed(source any) bool {
	_, constant := Constant(source)
	return constant || source == Unset
}
