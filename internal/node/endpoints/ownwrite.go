package endpoints

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// ownWrite is what a request writes to a table that it also reads, such as a session's last_seen.
type ownWrite struct {
	inserts bool
	deletes bool     // only in the ticket of a watcher
	columns []string // those that its updates set
}

// stampName matches the columns that a trigger or ON UPDATE usually sets with each update.
var stampName = regexp.MustCompile(`(?i)updated|modified`)

// ownWritesOf returns what some statements write to some tables.
func ownWritesOf(writes []*analysis.Write, read map[row.Name]*row.Table) map[row.Name]ownWrite {
	all := map[row.Name]ownWrite{}
	for _, w := range writes {
		for name, table := range read {
			if isWrittenBy(w, name) {
				all[name] = all[name].with(w, table)
			}
		}
	}
	return all
}

// isWrittenBy ignores the schema of a written name, which may be spelled otherwise than in a read.
func isWrittenBy(w *analysis.Write, name row.Name) bool {
	return strings.EqualFold(name.Table, w.Name.Table)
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

// originOf judges a change by its columns, because a ticket does not say which rows its request has
// written. So only an update that advances times, such as last_seen, counts as the request's own.
// Any other value of a set column may be news from another user.
func (o ownWrite) originOf(c *change) origin {
	switch {
	case c.Op == feed.Insert && o.inserts:
		return doubtful
	case c.Op != feed.Update || c.Old == nil || o.columns == nil:
		return foreign
	}
	var isTouched, isStamped, hasNews bool
	for i, column := range c.Table.Columns {
		isSet := slices.Contains(o.columns, column.Name)
		switch {
		case !c.mayAlter(i), column.Computed:
		case !isSet && !stampName.MatchString(column.Name):
			return foreign
		case !isLaterTime(c.New[i], c.Old[i]):
			hasNews = true
		case isSet:
			isTouched = true
		default:
			isStamped = true
		}
	}
	if hasNews || isStamped && !isTouched {
		return doubtful
	}
	return own
}

// isLaterTime reports whether two cells hold times, of which the first is the later one.
func isLaterTime(cell, former row.Value) bool {
	a, b := timeIn(cell), timeIn(former)
	return !b.IsZero() && a.After(b)
}

// timeIn returns the time in a cell, or zero. Applications also store times as texts, and as Unix
// seconds or milliseconds. A number counts only if it is within a year of the present.
func timeIn(cell row.Value) time.Time {
	const year = 365 * 24 * time.Hour
	switch cell.Kind() {
	case row.Timestamp, row.TimestampTZ:
		return cell.Time()
	case row.Int:
		for _, t := range []time.Time{time.Unix(cell.Int(), 0), time.UnixMilli(cell.Int())} {
			if time.Since(t).Abs() < year {
				return t
			}
		}
	case row.Text:
		for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05"} {
			if t, err := time.Parse(layout, strings.Replace(cell.Text(), " ", "T", 1)); err == nil {
				return t
			}
		}
	default:
	}
	return time.Time{}
}
