package mysql

import (
	"context"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/outbox"
)

// isOwnTable selects the tables that Tidewire creates, in information_schema.
const isOwnTable = "(left(table_name, 10) = '_tidewire_')"

// Uninstall drops the tables that Tidewire has created, and returns the statements that it ran. It
// fails while committed events wait for the backend. Stop all servers first.
func (d *Database) Uninstall(ctx context.Context) (ran []string, err error) {
	listed, err := texts(ctx, d.pool, `SELECT table_name FROM information_schema.tables
		WHERE table_schema = database() AND `+isOwnTable+` ORDER BY table_name`)
	if err != nil {
		return nil, fmt.Errorf("mysql: uninstall: %w", err)
	}
	tables := slices.Concat(listed...)
	if slices.Contains(tables, eventTable) {
		waiting, err := texts(ctx, d.pool, "SELECT count(*) FROM "+eventTable)
		if err == nil && waiting[0][0] != "0" {
			err = outbox.Undelivered(eventTable, waiting[0][0])
		}
		if err != nil {
			return nil, fmt.Errorf("mysql: uninstall: %w", err)
		}
	}
	for _, table := range tables {
		drop := "DROP TABLE " + backticked(table)
		_, err := d.pool.ExecContext(ctx, drop)
		if number(err) == errTableDenied {
			return ran, fmt.Errorf("mysql: uninstall: %w; connect as an administrator, or run: %s;", err, d.grantSQL(ctx, []string{"DROP"}, table))
		}
		if err != nil {
			return ran, fmt.Errorf("mysql: uninstall: %w", err)
		}
		ran = append(ran, drop)
	}
	return ran, nil
}
