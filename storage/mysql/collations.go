package mysql

import (
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// neutralCollation matches the collations without rules for the ASCII letters of some language.
var neutralCollation = regexp.MustCompile(`^(latin1_swedish|[a-z0-9]+_` +
	`(general|unicode|unicode_520|0900|uca1400))(_nopad)?(_a[is])?_c[is]$`)

// foldingOf takes the name of a column's collation, which is empty if it has none.
func foldingOf(collation string) row.Folding {
	switch {
	case collation == "", collation == "utf8mb4_0900_bin",
		strings.HasSuffix(collation, "_nopad_bin"):
		return row.FoldsNothing
	case strings.HasSuffix(collation, "_bin"):
		return row.FoldsPadding
	case neutralCollation.MatchString(collation):
		return row.FoldsCase
	}
	return row.FoldsAnything
}
