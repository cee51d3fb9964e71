package endpoints

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// description is what a name in a statement stands for. It is not changed.
type description struct {
	// table is nil if the name's changes cannot be followed.
	table *analysis.Table
	// timed says why reads of it need a timer, instead of keys or beside them. It may be nil.
	timed *finding.Finding
	// namesakes are the tables of other schemas that the name without its schema may stand for.
	namesakes []sqldialect.Location
	// session is nil if the database could not be asked.
	session *session
	// stored is set only where the feed may lack old rows.
	stored sqlinfo.Profile
}

// session has what gives other names than those of tables their meaning.
type session struct {
	sqldialect.Session
	readAt time.Time
}

// outdates reports whether the tickets that rest on an earlier description, which may be nil, can
// miss changes of an unaltered table: because a foreign key is gone, or a namesake is new.
func (d *description) outdates(earlier *description) bool {
	if earlier == nil || earlier.table == nil {
		return false
	}
	isGone := func(r analysis.Reference) bool { return !slices.Contains(d.table.References, r) }
	return slices.ContainsFunc(earlier.table.References, isGone) ||
		len(d.namesakes) > 0 && !reflect.DeepEqual(d.namesakes, earlier.namesakes)
}

// sampleRows is the number of rows in which distinct values are counted. In a table with fewer, any
// column can be searched without an index.
const sampleRows = 5000

// describe describes a name, and adds its table to the change feed. An error means that a later
// attempt may succeed.
func describe(ctx context.Context, db feed.Database, name row.Name) (*description, error) {
	readAt := time.Now()
	found, err := sqldialect.Of(db.Engine()).Session(ctx, sqldialect.Latest{DB: db})
	if err != nil {
		return nil, err
	}
	d, err := describeTable(ctx, db, name)
	if err != nil {
		return nil, err
	}
	d.session = &session{found, readAt}
	return d, nil
}

func describeTable(ctx context.Context, db feed.Database, name row.Name) (*description, error) {
	dialect, latest := sqldialect.Of(db.Engine()), sqldialect.Latest{DB: db}
	places, err := dialect.Locate(ctx, latest, name)
	if err != nil {
		return nil, err
	}
	if len(places) == 0 {
		return unfollowed(name, "Tidewire's database has no such table",
			"Give Tidewire the database that the application reads."), nil
	}
	place := places[0]
	if place.Kind == "view" {
		return unfollowed(place.Name, "that is a view",
			"Select from the view's tables in the endpoint, or declare the query."), nil
	}
	follow := db.Table
	if follower, ok := feed.As[sqlinfo.KeylessFollower](db); ok {
		follow = follower.TableWithoutKey
	}
	table, err := follow(ctx, place.Name)
	if errors.Is(err, feed.ErrNoTable) || errors.Is(err, feed.ErrTableUnfit) {
		_, ifUnfit, _ := strings.Cut(err.Error(), feed.ErrTableUnfit.Error()+": ")
		_, ifUnpublished, _ := strings.Cut(err.Error(), feed.ErrNoTable.Error()+": ")
		fix := cmp.Or(ifUnfit, ifUnpublished, err.Error())
		return unfollowed(place.Name, "its changes cannot be followed", fix), nil
	}
	if err != nil {
		return nil, err
	}
	d := &description{}
	if place.HasPolicies {
		d = unfollowed(place.Name, "its row-level security may depend on other tables",
			"Declare the query, so that Tidewire follows the policies.")
	}
	d.namesakes = places[1:]
	d.table, err = profile(ctx, latest, table)
	if err != nil {
		return nil, err
	}
	d.table.HasPolicies = place.HasPolicies
	d.table.References, err = referencesOf(ctx, latest, table)
	if err != nil {
		return nil, err
	}
	if profiler, ok := feed.As[sqlinfo.Profiler](db); ok && dialect.PartialOldRows {
		stored, err := profiler.ProfileTable(ctx, table)
		if err != nil {
			return nil, err
		}
		d.stored = *stored
	}
	return d, nil
}

// referencesOf returns none on MySQL and SQLite, where any session may turn the checks off.
func referencesOf(ctx context.Context, db sqldialect.Selector, t *row.Table) ([]analysis.Reference, error) {
	keys, err := sqldialect.Of(t.Engine).ForeignKeys(ctx, db, []row.Name{t.Name})
	var references []analysis.Reference
	for _, k := range keys[t.Name] {
		if k.Enforced && len(k.Columns) == 1 {
			reference := analysis.Reference{Column: k.Columns[0], Target: k.Target, TargetColumn: k.Targets[0]}
			references = append(references, reference)
		}
	}
	return references, err
}

func unfollowed(name row.Name, cause, fix string) *description {
	subject := strings.TrimPrefix(name.String(), ".")
	return &description{timed: new(timedFinding(subject, "it reads "+subject+", and "+cause, fix))}
}

// profile finds out how well each column of a table selects rows. It counts in a sample, because
// the catalogs of MySQL and SQLite know little, and PostgreSQL's knows nothing before ANALYZE.
func profile(ctx context.Context, db sqldialect.Selector, t *row.Table) (*analysis.Table, error) {
	indexes, err := sqldialect.Of(t.Engine).Indexes(ctx, db, t.Name)
	if err != nil {
		return nil, err
	}
	counts, err := db.Select(ctx, sampleOf(t))
	if err != nil {
		return nil, err
	}
	profiled := &analysis.Table{Table: t, Sampled: int(counts[0][len(t.Columns)].Int())}
	for i, c := range t.Columns {
		leadsKey := !t.Keyless && t.Key[0] == i
		p := analysis.Profile{
			IsUnique:     leadsKey && len(t.Key) == 1,
			IsSearchable: leadsKey || profiled.Sampled < sampleRows,
			Distinct:     int(counts[0][i].Int()),
		}
		for _, x := range indexes {
			if x.IsWhole() && x.Columns[0].Name == c.Name {
				p.IsSearchable = true
				p.IsUnique = p.IsUnique || x.Unique && len(x.Columns) == 1
			}
		}
		profiled.Profiles = append(profiled.Profiles, p)
	}
	return profiled, nil
}

// sampleOf selects the number of distinct values of each column in a sample, and then its rows.
func sampleOf(t *row.Table) feed.Select {
	values, counts := []string{"1 AS one"}, []string{}
	for i, c := range t.Columns {
		if !analysis.CanTest(t, i) {
			counts = append(counts, "0")
			continue
		}
		value := sqltext.Quote(c.Name)
		if c.Type.Kind == row.Text {
			value = "substr(" + value + ", 1, 40)"
		}
		values = append(values, fmt.Sprintf("%s AS v%d", value, i))
		counts = append(counts, fmt.Sprintf("count(DISTINCT v%d)", i))
	}
	result := &row.Table{Name: t.Name, Engine: t.Engine}
	for range len(counts) + 1 {
		count := row.Column{Name: "count", Type: row.Type{Kind: row.Int, Engine: t.Engine}}
		result.Columns = append(result.Columns, count)
	}
	sql := fmt.Sprintf("SELECT %s, count(*) FROM (SELECT %s FROM %s LIMIT %d) AS sampled",
		strings.Join(counts, ", "), strings.Join(values, ", "), sqltext.QuoteTable(t.Name), sampleRows)
	return feed.Select{Table: result, SQL: sql}
}
