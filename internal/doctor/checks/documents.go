package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/exactkey"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/mysql"
)

func (x *examination) documentNames(ctx context.Context) {
	x.found(server.ReadDocumentNames(ctx, x.db, x.cfg).Conflicts()...)
}

// documents proposes the table that a declaration lacks, or checks the one that it has.
func (x *examination) documents(ctx context.Context) {
	for i, doc := range x.cfg.Documents {
		subject := listed("documents", i, doc.Pattern)
		tables, err := server.DescribeDocument(ctx, x.db, x.cfg, doc)
		switch {
		case err == nil:
			if err := x.updatesTable(ctx, x.db, subject, doc, tables); err != nil {
				x.failDatabase(err)
			}
		case doc.Options().Notifies() && tables.Reference != nil && len(documents.QueueDDL(tables)) > 0:
			x.hint("DOCUMENT_TABLE", subject.name,
				fmt.Sprintf("%s needs these columns for the changed webhook:", subject),
				finding.Script(documents.QueueDDL(tables)))
		case errors.Is(err, documents.ErrUnfit) && tables.Entity != nil: // the error itself is already reported
			name := row.ParseName(x.db.Engine(), doc.Updates)
			x.hint("DOCUMENT_TABLE", subject.name,
				fmt.Sprintf("%s needs a table like this:", subject),
				finding.Script(updatesDDL(name, x.withDeclaredTypes(ctx, tables.Entity), doc.Options(), isSupabase(ctx, x.db))))
		}
	}
}

// withDeclaredTypes returns a table whose types have the names that a foreign key must repeat. If
// the catalog cannot be read, they lack their lengths and collations.
func (x *examination) withDeclaredTypes(ctx context.Context, t *row.Table) *row.Table {
	declared := *t
	declared.Columns = slices.Clone(t.Columns)
	defaults, _ := sqldialect.Of(t.Engine).Defaults(ctx, sqldialect.Latest{DB: x.db}, t)
	for i, d := range defaults {
		declared.Columns[i].Type.Name = cmp.Or(d.Declared, t.Columns[i].Type.Name)
	}
	return &declared
}

func quoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = sqltext.Quote(name)
	}
	return strings.Join(quoted, ", ")
}

func updatesDDL(name row.Name, entity *row.Table, o documents.Options, supabase bool) []string {
	mapped, dialect := o.MappedColumns(), sqldialect.Of(entity.Engine)
	table, target := sqltext.QuoteTable(name), sqltext.QuoteTable(entity.Name)
	var id, binary string
	needsCascade := false
	switch entity.Engine {
	case row.PostgreSQL:
		id, binary = "bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY", "bytea"
	case row.SQLite:
		table, target = sqltext.Quote(name.Table), sqltext.Quote(entity.Name.Table)
		id, binary = "INTEGER PRIMARY KEY", "BLOB"
		needsCascade = true
	case row.MySQL:
		id, binary = "bigint AUTO_INCREMENT PRIMARY KEY", "LONGBLOB"
	default:
		panic(sqldialect.Unknown(entity.Engine))
	}
	lines := []string{"CREATE TABLE " + table + " (", "  id " + id + ","}
	var columns, targets []string
	var operands [][]string
	for _, k := range entity.Key {
		c := entity.Columns[k]
		column := strings.TrimSuffix(entity.Name.Table, "s") + "_" + c.Name
		columns = append(columns, column)
		targets = append(targets, c.Name)
		operands = append(operands, []string{sqltext.Quote(column)})
		lines = append(lines, fmt.Sprintf("  %s %s NOT NULL,", sqltext.Quote(column), c.Type.Name))
	}
	for _, column := range mapped {
		lines = append(lines, fmt.Sprintf("  %s %s NOT NULL,", sqltext.Quote(column), cmp.Or(dialect.KeyText, "text")))
	}
	if o.Notifies() {
		lines = append(lines, "  actor text,", "  notified boolean NOT NULL DEFAULT false,")
	}
	// SQLite accepts a key that overrides a collation only if the reference omits its columns.
	if !exactkey.Of(entity).Any() {
		target += " (" + quoteAll(targets) + ")"
	}
	lines = append(lines,
		"  data "+binary+" NOT NULL,",
		fmt.Sprintf("  FOREIGN KEY (%s) REFERENCES %s ON DELETE CASCADE);", quoteAll(columns), target),
		indexDDL(name, entity.Engine, slices.Concat(columns, mapped)))
	if o.Notifies() {
		lines = append(lines, documents.QueueIndexDDL(name, entity.Engine, slices.Concat(columns, mapped)))
	}
	if needsCascade {
		lines = append(lines, cascadeDDL(name, entity, operands))
	}
	if supabase {
		lines = append(lines, enableRowSecurity(name))
	}
	for i, line := range lines {
		lines[i] = dialect.ForUsers(line)
	}
	return lines
}

func cascadeName(updates row.Name) string { return updates.Table + "_cascade" }

// cascadeDDL returns a trigger that deletes a document with its row. SQLite follows ON DELETE
// CASCADE only on the connections that have turned foreign keys on.
func cascadeDDL(updates row.Name, entity *row.Table, operands [][]string) string {
	var conditions []string
	for i, key := range entity.Key {
		for _, operand := range operands[i] {
			conditions = append(conditions, operand+" = old."+sqltext.Quote(entity.Columns[key].Name))
		}
	}
	return fmt.Sprintf("CREATE TRIGGER %s AFTER DELETE ON %s BEGIN DELETE FROM %s WHERE %s; END;",
		sqltext.Quote(cascadeName(updates)), sqltext.Quote(entity.Name.Table), sqltext.Quote(updates.Table), strings.Join(conditions, " AND "))
}

func (x *examination) documentCascade(ctx context.Context, db feed.Database, subject declaration, t documents.Tables) error {
	const named = "SELECT '' FROM sqlite_schema WHERE type = 'trigger' AND name = ?1"
	name := cascadeName(t.Updates.Name)
	create := cascadeDDL(t.Updates.Name, t.Entity, t.ReferenceOperands())
	found, err := holds(ctx, db, named, name)
	if err == nil && !found {
		x.warn("DOCUMENT_WITHOUT_CASCADE", subject.name,
			fmt.Sprintf("%s: a program with foreign keys off leaves the document of a deleted row for the next row with its key", subject),
			create)
	}
	if !found || !t.HasLooseReference() {
		return err
	}
	isLoose, err := holds(ctx, db, named+" AND tbl_name = ?2 COLLATE NOCASE AND sql NOT LIKE '%COLLATE%BINARY%'", name, t.Entity.Table)
	if isLoose {
		x.warn("DOCUMENT_WITHOUT_CASCADE", subject.name,
			fmt.Sprintf("%s: the trigger %s lacks COLLATE BINARY, so it can delete the document of a row whose key differs only in spelling", subject, name),
			fmt.Sprintf("once no earlier release is running, run this with any additions of your own: DROP TRIGGER %s; %s", sqltext.Quote(name), create))
	}
	return err
}

func indexDDL(name row.Name, engine row.Engine, columns []string) string {
	dialect := sqldialect.Of(engine)
	return dialect.ForUsers(fmt.Sprintf("CREATE INDEX %s (%s);", dialect.IndexOn(name, name.Table+"_document"), quoteAll(columns)))
}

func enableRowSecurity(name row.Name) string {
	return "ALTER TABLE " + sqltext.QuoteTable(name) + " ENABLE ROW LEVEL SECURITY;"
}

// holds reports whether a statement returns a row. It must select one column of text.
func holds(ctx context.Context, db feed.Database, sql string, args ...any) (bool, error) {
	found, err := selectTexts(ctx, db, sql, args...)
	return len(found) > 0, err
}

// selectTexts runs a statement whose result has one column of text.
func selectTexts(ctx context.Context, db feed.Database, sql string, args ...any) ([]row.Row, error) {
	return sqldialect.Latest{DB: db}.Select(ctx, sqldialect.TextQuery(db.Engine(), row.Name{}, sql, args...))
}

// isSupabase reports whether the database has the roles through which Supabase's API serves tables.
func isSupabase(ctx context.Context, db feed.Database) bool {
	if !sqldialect.Of(db.Engine()).RowSecurity {
		return false
	}
	found, err := holds(ctx, db, `SELECT '' FROM pg_roles, pg_namespace WHERE rolname = 'anon' AND nspname = 'auth'`)
	return found && err == nil
}

func (x *examination) updatesTable(ctx context.Context, db feed.Database, subject declaration, doc config.Document, t documents.Tables) error {
	name := t.Updates.Name
	x.passed("%s: table %s", subject, name)
	if err := x.documentIndexes(ctx, subject, doc, t); err != nil {
		return err
	}
	x.reusedKeys(subject, t.Entity)
	switch db.Engine() {
	case row.PostgreSQL:
	case row.SQLite:
		return x.documentCascade(ctx, db, subject, t)
	case row.MySQL:
		x.documentGrantsInMySQL(ctx, subject, doc, t)
		return nil
	default:
		return sqldialect.Unknown(db.Engine())
	}
	return x.documentGrants(ctx, db, subject, doc, t)
}

func (x *examination) documentGrants(ctx context.Context, db feed.Database, subject declaration, doc config.Document, t documents.Tables) error {
	type grant struct {
		privilege, test string
		table           row.Name
		args            []any
	}
	grants := []grant{
		{"INSERT", "has_column_privilege($1, 'data', 'INSERT')", t.Updates.Name, nil},
		{"DELETE", "has_table_privilege($1, 'DELETE')", t.Updates.Name, nil},
	}
	inserted := t.Mapped
	if doc.Options().Notifies() {
		inserted = slices.Concat(inserted, []string{"actor", "notified"})
	}
	for _, column := range inserted {
		grants = append(grants, grant{"INSERT (" + sqltext.Quote(column) + ")", "has_column_privilege($1, $2, 'INSERT')", t.Updates.Name, []any{column}})
	}
	if doc.Touch != "" {
		grants = append(grants, grant{"UPDATE (" + sqltext.Quote(doc.Touch) + ")", "has_column_privilege($1, $2, 'UPDATE')", t.Entity.Name, []any{doc.Touch}})
	}
	for _, g := range grants {
		lacking, err := selectTexts(ctx, db, "SELECT current_user::text WHERE NOT "+g.test, append([]any{sqltext.QuoteTable(g.table)}, g.args...)...)
		if err != nil {
			return err
		}
		if len(lacking) > 0 {
			fix := fmt.Sprintf("GRANT %s ON %s TO %s", g.privilege, sqltext.QuoteTable(g.table), sqltext.Quote(lacking[0][0].Text()))
			x.fail("DOCUMENT_GRANT_MISSING", subject.name,
				fmt.Sprintf("%s: Tidewire's role lacks %s on %s", subject, g.privilege, g.table),
				fix)
		}
	}
	return nil
}

func (x *examination) documentGrantsInMySQL(ctx context.Context, subject declaration, doc config.Document, t documents.Tables) {
	db, ok := feed.As[*mysql.Database](x.db)
	if !ok {
		return
	}
	rights := map[row.Name][]string{t.Updates.Name: {"INSERT", "DELETE"}}
	if doc.Touch != "" {
		rights[t.Entity.Name] = []string{"UPDATE"}
	}
	ofKeys := db.CheckWrites(ctx, nil) // Documents keep no idempotency keys.
	for _, f := range db.CheckWrites(ctx, rights) {
		if !slices.Contains(ofKeys, f) {
			x.fail("DOCUMENT_GRANT_MISSING", subject.name, fmt.Sprintf("%s: %s", subject, f.Cause), f.Fix)
		}
	}
}
