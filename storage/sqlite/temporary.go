package sqlite

import (
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// temporaryMark is a table that holds the original journal mode. It outlives a killed process.
const temporaryMark = prefix + "dev"

// InstallTemporarily is called before [OpenDatabase]. It returns a function that removes the change
// log and the triggers after Close, or nil if the file has a permanent installation. Idempotency
// keys stay, because clients may still retry.
func InstallTemporarily(path string) (remove func() error, err error) {
	with := func(f func(*conn) error) error {
		c, err := connect(path, 5*time.Second)
		if err == nil {
			err = errors.Join(f(c), c.Close())
		}
		if err != nil {
			return fmt.Errorf("sqlite: %s: %w", path, err)
		}
		return nil
	}
	err = with(func(c *conn) error {
		permanent, err := c.number(`SELECT total(name = '` + prefix + `changes') > total(name = '` + temporaryMark + `') FROM sqlite_schema`)
		if err != nil || permanent != 0 {
			return err
		}
		if err := c.Exec(`CREATE TABLE IF NOT EXISTS ` + temporaryMark + ` AS SELECT journal_mode FROM pragma_journal_mode`); err != nil {
			return err
		}
		remove = func() error { return with((*conn).removeCapture) }
		return nil
	})
	return remove, err
}

func (c *conn) removeCapture() error {
	const keys = prefix + "mutations"
	var restore bool
	err := c.atomically("BEGIN IMMEDIATE", func() error {
		found, err := c.all(`SELECT type, name FROM sqlite_schema WHERE type IN ('table', 'trigger') AND name GLOB ? ORDER BY type DESC`, prefix+"*")
		for _, r := range found {
			switch r[1].Text() {
			case keys:
				if n, err := c.number(`SELECT count(*) FROM ` + keys); err != nil || n > 0 {
					continue
				}
			case temporaryMark:
				n, err := c.number(`SELECT count(*) FROM ` + temporaryMark + ` WHERE journal_mode <> 'wal'`)
				restore = err == nil && n > 0
			}
			if err := c.Exec("DROP " + r[0].Text() + " " + sqltext.Quote(r[1].Text())); err != nil {
				return err
			}
		}
		return err
	})
	if err == nil && restore && c.BusyTimeout(0) == nil {
		_ = c.Exec("PRAGMA journal_mode = DELETE") // fails while the application has the file open
	}
	return err
}
