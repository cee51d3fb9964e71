// Package snake converts names to snake_case, so that one pattern matches all of their spellings.
package snake

import (
	"regexp"
	"strings"
)

var (
	wordBoundary = regexp.MustCompile(`[A-Z][a-z]`)
	afterLower   = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	word         = regexp.MustCompile(`[a-z0-9]+`)
)

// Case returns the ASCII words of a name in snake_case.
func Case(name string) string {
	name = afterLower.ReplaceAllString(wordBoundary.ReplaceAllString(name, "_$0"), "${1}_$2")
	return strings.Join(word.FindAllString(strings.ToLower(name), -1), "_")
}

// IDStem returns the name of what a column seems to refer to, in lower case and without
// underscores: "tasklist" for task_list_id or taskListId. It returns "" for any other column.
func IDStem(column string) string {
	stem, isID := strings.CutSuffix(strings.ToLower(strings.ReplaceAll(column, "_", "")), "id")
	if !isID {
		return ""
	}
	return stem
}
