package checks

import (
	"context"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

const mixedUpKeys = "so your own conditions and triggers can give one user the rows of another, whose key differs only in case or trailing spaces"

// referenceCollations examines the foreign keys from and to the tables of entities.
func (x *examination) referenceCollations(ctx context.Context) {
	if len(x.cfg.Entities) > 0 {
		x.referencesLooseByType(ctx)
		x.referencesLooseByCollation(ctx)
	}
}

// referencesLooseByType reports the loose references that the catalog itself can find.
func (x *examination) referencesLooseByType(ctx context.Context) {
	found, err := sqldialect.Of(x.db.Engine()).LooseReferences(ctx, sqldialect.Latest{DB: x.db})
	if err != nil {
		x.failDatabase(err)
		return
	}
	hasEntity := map[row.Name]bool{}
	for _, e := range x.cfg.Entities {
		hasEntity[row.ParseName(x.db.Engine(), e.From)] = true
	}
	for _, loose := range found {
		if hasEntity[loose.From] || hasEntity[loose.To] {
			x.warnOfLooseReference(loose)
		}
	}
}

func (x *examination) warnOfLooseReference(loose sqldialect.LooseReference) {
	subject := fmt.Sprintf("%s (%s)", loose.From, loose.Column)
	x.warn("REFERENCE_COLLATION", subject,
		fmt.Sprintf("%s can match several rows of %s, %s", subject, loose.To, mixedUpKeys),
		fmt.Sprintf("give the column the type and collation of the key, which locks the table and may rewrite it: ALTER TABLE %s ALTER %s TYPE %s;",
			sqltext.QuoteTable(loose.From), sqltext.Quote(loose.Column), loose.KeyType))
}

// referencesLooseByCollation reports those that only the descriptions of both tables show.
func (x *examination) referencesLooseByCollation(ctx context.Context) {
	tables, err := surveyIfCollated(ctx, x.db)
	if err != nil {
		x.failDatabase(err)
		return
	}
	if len(tables.Tables) == 0 {
		return
	}
	ofEntities := map[string]bool{}
	for _, e := range x.cfg.Entities {
		ofEntities[strings.ToLower(row.ParseName(x.db.Engine(), e.From).Table)] = true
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
	isCollated, err := sqldialect.Of(db.Engine()).DeclaresCollations(ctx, sqldialect.Latest{DB: db})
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
		fmt.Sprintf(`give %s the collation of the key, as "References that ignore case" in spec/databases.md describes; `+
			"PRAGMA foreign_key_check lists the rows whose value is misspelled", strings.Join(columns, " and ")))
}
