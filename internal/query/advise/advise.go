// Package advise describes how a query reads its tables, and finds what would make that cheaper.
// It only reads, so it is safe on the database of a running server.
package advise

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
)

// largeTable is the number of rows from which a finding is a warning, and not a hint.
const largeTable = 10_000

// maxTies is how many rows with one value a sort may read without advice.
const maxTies = 400

// maxCounted is the number of rows that package nest keeps for a count or a sum.
const maxCounted = 200

// The codes of a missing index, of a replica identity that causes reads, and of a rule whose cost
// grows with the tenant.
const (
	CodeIndex    = "QUERY_WITHOUT_INDEX"
	CodeIdentity = "QUERY_REPLICA_IDENTITY"
	CodeGrowth   = "RULE_GROWS_WITH_TENANT"
)

// Advisor describes each table once. Make one for each pass over the queries.
type Advisor struct {
	db       sqlinfo.Profiler
	profiles map[row.Name]*sqlinfo.Profile
	advised  indexes // all that it has proposed
	// oldColumns has the columns that the lookups so far may add to a table's index of old rows.
	oldColumns map[row.Name]row.Mask
}

type indexes map[row.Name][][]row.OrderKey

// New returns an advisor. It finds nothing in a database that has no indexes to describe.
func New(db feed.Database) *Advisor {
	profiler, _ := feed.As[sqlinfo.Profiler](db)
	return &Advisor{profiler, map[row.Name]*sqlinfo.Profile{}, indexes{}, map[row.Name]row.Mask{}}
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
func (a *Advisor) Check(ctx context.Context, q *query.Query) ([]finding.Finding, error) {
	if a.db == nil {
		return nil, nil
	}
	proposed := indexes{}
	found, err := a.check(ctx, append(q.Lookups(), q.RuleCost().Lookups...), proposed)
	for table, some := range proposed {
		a.advised[table] = append(a.advised[table], some...)
	}
	return found, err
}

// CheckFurther is [Advisor.Check] for other reads. It takes all earlier advice to be followed.
func (a *Advisor) CheckFurther(ctx context.Context, lookups []sqlinfo.Lookup) ([]finding.Finding, error) {
	if a.db == nil {
		return nil, nil
	}
	return a.check(ctx, slices.Clone(lookups), a.advised)
}

// check adds to the proposed indexes.
func (a *Advisor) check(ctx context.Context, lookups []sqlinfo.Lookup, proposed indexes) (found []finding.Finding, err error) {
	// An index that also has an order serves more lookups, so it is proposed first.
	slices.SortStableFunc(lookups, func(a, b sqlinfo.Lookup) int { return min(len(b.Order), 1) - min(len(a.Order), 1) })
	for _, l := range lookups {
		t := l.Table
		p, severity, err := a.profile(ctx, t)
		if err != nil {
			return found, err
		}
		add := func(code string, severity finding.Severity, problem, fix string) {
			if !slices.ContainsFunc(found, func(f finding.Finding) bool { return f.Fix == fix }) {
				found = append(found, finding.Finding{Code: code, Severity: severity, Subject: t.Name.String(), Message: problem, Fix: fix})
			}
		}
		for _, index := range missing(l, slices.Concat(p.Indexes, proposed[t.Name]), hasLongTies(l, p)) {
			proposed[t.Name] = append(proposed[t.Name], index)
			list := keyList(t, index)
			add(CodeIndex, severity, fmt.Sprintf("%s: %s has no index on (%s)", l.For, t.Table, list), CreateIndex(t, "", list, p.Partitioned))
		}
		for _, column := range l.Filtered {
			if name := t.Columns[column].Name; lacksTrigrams(t, column, p) {
				// This is a hint, because clients may only ever compare the column.
				add(CodeIndex, finding.Hint, fmt.Sprintf("filter %s: %s has no trigram index, which contains needs", name, t.Table),
					"CREATE EXTENSION IF NOT EXISTS pg_trgm; "+CreateIndex(t, " USING gin", sqltext.Quote(name)+" gin_trgm_ops", p.Partitioned))
			}
		}
		if p.FullIdentity != "" && exceedsResult(l, p) && a.strainsIndex(l, p) {
			add(CodeIdentity, severity, t.Table+" has more rows than a result keeps, and the server's index of them may pass half its limit; "+
				"beyond that limit, unrelated updates and deletes cause reads", p.FullIdentity)
		}
	}
	return found, nil
}

// profile describes a table, and says how much a problem with it weighs.
func (a *Advisor) profile(ctx context.Context, t *row.Table) (*sqlinfo.Profile, finding.Severity, error) {
	p := a.profiles[t.Name]
	if p == nil {
		var err error
		p, err = a.db.ProfileTable(ctx, t)
		if err != nil {
			return nil, finding.Hint, err
		}
		a.profiles[t.Name] = p
	}
	if p.Rows >= largeTable {
		return p, finding.Warning, nil
	}
	return p, finding.Hint, nil
}

// Growth returns a finding for each rule of a query whose cost grows with the tenant. It is a
// warning if [Advisor.Check] has found the rule's table to be large. isBounded reports whether the
// schema shows that a table does not grow after all.
func (a *Advisor) Growth(q *query.Query, isBounded func(query.Growth) bool) (found []finding.Finding) {
	for _, g := range q.RuleCost().Growing {
		if isBounded(g) {
			continue
		}
		f := finding.Finding{Code: CodeGrowth, Severity: finding.Hint, Subject: q.Definition.Name, Fix: g.Cause.Fix}
		f.Message = fmt.Sprintf("query %q: %s", q.Definition.Name, g)
		if p := a.profiles[g.Table.Name]; p != nil && p.Rows >= largeTable {
			f.Severity = finding.Warning
		}
		found = append(found, f)
	}
	return found
}

// strainsIndex adds the columns of a lookup to those of its table's index of old rows, and reports
// whether that index would then take half of its limit. The other half is room for growth.
func (a *Advisor) strainsIndex(l sqlinfo.Lookup, p *sqlinfo.Profile) bool {
	columns := a.oldColumns[l.Table.Name]
	for i := range l.Table.Columns {
		if l.Reads.Has(i) || slices.Contains(l.Filtered, i) {
			columns = columns.With(i)
		}
	}
	a.oldColumns[l.Table.Name] = columns
	return p.Rows > sqlinfo.MaxOldRowBytes/2/sqlinfo.OldRowBytes(l.Table, columns)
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
