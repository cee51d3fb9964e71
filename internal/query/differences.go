package query

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/tally"
)

// Aggregation describes how the result of Group and Values follows the changes of its source table
// without a read.
type Aggregation struct {
	// Plan lists the groups and the aggregates.
	Plan *tally.Plan
	// Source is the watch of the aggregated table.
	Source *Watch
	// Counted selects the rows of the query, with the counters of Plan as further columns. It takes
	// the same input.
	Counted *Query

	source *source
	where  *node // over the terms of the query that owns source
}

// Aggregation returns nil unless the query has Group or Values that memory can keep up to date.
func (q *Query) Aggregation() *Aggregation {
	if len(q.sources) == 0 || q.sources[0].derived == nil || !q.Definition.Derived() {
		return nil
	}
	return q.sources[0].derived.aggregation
}

// planCounted completes the query's aggregation, once its watches and its order are known.
func (q *Query) planCounted() {
	from := q.sources[0].derived
	a := from.aggregation
	if a == nil {
		return
	}
	a.Source = q.watches[q.watchOf(a.source)]
	table := &row.Table{Name: q.Table.Name, Engine: q.Table.Engine, Columns: slices.Clone(q.Table.Columns), Key: q.Table.Key}
	var counters strings.Builder
	for _, counter := range a.Plan.Counters() {
		name := unusedName(table)
		table.Columns = append(table.Columns, row.Column{Name: name, Type: row.Type{Kind: row.Int, Engine: table.Engine}})
		counters.WriteString(", " + aggregateSQL(a.source, counter) + " AS " + sqltext.Quote(name))
	}
	a.Counted = &Query{Definition: q.Definition, Table: table, where: q.where, order: q.order}
	a.Counted.Unprepared = true
	// The first fragment is the select list.
	a.Counted.addSource(table).derived = &derived{owner: from.owner, sql: slices.Insert(slices.Clone(from.sql), 1, any(counters.String()))}
}

func (q *Query) watchOf(s *source) int {
	return slices.IndexFunc(q.watches, func(w *Watch) bool { return w.source == s })
}

// unusedName returns a name that no column of a table has.
func unusedName(t *row.Table) string {
	name := "_" + strconv.Itoa(len(t.Columns))
	for t.Column(name) >= 0 {
		name = "_" + name
	}
	return name
}

// sourceFilter decides which rows of its source an aggregate query counts.
type sourceFilter struct {
	inner *Sets  // the same rows, for the query that owns the source
	where *bound // nil if it cannot be bound
	// joined has, for each column of the source that has narrowed a later watch, the values that
	// this watch was read for. The inner rows for any other value are missing.
	joined map[int]map[row.Value]bool
	owned  bool // the rows of the source are a copy, which may be changed
}

func (s *Sets) sourceFilter() *sourceFilter {
	if s.filter != nil {
		return s.filter
	}
	q := s.Query()
	a := q.Aggregation()
	s.filter = &sourceFilter{inner: &Sets{bound: &Bound{Query: q.sources[0].derived.owner}, sets: s.sets}}
	in, err := s.bound.Input.values()
	if err != nil {
		return s.filter
	}
	where, err := in.bind(a.where)
	if err != nil {
		return s.filter
	}
	s.filter.where = where
	loaded := s.sets[a.source.index]
	if loaded == nil {
		return s.filter
	}
	s.filter.joined = map[int]map[row.Value]bool{}
	for _, w := range q.watches {
		for _, p := range w.sets {
			if q.watches[p.watch] == a.Source {
				s.filter.joined[p.column] = loaded.values(p.column)
			}
		}
	}
	return s.filter
}

func (s *set) values(column int) map[row.Value]bool {
	all := map[row.Value]bool{}
	for _, r := range s.rows {
		all[r[column]] = true
	}
	return all
}

// MatchSource is [Sets.Match] for a row of the source of an [Aggregation]: it says whether the
// aggregates include the row. All columns that the source's watch reads must be known.
func (s *Sets) MatchSource(r row.Row) Truth {
	f := s.sourceFilter()
	if f.where == nil {
		return Unknown
	}
	for column, values := range f.joined {
		if !values[r[column]] {
			return Unknown
		}
	}
	return f.inner.match(s.Query().Aggregation().source, f.where, r)
}

// UpdateSource notes a change that was applied to the result of an [Aggregation], so that
// [Sets.RevokedSince] knows which rows the result is computed from. r is nil if the row has left
// the source's watch. The rows become unknown when there are too many.
func (s *Sets) UpdateSource(key row.Value, r row.Row) {
	f, index := s.sourceFilter(), s.Query().Aggregation().source.index
	if s.sets[index] == nil {
		return
	}
	if !f.owned {
		s.sets[index] = &set{rows: maps.Clone(s.sets[index].rows)}
		f.owned = true
	}
	rows := s.sets[index].rows
	if r == nil {
		delete(rows, key)
		return
	}
	rows[key] = r
	if len(rows) > sqlinfo.MaxWatchedRows {
		s.sets[index] = nil
	}
}
