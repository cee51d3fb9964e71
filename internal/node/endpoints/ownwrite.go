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
	columns []string // those that its updates set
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

// with adds the write of one statement.
func (o ownWrite) with(w *analysis.Write, table *row.Table) ownWrite {
	o.inserts = o.inserts || w.Inserts
	for _, c := range table.Columns {
		isSet := slices.ContainsFunc(w.Columns, func(set string) bool { return strings.EqualFold(set, c.Name) })
		if isSet && !slices.Contains(o.columns, c.Name) {
			o.columns = append(o.columns, c.Name)
		}
	}
	return o
}

// origin says whether a change does more than a request has done itself.
type origin uint8

const (
	foreign  origin = iota // It does.
	own                    // It does not.
	doubtful               // It may, but a refetch of this page or of another may also repeat it.
)

func (o ownWrite) originOf(c *change) origin {
	switch {
	case c.Op == feed.Insert && o.inserts:
		return doubtful
	case c.Op != feed.Update || c.Old == nil || o.columns == nil:
		return foreign
	}
	var isSet, isStamped bool
	for i, column := range c.Table.Columns {
		// An absent new cell is unchanged. An absent old one may have had any value.
		switch {
		case c.Old[i] == c.New[i], c.New[i].Kind() == row.Absent, column.Computed:
		case slices.Contains(o.columns, column.Name):
			isSet = isSet || c.Old[i].Kind() != row.Absent
		case stampName.MatchString(column.Name):
			isStamped = true
		default:
			return foreign
		}
	}
	if isStamped && !isSet {
		return doubtful
	}
	return own
}
