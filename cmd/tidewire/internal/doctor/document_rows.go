package doctor

import (
	"context"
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
		d.say("warn", "%s: row %v of %s is not a Yjs update, and can keep its document from opening: %v", subject, u.ID, t.Updates.Name, u.Cause)
	}
	switch {
	case len(scan.Unreadable) > 0:
		d.say("", "fix: convert such a row to update format v1, as Y.convertUpdateFormatV2ToV1 does, or delete it")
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
