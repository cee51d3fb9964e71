package checks

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// scanTimeout bounds the search for unreadable rows in one table.
const scanTimeout = 5 * time.Second

func (x *examination) documentRows(ctx context.Context) {
	for i, doc := range x.cfg.Documents {
		// A table that does not fit has its own finding.
		if tables, err := server.DescribeDocument(ctx, x.db, x.cfg, doc); err == nil {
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

// hasValidForeignKeys reports whether PostgreSQL is known to have checked all rows of a table.
func hasValidForeignKeys(ctx context.Context, db feed.Database, table row.Name) bool {
	if db.Engine() != row.PostgreSQL {
		return false
	}
	const unchecked = "SELECT '' FROM pg_constraint WHERE conrelid = $1::regclass AND contype = 'f' AND NOT convalidated"
	found, err := holds(ctx, db, unchecked, sqltext.QuoteTable(table))
	return !found && err == nil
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

// partialIndexSQL finds an index of some of a table's rows.
var partialIndexSQL = map[row.Engine]string{
	row.PostgreSQL: `SELECT '' FROM pg_index WHERE indrelid = $1::regclass AND indisvalid AND indpred IS NOT NULL`,
	row.SQLite:     `SELECT '' FROM pragma_index_list(?1) WHERE partial`,
}

func (x *examination) queueIndex(ctx context.Context, db feed.Database, subject declaration, table string, t documents.Tables) error {
	indexed, err := holds(ctx, db, partialIndexSQL[db.Engine()], table)
	if err == nil && !indexed {
		x.warn("DOCUMENT_WITHOUT_INDEX", subject.name,
			fmt.Sprintf("%s: the changed webhook reads all of %s each second", subject, t.Updates.Name),
			documents.QueueIndexDDL(t.Updates.Name, db.Engine(), t.Identity()))
	}
	return err
}

// reusedKeys points out an integer key that the database does not keep from coming back. An editor
// that still has a deleted row's document would send its text to the next row with that key.
func (x *examination) reusedKeys(ctx context.Context, db feed.Database, subject declaration, entity *row.Table) error {
	key := entity.Columns[entity.Key[0]]
	isInteger := key.Type.Kind == row.Int || key.Type.Affinity == row.AffinityInteger
	if len(entity.Key) > 1 || !isInteger || key.Default != "" || key.Computed {
		return nil
	}
	fix := "let a sequence generate the key"
	if db.Engine() == row.SQLite {
		if counts, err := hasAutoincrement(ctx, db, entity.Name.Table); err != nil || counts {
			return err
		}
		fix = "declare the key INTEGER PRIMARY KEY AUTOINCREMENT"
	}
	x.hint("KEY_REUSED", subject.name,
		fmt.Sprintf("%s: if a key of %s is ever used again during an outage, an open editor or a copy on a device can send the deleted row's text to the new one", subject, entity.Name),
		"to rule that out, "+fix)
	return nil
}

// hasAutoincrement knows of a table only after its first insert.
func hasAutoincrement(ctx context.Context, db feed.Database, table string) (bool, error) {
	exists, err := holds(ctx, db, "SELECT '' FROM sqlite_schema WHERE name = 'sqlite_sequence'")
	if err != nil || !exists {
		return false, err
	}
	return holds(ctx, db, "SELECT '' FROM sqlite_sequence WHERE name = ?1 COLLATE NOCASE", table)
}
