package endpoints

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// ownWrite is what a request writes to a table that it also reads, such as a session's last_seen.
type ownWrite struct {
	inserts bool
	columns []string // those that its updates change
}

// stampName matches the columns that a trigger or ON UPDATE usually sets with each update.
var stampName = regexp.MustCompile(`(?i)updated|modified`)

// ownWritesOf returns what some statements write to some tables. It ignores the schema of a written
// name, which may be spelled otherwise than in the read.
func ownWritesOf(writes []*analysis.Write, read map[row.Name]*row.Table) map[row.Name]ownWrite {
	all := map[row.Name]ownWrite{}
	for _, w := range writes {
		for name, table := range read {
			if strings.EqualFold(name.Table, w.Name.Table) {
				all[name] = all[name].with(w, table)
			}
		}
	}
	return all
}

// with adds the write of one statement, and what the database changes along with it.
func (o ownWrite) with(w *analysis.Write, table *row.Table) ownWrite {
	o.inserts = o.inserts || w.Inserts
	for _, c := range table.Columns {
		isSet := slices.ContainsFunc(w.Columns, func(set string) bool { return strings.EqualFold(set, c.Name) })
		follows := w.Columns != nil && (c.Computed || stampName.MatchString(c.Name))
		if (isSet || follows) && !slices.Contains(o.columns, c.Name) {
			o.columns = append(o.columns, c.Name)
		}
	}
	return o
}

// isOwnWrite reports whether a change does no more than a request has done itself.
func (c *change) isOwnWrite(written ownWrite) bool {
	if c.Op != feed.Update || c.Old == nil || written.columns == nil {
		return c.Op == feed.Insert && written.inserts
	}
	for i, column := range c.Table.Columns {
		// An absent new cell is unchanged. An absent old one may have had any value.
		hasChanged := c.Old[i] != c.New[i] && c.New[i].Kind() != row.Absent
		if hasChanged && !slices.Contains(written.columns, column.Name) {
			return false
		}
	}
	return true
}
