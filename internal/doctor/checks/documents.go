package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/storage/mysql"
)

// documents proposes the table that a declaration lacks, or checks the one that it has.
func (x *examination) documents(ctx context.Context) {
	for i, doc := range x.cfg.Documents {
		subject := listed("documents", i, doc.Pattern)
		tables, err := server.DescribeDocument(ctx, x.node, x.db, doc)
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
	if dialect.OptionalCascades { // There, a trigger and a foreign key cannot name a schema.
		table, target = sqltext.Quote(name.Table), sqltext.Quote(entity.Name.Table)
	}
	lines := []string{"CREATE TABLE " + table + " (", "  id " + dialect.GeneratedKey + ","}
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
	if !entity.ExactKey.Any() {
		target += " (" + quoteAll(targets) + ")"
	}
	lines = append(lines,
		"  data "+dialect.Binary+" NOT NULL,",
		fmt.Sprintf("  FOREIGN KEY (%s) REFERENCES %s ON DELETE CASCADE);", quoteAll(columns), target),
		indexDDL(name, entity.Engine, slices.Concat(columns, mapped)))
	if o.Notifies() {
		lines = append(lines, documents.QueueIndexDDL(name, entity.Engine, slices.Concat(columns, mapped)))
	}
	if dialect.OptionalCascades {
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
	name := cascadeName(t.Updates.Name)
	create := cascadeDDL(t.Updates.Name, t.Entity, t.ReferenceOperands())
	state, err := sqldialect.Of(db.Engine()).CascadeTrigger(ctx, sqldialect.Latest{DB: db}, name, t.Entity.Name)
	if err == nil && state == sqldialect.TriggerMissing {
		x.warn("DOCUMENT_WITHOUT_CASCADE", subject.name,
			fmt.Sprintf("%s: a program with foreign keys off leaves the document of a deleted row for the next row with its key", subject),
			create)
	}
	if state == sqldialect.TriggerIgnoresSpelling && t.HasLooseReference() {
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

// isSupabase reports whether the database has the roles through which Supabase's API serves tables.
func isSupabase(ctx context.Context, db feed.Database) bool {
	found, err := sqldialect.Of(db.Engine()).IsSupabase(ctx, sqldialect.Latest{DB: db})
	return found && err == nil
}

func (x *examination) updatesTable(ctx context.Context, db feed.Database, subject declaration, doc config.Document, t documents.Tables) error {
	name := t.Updates.Name
	x.passed("%s: table %s", subject, name)
	if err := x.documentIndexes(ctx, subject, doc, t); err != nil {
		return err
	}
	x.reusedKeys(subject, t.Entity)
	if err := x.documentCascade(ctx, db, subject, t); err != nil {
		return err
	}
	if err := x.touchUnit(ctx, subject, doc, t.Entity); err != nil {
		return err
	}
	x.documentGrantsInMySQL(ctx, subject, doc, t)
	return x.documentGrants(ctx, db, subject, doc, t)
}

// touchUnit reports a touch column of numbers that cannot be set, because nothing shows its unit.
func (x *examination) touchUnit(ctx context.Context, subject declaration, doc config.Document, t *row.Table) error {
	if doc.Touch == "" || !timeformat.NeedsUnit(t.Columns[t.Column(doc.Touch)]) {
		return nil
	}
	c := t.Columns[t.Column(doc.Touch)]
	unit, err := timeformat.Unit(ctx, sqldialect.Latest{DB: x.db}, t, c)
	if unit == "" && err == nil {
		problem := fmt.Sprintf("%s: touch is not set, because %s", subject, timeformat.UnknownUnit(t, c))
		x.warn("DOCUMENT_TOUCH_WITHOUT_UNIT", subject.name, problem, documents.UnitFix)
	}
	return err
}

func (x *examination) documentGrants(ctx context.Context, db feed.Database, subject declaration, doc config.Document, t documents.Tables) error {
	// grant is a privilege, with the words of the GRANT that gives it.
	type grant struct {
		words string
		sqldialect.Privilege
	}
	onColumn := func(command string, table row.Name, column string) grant {
		words := command + " (" + sqltext.Quote(column) + ")"
		return grant{words, sqldialect.Privilege{Command: command, Table: table, Column: column}}
	}
	grants := []grant{
		{"INSERT", sqldialect.Privilege{Command: "INSERT", Table: t.Updates.Name, Column: "data"}},
		{"DELETE", sqldialect.Privilege{Command: "DELETE", Table: t.Updates.Name}},
	}
	inserted := t.Mapped
	if doc.Options().Notifies() {
		inserted = slices.Concat(inserted, []string{"actor", "notified"})
	}
	for _, column := range inserted {
		grants = append(grants, onColumn("INSERT", t.Updates.Name, column))
	}
	if doc.Touch != "" {
		grants = append(grants, onColumn("UPDATE", t.Entity.Name, doc.Touch))
	}
	for _, g := range grants {
		role, err := sqldialect.Of(db.Engine()).RoleLacking(ctx, sqldialect.Latest{DB: db}, g.Privilege)
		if err != nil {
			return err
		}
		if role != "" {
			fix := fmt.Sprintf("GRANT %s ON %s TO %s", g.words, sqltext.QuoteTable(g.Table), sqltext.Quote(role))
			x.fail("DOCUMENT_GRANT_MISSING", subject.name,
				fmt.Sprintf("%s: Tidewire's role lacks %s on %s", subject, g.words, g.Table),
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
