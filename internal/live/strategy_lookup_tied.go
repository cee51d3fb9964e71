package live

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/live/ties"
	"github.com/tidewire/tidewire/internal/query"
)

// A [lookup] also checks the rows that are tied to a changed row of a policy's table. One statement
// finds them for all results, under Tidewire's own role, and only their keys and the query's where
// are used. Often there are none, as for a new parent, and then no actor's role is assumed.
//
// A held row that the actor no longer gets leaves the result. A row that is new to the result
// causes a read of the whole result, because it may stem from a later transaction than the queued
// ones.

// maxTiedRows bounds the rows that are found for the lookups of one snapshot.
const maxTiedRows = 1024

// tiedCells is a set of values for each column of the query's table.
type tiedCells map[int]map[row.Value]bool

func (c tiedCells) add(column int, values map[row.Value]bool) {
	if c[column] == nil {
		c[column] = map[row.Value]bool{}
	}
	maps.Copy(c[column], values)
}

func (c tiedCells) has(r row.Row) bool {
	for column, values := range c {
		if values[r[column]] {
			return true
		}
	}
	return false
}

// noteTied adds the values of a hit to those whose rows the lookup checks.
func (l *lookup) noteTied(v *ties.Values) {
	if l.tied == nil {
		l.tied = tiedCells{}
	}
	for column, values := range v.Findable {
		l.tied.add(column, values)
	}
}

// askTied adds the tied rows that are in the window, or could be, to the rows that are read by key.
// stored has all tied rows of the snapshot.
func (l *lookup) askTied(stored []row.Row) {
	w := l.rd.evaluation.win
	ask := func(r, held row.Row) {
		key := w.Query.Table.KeyOf(r)
		if _, known := l.changed[key]; !known {
			l.changed[key] = held
			l.asked = append(l.asked, r)
		}
	}
	for _, s := range w.Slots {
		if l.tied.has(s.Image.Row) {
			ask(s.Image.Row, s.Image.Row)
		}
	}
	for _, r := range stored {
		if l.tied.has(r) && w.Knows(r) && l.rd.bound.Match(r) == query.True {
			ask(r, nil)
		}
	}
	l.undecided = len(l.asked) > maxLookup
}

// findTied completes the lookups that have tied rows. It runs before the snapshot assumes a role.
func (r *reads) findTied(ctx context.Context, s feed.Snapshot, lookups []*lookup) error {
	all := tiedCells{}
	for _, l := range lookups {
		for column, values := range l.tied {
			all.add(column, values)
		}
	}
	if len(all) == 0 {
		return nil
	}
	var stored []row.Row
	budget := rowstream.Budget{Bytes: r.e.opts.MaxEntryBytes}
	r.e.stats.selects.Add(1)
	if err := rowstream.Select(ctx, s, selectTied(lookups[0].rd.plan.q, all), budget.Collect(&stored)); err != nil {
		return err
	}
	for _, l := range lookups {
		switch {
		case l.tied == nil:
		case len(stored) > maxTiedRows:
			l.undecided = true
		default:
			l.askTied(stored)
		}
	}
	return nil
}

var inArrayElement = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// selectTied returns the statement that selects one more than maxTiedRows of the tied rows.
func selectTied(q *query.Query, cells tiedCells) feed.Select {
	var args []any
	var tests []string
	for _, column := range slices.Sorted(maps.Keys(cells)) {
		var elements []string
		for v := range cells[column] {
			elements = append(elements, `"`+inArrayElement.Replace(string(row.AppendText(nil, v)))+`"`)
		}
		args = append(args, "{"+strings.Join(elements, ",")+"}")
		c := q.Table.Columns[column]
		tests = append(tests, sqltext.Quote(c.Name)+" = ANY ($"+strconv.Itoa(len(args))+"::"+ties.ArrayType(c.Type.Kind)+")")
	}
	sql := selectReadColumns(q) + " WHERE " + strings.Join(tests, " OR ") + " LIMIT " + strconv.Itoa(maxTiedRows+1)
	return feed.Select{Table: q.Table, SQL: sql, Args: args}
}
