package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
)

// scanTimeout bounds the search for unreadable rows in one table.
const scanTimeout = 5 * time.Second

func (x *examination) documentRows(ctx context.Context) {
	for i, doc := range x.cfg.Documents {
		// A table that does not fit has its own finding.
		if tables, err := server.DescribeDocument(ctx, x.node, x.db, doc); err == nil {
			subject := listed("documents", i, doc.Pattern)
			x.unreadableRows(ctx, x.db, subject, tables)
			x.misspelledEdits(ctx, subject, tables)
		}
	}
}

// misspelledEdits reports the edits that match a row only under their own column's collation.
func (x *examination) misspelledEdits(ctx context.Context, subject declaration, t documents.Tables) {
	if deadline, isLimited := ctx.Deadline(); isLimited {
		// A large table must leave time for the other checks.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/3)
		defer cancel()
	}
	if !t.HasLooseReference() || hasValidForeignKeys(ctx, x.db, t.Updates.Name) {
		return
	}
	found, err := documents.FindMisspelled(ctx, x.db, t)
	if err != nil {
		x.warn("DOCUMENT_KEY_SPELLING", subject.name,
			fmt.Sprintf("%s: %s could not be searched for keys in another spelling: %v", subject, t.Updates.Name, err),
			server.TimeLimitFix)
	}
	for _, m := range found {
		fix := "unless they are those of a deleted row, run " + m.Update
		if m.Update == "" {
			fix = "several rows match; unless the edits are those of a deleted row, give them the key of their own"
		}
		x.warn("DOCUMENT_KEY_SPELLING", subject.name,
			fmt.Sprintf("%s: the edits of %s are in no document, because %s has that key only in another spelling", subject, m.Key, t.Entity.Name),
			fix)
	}
}

// hasValidForeignKeys reports whether the database is known to have checked all rows of a table.
func hasValidForeignKeys(ctx context.Context, db feed.Database, table row.Name) bool {
	keys, err := sqldialect.Of(db.Engine()).ForeignKeys(ctx, sqldialect.Latest{DB: db}, []row.Name{table})
	return err == nil && !slices.ContainsFunc(keys[table], func(k sqlinfo.ForeignKey) bool { return !k.Enforced })
}

// unreadableRows finds the rows that an import has left in another format.
func (x *examination) unreadableRows(ctx context.Context, db feed.Database, subject declaration, t documents.Tables) {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	scan, err := documents.ScanTable(ctx, db, t)
	for _, u := range scan.Unreadable {
		var document []string
		for i, column := range t.Identity() {
			document = append(document, fmt.Sprintf("%s = %v", column, u.Document[i]))
		}
		x.warn("DOCUMENT_UNREADABLE", subject.name,
			fmt.Sprintf("%s: row %v of %s (%s, %d bytes) is not a Yjs update, and can keep its document from opening: %v",
				subject, u.ID, t.Updates.Name, strings.Join(document, ", "), u.Bytes, u.Cause),
			"convert such a row to update format v1, as Y.convertUpdateFormatV2ToV1 does, or delete it; find it by its document and size, since its id can change")
	}
	switch {
	case len(scan.Unreadable) > 0: // They are reported above.
	case scan.Partial || err != nil && ctx.Err() != nil:
		x.passed("%s: the first %d rows are Yjs updates; the others were not read", subject, scan.Rows)
	case err != nil:
		x.warn("DOCUMENT_UNREADABLE", subject.name,
			fmt.Sprintf("%s: the rows of %s could not be read: %v", subject, t.Updates.Name, err),
			"let Tidewire's role read the table")
	}
}

// documentIndexes warns of the reads of a table of edits that no index serves.
func (x *examination) documentIndexes(ctx context.Context, subject declaration, doc config.Document, t documents.Tables) error {
	name, engine := t.Updates.Name, t.Updates.Engine
	indexes, err := sqldialect.Of(engine).Indexes(ctx, sqldialect.Latest{DB: x.db}, name)
	if err != nil {
		return err
	}
	findsDocument := func(i sqlinfo.Index) bool { return i.IsWhole() && slices.Contains(t.Reference, i.Columns[0].Name) }
	if !slices.ContainsFunc(indexes, findsDocument) {
		x.warn("DOCUMENT_WITHOUT_INDEX", subject.name,
			fmt.Sprintf("%s: opening a document reads all of %s", subject, name),
			indexDDL(name, engine, t.Identity()))
	}
	findsChanged := func(i sqlinfo.Index) bool {
		return i.Partial && !i.Invalid || sqldialect.Of(engine).NoPartialIndexes && i.Columns[0].Name == "notified"
	}
	if doc.Options().Notifies() && !slices.ContainsFunc(indexes, findsChanged) {
		x.warn("DOCUMENT_WITHOUT_INDEX", subject.name,
			fmt.Sprintf("%s: the changed webhook reads all of %s each second", subject, name),
			documents.QueueIndexDDL(name, engine, t.Identity()))
	}
	return nil
}

// reusedKeys points out an integer key that the database does not keep from coming back. An editor
// that still has a deleted row's document would send its text to the next row with that key.
func (x *examination) reusedKeys(subject declaration, entity *row.Table) {
	key := entity.Columns[entity.Key[0]]
	isInteger := key.Type.Kind == row.Int || key.Type.Affinity == row.AffinityInteger
	if len(entity.Key) > 1 || !isInteger || key.Default != "" || key.Computed || slices.Contains(x.undated, subject.name) {
		return
	}
	x.hint("KEY_REUSED", subject.name,
		fmt.Sprintf("%s: if a key of %s is ever used again during an outage, an open editor or a copy on a device can send the deleted row's text to the new one", subject, entity.Name),
		"to rule that out, "+sqldialect.Of(entity.Engine).KeyAdvice)
}
