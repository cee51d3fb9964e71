package checks

import (
	"context"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/survey"
)

const mixedUpKeys = "so your own conditions and triggers can give one user the rows of another, whose key differs only in case or trailing spaces"

// referenceCollations examines the foreign keys from and to the tables of entities.
func (x *examination) referenceCollations(ctx context.Context) {
	switch x.db.Engine() {
	case row.PostgreSQL:
		x.postgresReferenceCollations(ctx)
	case row.SQLite:
		x.sqliteReferenceCollations(ctx)
	case row.MySQL: // Both columns of a foreign key must have the same collation.
	default:
		x.failDatabase(sqldialect.Unknown(x.db.Engine()))
	}
}

func (x *examination) sqliteReferenceCollations(ctx context.Context) {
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
	var names []row.Name
	for _, t := range tables.Tables {
		if t.Def != nil {
			names = append(names, t.Name)
		}
	}
	keys, err := sqldialect.Of(x.db.Engine()).ForeignKeys(ctx, sqldialect.Latest{DB: x.db}, names)
	if err != nil {
		x.failDatabase(err)
		return
	}
	for _, from := range tables.Tables {
		for _, key := range keys[from.Name] {
			if to := tables.Find(key.Target); to != nil && to.Def != nil && (hasEntity(from) || hasEntity(to)) {
				x.referenceCollation(from.Def, to.Def, key)
			}
		}
	}
}

// surveyIfCollated returns no tables unless one declares a collation.
func surveyIfCollated(ctx context.Context, db feed.Database) (*survey.Database, error) {
	surveyor, canSurvey := feed.As[survey.Surveyor](db)
	if !canSurvey {
		return &survey.Database{}, nil
	}
	isCollated, err := holds(ctx, db, "SELECT '' FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB '_tidewire_*' AND sql LIKE '%COLLATE%'")
	if !isCollated {
		return &survey.Database{}, err
	}
	return surveyor.Survey(ctx, "", func(int, int) {})
}

// referenceCollation warns of a foreign key whose columns can match several rows.
func (x *examination) referenceCollation(from, to *row.Table, key sqlinfo.ForeignKey) {
	collations := map[string]row.Collation{}
	var columns, loose []string
	for i, target := range key.Targets {
		own, referred := from.Column(key.Columns[i]), to.Column(target)
		if own < 0 || referred < 0 { // A migration has come between the reads.
			return
		}
		collation := from.Columns[own].Type.Collation
		if (collation == row.NoCase || collation == row.RTrim) && to.Columns[referred].Type.Affinity != row.AffinityInteger {
			collations[target] = collation
			columns = append(columns, from.Table+"."+key.Columns[i])
			loose = append(loose, strings.ToUpper(collation.String()))
		}
	}
	if len(loose) == 0 || key.FindsOneRowUnder(collations) {
		return
	}
	subject := fmt.Sprintf("%s (%s)", from.Table, strings.Join(key.Columns, ", "))
	// A unique index under that collation would end the finding too, but it is no safe advice: an
	// INSERT OR REPLACE of one spelling would then delete the row with the other.
	x.warn("REFERENCE_COLLATION", subject,
		fmt.Sprintf("%s can match several rows of %s under %s, %s", subject, to.Table, loose[0], mixedUpKeys),
		fmt.Sprintf(`give %s the collation of the key, as "References that ignore case" in docs/operations/sqlite.md describes; `+
			"PRAGMA foreign_key_check lists the rows whose value is misspelled", strings.Join(columns, " and ")))
}
