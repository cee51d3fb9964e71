package verdict

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
)

// OfDatabase returns the problems that only the database reveals. schema is the one in which
// conditions find their tables, and may be empty. A table that is missing passes every check, since
// its declaration reports that. The error means that the database has not answered, and so the
// findings are incomplete.
func OfDatabase(ctx context.Context, all declared.All, db feed.Database, schema string) ([]finding.Finding, error) {
	in := &inspection{all: all, db: db, described: dbschema.In(ctx, db), tables: map[string]*row.Table{"": nil}}
	tableNamed := func(name string) *row.Table { return in.table(ctx, schema, name) }
	var found []finding.Finding
	if dbschema.HasCatalog(db) {
		keys := accesslint.Schema{Table: tableNamed, ForeignKeys: func(table row.Name) []sqlinfo.ForeignKey {
			return in.foreignKeys(ctx, table)
		}}
		found = accesslint.WrongTables(all, keys)
		for _, r := range accesslint.UncheckedReferences(all, keys) {
			found = append(found, r.Finding())
		}
	}
	found = append(found, sharedDocuments(all, tableNamed)...)
	for _, g := range all.RowGuards {
		found = append(found, undated(g, all.EntityNamed(g.Row.Entity), tableNamed)...)
		if g.Updates != "" {
			found = append(found, in.exposedEdits(ctx, g)...)
		}
	}
	return found, in.failure
}

// inspection is one call of [OfDatabase]. It asks the database nothing after a failure.
type inspection struct {
	all       declared.All
	db        feed.Database
	described *dbschema.Description
	tables    map[string]*row.Table
	failure   error
}

// table returns nil if it cannot describe a table.
func (in *inspection) table(ctx context.Context, schema, name string) *row.Table {
	if t, known := in.tables[name]; known || in.failure != nil {
		return t
	}
	qualified := name
	if schema != "" && !strings.Contains(name, ".") {
		qualified = schema + "." + name
	}
	in.tables[name] = nil
	for _, spelling := range slices.Compact([]string{qualified, strings.ToLower(qualified)}) {
		t, err := in.described.Table(ctx, row.ParseName(in.db.Engine(), spelling))
		if err == nil {
			in.tables[name] = t
			return t
		}
		if !errors.Is(err, feed.ErrNoTable) && !errors.Is(err, feed.ErrTableUnfit) && !errors.Is(err, feed.ErrStatement) {
			in.failure = err
			break
		}
	}
	return nil
}

func (in *inspection) foreignKeys(ctx context.Context, table row.Name) (keys []sqlinfo.ForeignKey) {
	if in.failure == nil {
		keys, in.failure = in.described.ForeignKeys(ctx, table)
	}
	return keys
}

// undated reports a row guard that could give a new row the data of a deleted one.
func undated(g declared.GuardedPattern, e declared.Entity, tableNamed func(string) *row.Table) []finding.Finding {
	if accesslint.ShowsEveryRow(e) || g.IsTransient || g.Row.NeverReused {
		return nil
	}
	table := tableNamed(e.From)
	if table == nil || !keyreuse.MayMissReuse(table) {
		return nil
	}
	const problem = "pattern %q: if a row of %s is deleted and its key is used again while Tidewire is down, the new row gets the old data"
	const fix = "give the table a created_at that defaults to the present time, or add never_reused: true to row if keys never repeat"
	return []finding.Finding{finding.Warn(CodeUndated, g.Pattern, fmt.Sprintf(problem, g.Pattern, table.Name.Table), fix).About("pattern")}
}

// exposedEdits finds the ways in which clients reach the edits of a document past its row guard.
func (in *inspection) exposedEdits(ctx context.Context, g declared.GuardedPattern) (found []finding.Finding) {
	engine := in.db.Engine()
	updates := row.ParseName(engine, g.Updates)
	report := func(how, fix string) {
		message := fmt.Sprintf("document %q: %s, which bypasses the row guard", g.Pattern, how)
		found = append(found, finding.Warn(codeExposed, g.Pattern, message, fix).About("document"))
	}
	reportReader := func(kind, name, from string) {
		if from != "" && row.ParseName(engine, from) == updates {
			report(fmt.Sprintf("the %s %q exposes %s", kind, name, updates), "remove the "+kind)
		}
	}
	for _, e := range in.all.Entities {
		reportReader("entity", e.Name, e.From)
	}
	for _, q := range in.all.Queries {
		reportReader("query", q.Name, q.From)
	}
	if in.failure != nil || !dbschema.HasCatalog(in.db) {
		return found
	}
	// The client roles of Supabase may use a table that has no row-level security.
	isOpen, err := sqldialect.Of(engine).IsOpenToClients(ctx, sqldialect.Latest{DB: in.db}, updates)
	in.failure = err
	if isOpen {
		report(fmt.Sprintf("the roles of clients may use %s directly", updates),
			"run ALTER TABLE "+sqltext.QuoteTable(updates)+" ENABLE ROW LEVEL SECURITY;")
	}
	return found
}
