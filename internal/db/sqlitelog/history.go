package sqlitelog

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// The reason of a cut is the name of a table and one of these, if its triggers were replaced.
const (
	WasAltered    = " was altered"
	HasNewTrigger = " has a new trigger"
)

// maxLayouts bounds the migrations of one table across which the log is searched.
const maxLayouts = 64

// Layout describes the entries that a table had before a migration. The cut stores it in v1 as
// JSON, unless the migration dropped the triggers or an earlier release made the cut.
type Layout struct {
	Def     int64    `json:"def"`
	Next    int64    `json:"next"` // the table's def after the cut
	Columns []string `json:"columns"`
}

// history says where the log has the entries of a table.
type history struct {
	*row.Table
	earlier []Layout // newest first
}

// cutsSQL selects the layouts in a table's cuts. It skips the log if no table was ever migrated.
const cutsSQL = `SELECT v1 FROM main._tidewire_changes
	WHERE EXISTS (SELECT 1 FROM main._tidewire_tables WHERE name IS NULL) AND id > ?1 AND op = ?2 AND v0 IN (?3, ?4)
	ORDER BY id DESC LIMIT ?5`

// historyOf finds the layouts behind an entry. It goes back as long as they follow each other, and
// have the key.
func historyOf(ctx context.Context, s feed.Snapshot, t *row.Table, after int64) (history, error) {
	h := history{Table: t}
	cuts, err := selectColumn(ctx, s, text, cutsSQL, after, int64(OpCut), t.Table+WasAltered, t.Table+HasNewTrigger, int64(maxLayouts))
	if err != nil || len(cuts) == 0 {
		return h, err
	}
	next, err := number(ctx, s, "SELECT "+presentDef, t.Table)
	if err != nil {
		return h, err
	}
	for _, cut := range cuts {
		var l Layout
		isKnown := !cut[0].IsNull() && json.Unmarshal([]byte(cut[0].Text()), &l) == nil
		if !isKnown || l.Next != next || slices.ContainsFunc(t.Key, func(i int) bool { return l.lacks(t.Columns[i].Name) }) {
			break
		}
		h.earlier = append(h.earlier, l)
		next = l.Def
	}
	return h, nil
}

func (l Layout) lacks(column string) bool { return !slices.Contains(l.Columns, column) }

func (h history) isEarlier(def int64) bool {
	return slices.ContainsFunc(h.earlier, func(l Layout) bool { return l.Def == def })
}

const presentDef = "(SELECT def FROM main._tidewire_tables WHERE name = ?1)"

// entries selects the table's entries as c. The statement's first argument must be its name.
func (h history) entries() string {
	if len(h.earlier) == 0 {
		return "FROM main._tidewire_changes c WHERE c.def = " + presentDef
	}
	defs := []string{presentDef}
	for _, l := range h.earlier {
		defs = append(defs, strconv.FormatInt(l.Def, 10))
	}
	return "FROM main._tidewire_changes c WHERE c.def IN (" + strings.Join(defs, ", ") + ")"
}

// Each entry has a first row. Only an update has a second, which is the new one.
const (
	firstRow = iota
	secondRow
)

// cell returns the expression for a column of the present table in one row of an entry.
func (h history) cell(entry string, whichRow, column int) string {
	present := whichRow*len(h.Columns) + column
	var moved []string
	for _, l := range h.earlier {
		i := slices.Index(l.Columns, h.Columns[column].Name)
		if then := whichRow*len(l.Columns) + i; i >= 0 && then != present {
			moved = append(moved, fmt.Sprintf("WHEN %d THEN %s.v%d", l.Def, entry, then))
		}
	}
	if len(moved) == 0 {
		return fmt.Sprintf("%s.v%d", entry, present)
	}
	return fmt.Sprintf("CASE %[1]s.def %[2]s ELSE %[1]s.v%[3]d END", entry, strings.Join(moved, " "), present)
}

// omitLaterColumns makes the values absent that an entry's layout did not have. Their cells are
// meaningless.
func (h history) omitLaterColumns(def int64, r row.Row) {
	at := slices.IndexFunc(h.earlier, func(l Layout) bool { return l.Def == def })
	if at < 0 {
		return
	}
	for i, column := range h.Columns {
		if h.earlier[at].lacks(column.Name) {
			r[i] = row.AbsentValue()
		}
	}
}
