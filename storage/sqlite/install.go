package sqlite

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

const lastSQL = `SELECT max(id) FROM main._tidewire_changes`

const clearLog = `DELETE FROM main._tidewire_changes; DELETE FROM main._tidewire_marks;
	DELETE FROM main._tidewire_replaced; UPDATE main._tidewire_tables SET name = NULL`

// followed returns the names of the followed tables by number.
func (c *conn) followed() (map[int64]string, error) {
	rows, err := c.all(`SELECT def, name FROM main._tidewire_tables WHERE name IS NOT NULL`)
	if err != nil {
		return nil, err
	}
	out := make(map[int64]string, len(rows))
	for _, r := range rows {
		out[r[0].Int()] = r[1].Text()
	}
	return out, nil
}

// trigger is a trigger in the file.
type trigger struct {
	sql, table string
	age        int64 // higher for a newer trigger
	after      bool
}

// installed returns all triggers in the file by name. log reports whether the file has the log.
func (c *conn) installed() (triggers map[string]trigger, log bool, err error) {
	rows, err := c.all(`SELECT name, sql, tbl_name, rowid FROM main.sqlite_schema WHERE type = 'trigger'`)
	if err != nil {
		return nil, false, err
	}
	triggers = make(map[string]trigger, len(rows))
	for _, r := range rows {
		sql := r[1].Text()
		triggers[r[0].Text()] = trigger{sql, r[2].Text(), r[3].Int(), isAfter(sql)}
	}
	tables, err := c.number(`SELECT count(*) FROM main.sqlite_schema WHERE type = 'table'
		AND name IN ('_tidewire_changes', '_tidewire_tables', '_tidewire_marks', '_tidewire_replaced')`)
	return triggers, tables == 4, err
}

// altered compares followed tables with their triggers. reasons says by number why a table does not
// fit its triggers: it was altered, is gone, or can no longer be followed. stray are triggers of
// the feed without a table.
func (c *conn) altered() (reasons map[int64]string, stray []string, log bool, err error) {
	have, log, err := c.installed()
	if err != nil || !log {
		return nil, nil, false, err
	}
	defs, err := c.followed()
	if err != nil {
		return nil, nil, false, err
	}
	reasons = map[int64]string{}
	known := map[string]bool{}
	for def, name := range defs {
		s, err := c.describe(name)
		switch {
		case errors.Is(err, feed.ErrNoTable), errors.Is(err, feed.ErrTableUnfit):
			reasons[def] = err.Error()
			continue
		case err != nil:
			return nil, nil, false, err
		}
		for trigger, sql := range s.triggers(def) {
			if have[trigger].sql != sql {
				reasons[def] = name + sqlitelog.WasAltered
			}
			for other, t := range have {
				// SQLite fires the newest trigger first. The feed's trigger must be the newest: if
				// a trigger of the program changes the new row, the log must have this change
				// behind the row.
				if t.table == name && !ours(other) && t.after && t.age > have[trigger].age && reasons[def] == "" {
					reasons[def] = name + sqlitelog.HasNewTrigger
				}
			}
			known[trigger] = true
		}
		if reasons[def] != "" {
			for trigger := range s.triggers(def) {
				delete(known, trigger)
			}
		}
	}
	for trigger := range have {
		if ours(trigger) && !known[trigger] {
			stray = append(stray, trigger)
		}
	}
	return reasons, stray, true, nil
}

// install creates or repairs the log and the triggers. If they are in order it only reads, so that
// a restart does not compete with the application for the write lock.
func (d *Database) install() error {
	if _, intact, err := d.writer.intact(); err == nil && intact {
		if last, err := d.writer.number(`SELECT coalesce(max(id), 0) FROM main._tidewire_changes`); err == nil && last != 0 {
			return nil
		}
	}
	return d.mend(background, "", nil)
}

// mend repairs the log and all triggers. If name is not empty, it also begins to follow that table.
// A repair leaves a cut in the log. If locked is not nil, it is called first, with the time that
// the write lock took, and can cancel the repair.
func (d *Database) mend(ctx context.Context, name string, locked func(time.Duration) error) error {
	var cut bool
	err := d.write(ctx, func() error {
		c := d.writer.conn
		undone := d.undone.Load()
		start := time.Now()
		err := c.atomically("BEGIN IMMEDIATE", func() (err error) {
			if locked != nil {
				if err := locked(time.Since(start)); err != nil {
					return err
				}
			}
			cut, err = c.mend()
			if err == nil && undone && !cut {
				cut = true
				err = c.run(`INSERT INTO main._tidewire_changes (op, v0) VALUES (?, ?)`, opCut, "the schema was altered and altered back")
			}
			if err == nil && name != "" {
				err = c.followNew(name)
			}
			return err
		})
		if err == nil && undone {
			d.undone.Store(false)
		}
		return err
	})
	if cut {
		d.notify()
	}
	return err
}

func (c *conn) mend() (cut bool, err error) {
	former, complete, err := c.installed()
	if err != nil {
		return false, err
	}
	if err := c.Exec(feedSchema); err != nil {
		return false, err
	}
	if !complete { // a schema tool may have dropped some of the tables: start a new log
		if err := c.Exec(clearLog); err != nil {
			return false, err
		}
	}
	last, err := c.number(`SELECT coalesce(max(id), 0) FROM main._tidewire_changes`)
	if err != nil {
		return false, err
	}
	if last == 0 {
		cut = true
		if err := c.run(`INSERT INTO main._tidewire_changes (id, op, v0) VALUES (?, ?, ?)`, time.Now().UnixMicro(), opCut, "the log was made"); err != nil {
			return false, err
		}
	}
	reasons, stray, _, err := c.altered()
	if err != nil {
		return false, err
	}
	defs, err := c.followed()
	if err != nil {
		return false, err
	}
	for _, trigger := range stray {
		if err := c.Exec("DROP TRIGGER main." + sqltext.Quote(trigger)); err != nil {
			return false, err
		}
	}
	for def, reason := range reasons {
		if err := c.unfollow(def, reason); err != nil {
			return false, err
		}
		cut = true
		err := c.followNew(defs[def])
		if err == nil {
			err = c.keepLayout(def, defs[def], former)
		}
		if err != nil && !errors.Is(err, feed.ErrNoTable) && !errors.Is(err, feed.ErrTableUnfit) {
			return false, err
		}
	}
	return cut, nil
}

// unfollow forgets a table and marks a cut in the log. The triggers are gone already.
func (c *conn) unfollow(def int64, reason string) error {
	if err := c.run(`UPDATE main._tidewire_tables SET name = NULL WHERE def = ?`, def); err != nil {
		return err
	}
	if err := c.run(`DELETE FROM main._tidewire_replaced WHERE def = ?`, def); err != nil {
		return err
	}
	return c.run(`INSERT INTO main._tidewire_changes (op, v0) VALUES (?, ?)`, opCut, reason)
}

// followNew begins to follow a table, unless it is followed already.
func (c *conn) followNew(name string) error {
	s, err := c.describe(name)
	if err != nil {
		return err
	}
	if err := c.nullKey(s); err != nil {
		return err
	}
	name = s.table.Table
	followed, err := c.all(`SELECT 1 FROM main._tidewire_tables WHERE name = ?`, name)
	if err != nil || len(followed) > 0 {
		return err
	}
	if err := errors.Join(c.widen("_tidewire_changes", 2*len(s.table.Columns)), c.widen("_tidewire_replaced", len(s.table.Columns))); err != nil {
		return err
	}
	def, err := c.number(`SELECT coalesce(max(def), 0) + 1 FROM main._tidewire_tables`)
	if err != nil {
		return err
	}
	if err := c.run(`INSERT INTO main._tidewire_tables (def, name) VALUES (?, ?)`, def, name); err != nil {
		return err
	}
	for _, sql := range s.triggers(def) {
		if err := c.Exec(sql); err != nil {
			return fmt.Errorf("sqlite: tracking %s: %w", name, err)
		}
	}
	return nil
}

// widen adds columns for cells to a table of the log until it has enough.
func (c *conn) widen(table string, cells int) error {
	have, err := c.number(fmt.Sprintf(`SELECT count(*) FROM pragma_table_info('%s', 'main') WHERE name GLOB 'v[0-9]*'`, table))
	for ; err == nil && have < int64(cells); have++ {
		err = c.Exec(fmt.Sprintf("ALTER TABLE main.%s ADD COLUMN v%d", table, have))
	}
	return err
}

// transient reports whether another attempt may succeed.
func transient(err error) bool {
	for _, code := range []sqlite3.ErrorCode{sqlite3.BUSY, sqlite3.LOCKED, sqlite3.FULL, sqlite3.IOERR, sqlite3.NOMEM, sqlite3.PROTOCOL, sqlite3.SCHEMA} {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}
