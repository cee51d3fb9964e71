package rowscan

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

const sqliteMoment = `SELECT CAST(def AS TEXT), CAST((SELECT max(id) FROM main._tidewire_changes) AS TEXT)
	FROM main._tidewire_tables WHERE name = ?1`

// logIsWhole selects a row if the log has everything behind an entry. A migration that is undone
// keeps the layout, although its table may have been without triggers.
const logIsWhole = `SELECT '' WHERE ?1 BETWEEN (SELECT min(id) - 1 FROM main._tidewire_changes) AND (SELECT max(id) FROM main._tidewire_changes)
	AND NOT EXISTS (SELECT 1 FROM main._tidewire_changes WHERE id > ?1 AND op = ?2 AND v0 = ?3)`

type sqliteHistory struct {
	snapshot feed.Snapshot
	after    int64
}

func sqliteSince(ctx context.Context, s feed.Snapshot, then Moment) (History, error) {
	after, err := strconv.ParseInt(then.At, 10, 64)
	if err != nil {
		return nil, ErrUnknown
	}
	whole, err := texts(ctx, s, row.SQLite, 1, logIsWhole, after, int64(sqlitelog.OpCut), sqlitelog.UndoneMigration)
	if err != nil {
		return nil, err
	}
	if len(whole) == 0 {
		return nil, ErrUnknown
	}
	return sqliteHistory{s, after}, nil
}

func (h sqliteHistory) Written(ctx context.Context, in Keyed, limit int) ([]row.Row, error) {
	result, _ := Project(in.Table, in.Key)
	var cells []string
	for _, k := range in.Key {
		// An update has the old row, and then the new one.
		cells = append(cells, fmt.Sprintf("iif(op = %d, v%d, v%d)", sqlitelog.OpUpdate, len(in.Table.Columns)+k, k))
	}
	sql := fmt.Sprintf(`SELECT DISTINCT %s FROM main._tidewire_changes
		WHERE def = (SELECT def FROM main._tidewire_tables WHERE name = ?1) AND id > ?2 AND op IN (%d, %d) LIMIT %d`,
		strings.Join(cells, ", "), sqlitelog.OpInsert, sqlitelog.OpUpdate, limit)
	return h.snapshot.Select(ctx, feed.Select{Table: result, SQL: sql, Args: []any{in.Table.Table, h.after}})
}

func (sqliteHistory) RulesOutUnseenDeletion(context.Context, []row.Value) (bool, error) {
	return true, nil
}
