package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/node/documents"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// scanTimeout bounds the search for unreadable rows in one table.
const scanTimeout = 5 * time.Second

// unreadableRows finds the rows that an import has left in another format.
func (d *doctor) unreadableRows(ctx context.Context, db feed.Database, subject string, t documents.Tables) {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	scan, err := documents.ScanTable(ctx, db, t)
	for _, u := range scan.Unreadable {
		var document []string
		for i, column := range t.Identity() {
			document = append(document, fmt.Sprintf("%s = %v", column, u.Document[i]))
		}
		d.say("warn", "%s: row %v of %s (%s, %d bytes) is not a Yjs update, and can keep its document from opening: %v",
			subject, u.ID, t.Updates.Name, strings.Join(document, ", "), u.Bytes, u.Cause)
	}
	switch {
	case len(scan.Unreadable) > 0:
		d.say("", "fix: convert such a row to update format v1, as Y.convertUpdateFormatV2ToV1 does, or delete it; find it by its document and size, since its id can change")
	case scan.Partial || err != nil && ctx.Err() != nil:
		d.say("ok", "%s: the first %d rows are Yjs updates; the others were not read", subject, scan.Rows)
	case err != nil:
		d.say("warn", "%s: the rows of %s could not be read: %v", subject, t.Updates.Name, err)
	}
}

// partialIndexSQL finds an index of some of a table's rows.
var partialIndexSQL = map[row.Engine]string{
	row.PostgreSQL: `SELECT '' FROM pg_index WHERE indrelid = $1::regclass AND indisvalid AND indpred IS NOT NULL`,
	row.SQLite:     `SELECT '' FROM pragma_index_list(?1) WHERE partial`,
}

func (d *doctor) queueIndex(ctx context.Context, db feed.Database, subject, table string, t documents.Tables) error {
	indexed, err := holds(ctx, db, partialIndexSQL[db.Engine()], table)
	if err == nil && !indexed {
		d.say("warn", "%s: the changed webhook reads all of %s each second", subject, t.Updates.Name)
		d.say("", "fix: %s", documents.QueueIndexDDL(t.Updates.Name, db.Engine(), t.Identity()))
	}
	return err
}

// reusedKeys points out an integer key that the database does not keep from coming back. An editor
// that still has a deleted row's document would send its text to the next row with that key.
func (d *doctor) reusedKeys(ctx context.Context, db feed.Database, subject string, entity *row.Table) error {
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
	d.say("hint", "%s: if a key of %s is ever used again, an open editor or a copy on a device sends the deleted row's text to the new one; to rule that out, %s",
		subject, entity.Name, fix)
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
