// Package advise describes how a query reads its tables, and finds what would make that cheaper.
// It only reads, so it is safe on the database of a running server.
package advise

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/finding"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// largeTable is the number of rows from which a finding is a warning, and not a hint.
const largeTable = 10_000

// maxCounted is the number of rows that package nest keeps for a count or a sum.
const maxCounted = 200

// The codes of a missing index, and of a replica identity that causes reads.
const (
	CodeIndex    = "QUERY_WITHOUT_INDEX"
	CodeIdentity = "QUERY_REPLICA_IDENTITY"
)

// Advisor describes each table once. Make one for each pass over the queries.
type Advisor struct {
	db       sqlinfo.Profiler
	profiles map[row.Name]*sqlinfo.Profile
}

// New returns an advisor. It finds nothing in a database that has no indexes to describe.
func New(db feed.Database) *Advisor {
	profiler, _ := feed.As[sqlinfo.Profiler](db)
	return &Advisor{profiler, map[row.Name]*sqlinfo.Profile{}}
}

// Plan returns a line for each way in which a query reads a table, the leading one first.
func Plan(q *query.Query) (lines []string) {
	lines = slices.Clone(q.RowSecurity)
	for _, l := range q.Lookups() {
		var reads []int
		for i := range l.Table.Columns {
			if l.Reads.Has(i) {
				reads = append(reads, i)
			}
		}
		line := fmt.Sprintf("%s: %s (%s)", l.For, l.Table.Table, names(l.Table, reads))
		if by := slices.Concat(l.Equal, l.Among); len(by) > 0 {
			line += " by " + names(l.Table, by)
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

func names(t *row.Table, columns []int) string {
	var all []string
	for _, c := range columns {
		all = append(all, t.Columns[c].Name)
	}
	return strings.Join(all, ", ")
}

// Check returns the findings for a query. The subject of each is a table, and its fix is SQL.
func (a *Advisor) Check(ctx context.Context, q *query.Query) (found []finding.Finding, err error) {
	if a.db == nil {
		return nil, nil
	}
	lookups := q.Lookups()
	// An index that also has an order serves more lookups, so it is proposed first.
	slices.SortStableFunc(lookups, func(a, b sqlinfo.Lookup) int { return min(len(b.Order), 1) - min(len(a.Order), 1) })
	proposed := map[row.Name][][]row.OrderKey{}
	for _, l := range lookups {
		t, p := l.Table, a.profiles[l.Table.Name]
		if p == nil {
			if p, err = a.db.ProfileTable(ctx, t); err != nil {
				return found, err
			}
			a.profiles[t.Name] = p
		}
		severity := finding.Hint
		if p.Rows >= largeTable {
			severity = finding.Warning
		}
		add := func(code, problem, fix string) {
			if !slices.ContainsFunc(found, func(f finding.Finding) bool { return f.Fix == fix }) {
				found = append(found, finding.Finding{Code: code, Severity: severity, Subject: t.Name.String(), Message: problem, Fix: fix})
			}
		}
		for _, index := range missing(l, slices.Concat(p.Indexes, proposed[t.Name])) {
			proposed[t.Name] = append(proposed[t.Name], index)
			add(CodeIndex, fmt.Sprintf("%s: %s has no index on (%s)", l.For, t.Table, keyList(t, index)), createIndex(t, index, p.Partitioned))
		}
		if p.FullIdentity != "" && exceedsResult(l, p) && exceedsIndex(l, p) {
			add(CodeIdentity, t.Table+" has more rows than a result keeps and than the server can index, so unrelated updates and deletes cause reads", p.FullIdentity)
		}
	}
	return found, nil
}

// exceedsIndex reports whether a table is too large for the index that restores its old rows.
func exceedsIndex(l sqlinfo.Lookup, p *sqlinfo.Profile) bool {
	return p.Rows > sqlinfo.MaxOldRowBytes/sqlinfo.OldRowBytes(l.Table, l.Reads)
}

// exceedsResult reports whether a result may be unable to recognize its rows by their keys. A list
// of values, such as the projects of an actor, has any length and so does not bound the rows.
func exceedsResult(l sqlinfo.Lookup, p *sqlinfo.Profile) bool {
	rows, most := p.Rows, sqlinfo.MaxWatchedRows
	for _, c := range slices.Concat(l.Equal, l.Fixed) {
		rows = min(rows, p.Commonest[l.Table.Columns[c].Name])
	}
	if len(l.Equal)+len(l.Among) == 0 {
		most = sqlinfo.MaxCommonRows
	}
	return l.Watched && rows > most || l.Totaled && rows > maxCounted
}
