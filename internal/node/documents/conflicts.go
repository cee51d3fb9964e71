package documents

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// CodeShared is the code of the findings of [FindConflicts].
const CodeShared = "DOCUMENT_SHARED"

// Declared is a declaration as [FindConflicts] needs it.
type Declared struct {
	Pattern string
	Options
	// Key has the columns of the entity's primary key. It is nil if they are not known.
	Key []string
}

// FindConflicts returns the mistakes by which different names of one declaration lead to one stored
// document: it shares a table with an earlier one, or has a part which does not identify the
// document. Each fix keeps what is stored. See also [Declared.Undecided].
func FindConflicts(engine row.Engine, earlier []Declared, d Declared) (found []finding.Finding) {
	add := func(problem, fix string) {
		found = append(found, finding.Finding{Code: CodeShared, Severity: finding.Critical, Subject: d.Pattern, Message: problem, Fix: fix})
	}
	if first := slices.IndexFunc(earlier, func(o Declared) bool { return sameTable(engine, o.Updates, d.Updates) }); first >= 0 {
		add(fmt.Sprintf("the table %s also stores %q, so the names of both patterns can lead to one document", d.Updates, earlier[first].Pattern),
			fmt.Sprintf("leave %s to the pattern whose rules should protect it, which keeps all that is stored; remove the other, or give it a new table, and copy the rows that it should start with", d.Updates))
	}
	for _, s := range segmentsOf(d.Pattern) {
		if s.wildcard {
			add("names that differ only at the wildcard are one document",
				"replace the wildcard by a fixed word, which keeps all that is stored, or by a placeholder that is listed in columns")
			break
		}
	}
	for _, name := range d.unstored() {
		add(fmt.Sprintf("{%s} is not in the primary key of entity %q, so names that differ only in it are one document", name, d.Row.Entity),
			fmt.Sprintf("remove {%[1]s} from the pattern, which keeps all that is stored; or, for several documents in a row, run %[2]s and set columns: {%[1]s: %[1]s}, "+
				"after which the stored document is the one whose {%[1]s} is main", name, addColumnDDL(engine, row.ParseName(engine, d.Updates), name)))
	}
	return found
}

// addColumnDDL returns the statement that gives a table a mapped column and keeps its rows.
func addColumnDDL(engine row.Engine, table row.Name, column string) string {
	const format = "ALTER TABLE %s ADD COLUMN %s %s NOT NULL DEFAULT 'main';"
	dialect := sqldialect.Of(engine)
	return dialect.ForUsers(fmt.Sprintf(format, sqltext.QuoteTable(table), sqltext.Quote(column), cmp.Or(dialect.KeyText, "text")))
}

func sameTable(engine row.Engine, a, b string) bool {
	x, y := row.ParseName(engine, a).String(), row.ParseName(engine, b).String()
	return x == y || sqldialect.Of(engine).FoldsNames && strings.EqualFold(x, y)
}

// unlisted returns the placeholders that neither row.key nor columns mentions. They are right only
// if they have the names of key columns.
func (d Declared) unlisted() []string {
	listed := slices.AppendSeq(slices.Collect(maps.Values(d.Row.Key)), maps.Values(d.Columns))
	return slices.DeleteFunc(placeholdersOf(d.Pattern), func(name string) bool { return slices.Contains(listed, name) })
}

// unstored returns the placeholders that are known to be in neither the key nor a mapped column.
func (d Declared) unstored() []string {
	if d.Key == nil {
		return nil
	}
	names := d.unlisted()
	for _, column := range d.Key {
		if !slices.Contains(placeholdersOf(d.Pattern), d.placeholderOf(column)) {
			return nil // The row guard reports the missing placeholder, which may be one of these.
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name == d.placeholderOf(column) })
	}
	return names
}

// Undecided returns the placeholders of which only the database can tell whether they are in the
// key. A single one must be, because every key has a column.
func (d Declared) Undecided() []string {
	names := d.unlisted()
	if d.Key != nil || len(names)+len(d.Row.Key) <= 1 {
		return nil
	}
	return names
}

// Conflicts returns those of the present declarations. It does not wait for the database.
func (s *Service) Conflicts() (found []finding.Finding) {
	var all []Declared
	for _, d := range s.declarations() {
		declared := Declared{Pattern: d.pattern, Options: d.Options}
		if key := d.entityKey.Load(); key != nil {
			declared.Key = *key
		}
		found = append(found, FindConflicts(s.cfg.Database.Engine(), all, declared)...)
		all = append(all, declared)
	}
	return found
}

// logConflicts logs the conflicts that are not among those already logged, and returns the present
// ones. They can appear after the start, by a reload or when the database becomes available.
func (s *Service) logConflicts(logged []finding.Finding) []finding.Finding {
	present := s.Conflicts()
	for _, c := range present {
		if !slices.Contains(logged, c) {
			s.cfg.Logger.Error("different names lead to one document; users must pass the rules of all its patterns",
				"code", c.Code, "pattern", c.Subject, "reason", c.Message, "fix", c.Fix)
		}
	}
	return present
}
