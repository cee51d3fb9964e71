package scaffold

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// holdsDocuments reports whether a table looks like one that stores the edits of documents. An
// entity over it would bypass their row guard.
func holdsDocuments(t *survey.Table) bool {
	data := t.Def.Column("data")
	isNamed := strings.HasSuffix(strings.TrimSuffix(strings.ToLower(t.Table), "s"), "update")
	return isNamed && data >= 0 && t.Def.Columns[data].Type.Kind == row.Bytes && len(t.ForeignKeys) > 0
}
