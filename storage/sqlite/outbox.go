package sqlite

import (
	"context"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/outbox"
	"github.com/tidewire/tidewire/internal/db/row"
)

const (
	eventTable   = prefix + "events"
	locateEvents = `SELECT name FROM main.sqlite_schema WHERE name = '` + eventTable + `'`
)

// AtCommit implements [outbox.Tx].
func (tx *writeTx) AtCommit(sql string, args ...any) error {
	_, err := tx.queryTexts(sql, args...)
	return err
}

// Outbox returns the database's outbox.
func (w writes) Outbox() outbox.Database { return eventStore(w) }

// eventStore implements [outbox.Database].
type eventStore struct{ d *Database }

func (eventStore) Dialect() outbox.Dialect {
	// The clock has only milliseconds, so the rowid breaks ties.
	return outbox.Dialect{Now: "CAST(unixepoch('subsec') * 1000000 AS INTEGER)", Elements: "json_each(%s)", LimitIdle: "NULL", Order: "due, rowid"}
}

func (s eventStore) Locate(ctx context.Context) (outbox.Place, error) {
	found, err := s.Read(ctx, locateEvents)
	if len(found) == 0 {
		return outbox.Place{}, err
	}
	return outbox.Place{Table: eventTable}, err
}

func (s eventStore) Create(ctx context.Context) error {
	return s.d.Write(ctx, func(tx *Tx) error {
		found, err := tx.Query(locateEvents)
		if err == nil && len(found) == 0 {
			_, err = tx.Exec(outbox.CreateSQL(eventTable))
		}
		return err
	})
}

func (s eventStore) Read(ctx context.Context, sql string) (rows [][]string, err error) {
	err = s.d.borrow(ctx, func(r *feedReader) error {
		rows, err = asTexts(r.all(sql))
		return err
	})
	return rows, err
}

func (s eventStore) Transact(ctx context.Context, f func(outbox.Query) error) error {
	return s.d.Write(ctx, func(tx *Tx) error { return f(tx.queryTexts) })
}

// queryTexts is an [outbox.Query].
func (t *Tx) queryTexts(sql string, args ...any) ([][]string, error) {
	return asTexts(t.Query(strings.ReplaceAll(sql, "$", "?"), args...))
}

func asTexts(rows []row.Row, err error) ([][]string, error) {
	all := make([][]string, len(rows))
	for i, r := range rows {
		all[i] = make([]string, len(r))
		for j, v := range r {
			if v.Kind() == row.Int {
				all[i][j] = strconv.FormatInt(v.Int(), 10)
			} else if !v.IsNull() {
				all[i][j] = v.Text()
			}
		}
	}
	return all, err
}

// requireDelivered returns an error while events wait for the backend.
func (c *conn) requireDelivered() error {
	found, err := c.all(locateEvents)
	if err != nil || len(found) == 0 {
		return err
	}
	rows, err := asTexts(c.all("SELECT count(*) FROM " + eventTable))
	if err != nil || rows[0][0] == "0" {
		return err
	}
	return outbox.Undelivered(eventTable, rows[0][0])
}
