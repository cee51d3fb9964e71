package checks

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query/advise"
)

const codeEndpointSchema = "ENDPOINT_SCHEMA"

// endpointSchema prints one script with what live endpoints may need of the schema. Only a running
// node knows which tables they read, so the script covers all.
func (x *examination) endpointSchema(ctx context.Context) {
	surveyor, canSurvey := feed.As[survey.Surveyor](x.db)
	hasDeclarations := x.cfg.HasDeclarations() || len(x.cfg.Entities) > 0
	if !canSurvey || hasDeclarations && len(x.cfg.BackendKeys) == 0 {
		return
	}
	db, err := surveyor.Survey(ctx, survey.DefaultRole, func(int, int) {})
	if err != nil {
		x.failDatabase(err)
		return
	}
	var identities, access, indexes []string
	for _, t := range db.Tables {
		if t.MissingIdentity != "" {
			identities = append(identities, t.MissingIdentity+";")
		}
		for _, statement := range t.MissingAccess {
			if !slices.Contains(access, statement+";") { // Tables share the grant of their schema.
				access = append(access, statement+";")
			}
		}
		indexes = append(indexes, missingIndexes(db, t)...)
	}
	canFollow := func(t *survey.Table) bool { return t.Def != nil && t.MissingAccess == nil }
	switch {
	case access != nil && !hasDeclarations && !slices.ContainsFunc(db.Tables, canFollow):
		x.warn(codeEndpointSchema, "database", "database: this role can follow no table, so live endpoints "+
			"only poll; for the tables that they read, run as their owner:",
			finding.Script(slices.Concat(identities, access, indexes)))
	case identities != nil || indexes != nil:
		// A role that has some tables may lack the others on purpose, so this grants nothing.
		// The console names the grant of a table that a page does read.
		x.hint(codeEndpointSchema, "database", "database: live endpoints poll tables without a key, and "+
			"refetch for other tenants across foreign keys without an index; for the tables that they read, run:",
			finding.Script(slices.Concat(identities, indexes)))
	}
}

// missingIndexes returns a statement for each foreign key of one column that leads no index.
func missingIndexes(db *survey.Database, t *survey.Table) (statements []string) {
	var indexed []string
	for _, columns := range t.Indexes {
		indexed = append(indexed, columns[0])
	}
	if t.Def != nil && !t.Def.Keyless { // The rowid of SQLite is in no index.
		indexed = append(indexed, t.Def.Columns[t.Def.Key[0]].Name)
	}
	table := &row.Table{Name: t.Name, Engine: db.Engine}
	for _, key := range t.ForeignKeys {
		if column := key.Columns[0]; len(key.Columns) == 1 && !slices.Contains(indexed, column) {
			indexed = append(indexed, column)
			statements = append(statements, advise.CreateIndex(table, "", sqltext.Quote(column), t.IsPartitioned)+";")
		}
	}
	return statements
}
