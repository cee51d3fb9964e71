package rejection

import "strings"

// packagePrefixes has the beginnings of the errors of internal/query and internal/db/row about an
// input. Go callers keep them, since they say where an error comes from.
var packagePrefixes = strings.NewReplacer("query: invalid input: ", "", "row: not ", "not ")

// InputText returns the text of an error about an input for the user who has sent it, to whom the
// names of Go packages mean nothing.
func InputText(err error) string { return packagePrefixes.Replace(err.Error()) }
