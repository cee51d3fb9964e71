package checks

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// looseCollations are those under which SQLite takes different texts for equal.
var looseCollations = map[row.Collation]string{row.NoCase: "NOCASE", row.RTrim: "RTRIM"}

const mixedUpKeys = "so your own conditions and triggers can give one user the rows of another, whose key differs only in case or trailing spaces"

// uniqueUnderSQL finds an index by which at most one row of a table matches a reference. Its second
// argument maps the referenced columns to their loose collations in the reference, or to "".
const uniqueUnderSQL = `SELECT '' FROM pragma_index_list(?1) i WHERE i."unique" AND NOT i.partial AND NOT EXISTS (
	SELECT 1 FROM pragma_index_xinfo(i.name) c WHERE c.key AND NOT EXISTS (
		SELECT 1 FROM json_each(?2) target WHERE target.key = c.name AND target.value IN ('', upper(c.coll))))`

// referenceCollations examines SQLite's foreign keys from and to the tables of entities.
func (x *examination) referenceCollations(ctx context.Context) {
	tables, err := surveyIfCollated(ctx, x.db)
	if err != nil {
		x.failDatabase(err)
		return
	}
	ofEntities := map[string]bool{}
	for _, e := range x.cfg.Entities {
		ofEntities[strings.ToLower(row.ParseName(row.SQLite, e.From).Table)] = true
	}
	hasEntity := func(t *survey.Table) bool { return ofEntities[strings.ToLower(t.Table)] }
	for _, from := range tables.Tables {
		if from.Def == nil {
			continue
		}
		for _, key := range from.ForeignKeys {
			to := tables.Find(key.Name)
			if to == nil || to.Def == nil || !hasEntity(from) && !hasEntity(to) {
				continue
			}
			if err := x.referenceCollation(ctx, from.Def, to.Def, key); err != nil {
				x.failDatabase(err)
				return
			}
		}
	}
}

// surveyIfCollated returns no tables unless the database is SQLite, and one declares a collation.
func surveyIfCollated(ctx context.Context, db feed.Database) (*survey.Database, error) {
	surveyor, canSurvey := feed.As[survey.Surveyor](db)
	if !canSurvey || db.Engine() != row.SQLite {
		return &survey.Database{}, nil
	}
	isCollated, err := holds(ctx, db, "SELECT '' FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB '_tidewire_*' AND sql LIKE '%COLLATE%'")
	if !isCollated {
		return &survey.Database{}, err
	}
	return surveyor.Survey(ctx, "", func(int, int) {})
}

// referenceCollation warns of a foreign key whose columns can match several rows.
func (x *examination) referenceCollation(ctx context.Context, from, to *row.Table, key survey.ForeignKey) error {
	collations := map[string]string{}
	var columns, loose []string
	for i, target := range key.Targets {
		collation := looseCollations[from.Columns[from.Column(key.Columns[i])].Type.Collation]
		if to.Columns[to.Column(target)].Type.Affinity == row.AffinityInteger {
			collation = ""
		}
		collations[target] = collation
		if collation != "" {
			columns = append(columns, from.Table+"."+key.Columns[i])
			loose = append(loose, collation)
		}
	}
	if len(loose) == 0 {
		return nil
	}
	encoded, err := json.Marshal(collations)
	if err != nil {
		return err
	}
	if isUnique, err := holds(ctx, x.db, uniqueUnderSQL, to.Table, string(encoded)); isUnique || err != nil {
		return err
	}
	subject := fmt.Sprintf("%s (%s)", from.Table, strings.Join(key.Columns, ", "))
	// A unique index under that collation would end the finding too, but it is no safe advice: an
	// INSERT OR REPLACE of one spelling would then delete the row with the other.
	x.warn("REFERENCE_COLLATION", subject,
		fmt.Sprintf("%s can match several rows of %s under %s, %s", subject, to.Table, loose[0], mixedUpKeys),
		fmt.Sprintf(`give %s the collation of the key, as "References that ignore case" in docs/operations/sqlite.md describes; `+
			"PRAGMA foreign_key_check lists the rows whose value is misspelled", strings.Join(columns, " and ")))
	return nil
}
