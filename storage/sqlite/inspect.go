package sqlite

import (
	"context"
	"errors"
	"os"

	"github.com/tidewire/tidewire/internal/db/row"
)

var errInspect = errors.New("sqlite: the database was opened with Inspect and has no change feed")

// openToInspect opens only connections that cannot write.
func (d *Database) openToInspect(path string) (err error) {
	if d.file, err = os.Stat(path); err != nil {
		return err
	}
	d.path = path
	r, err := d.newReader()
	if err != nil {
		return err
	}
	d.writer = &feedWriter{conn: r.conn, next: walPages}
	for len(d.readers) < cap(d.readers) {
		if r, err = d.newReader(); err != nil {
			return err
		}
		d.readers <- r
	}
	return d.writer.loadSchema()
}

// inspectTable describes a table and checks that it could be followed.
func (d *Database) inspectTable(ctx context.Context, name string) (*row.Table, error) {
	var s *shape
	err := d.read(ctx, func(r *feedReader) (err error) {
		if s, err = r.describe(name); err != nil {
			return err
		}
		return r.nullKey(s)
	})
	if err != nil {
		return nil, err
	}
	return s.table, nil
}

// loadSchema refreshes the connection's cached schema, which preparing a statement does not.
func (c *conn) loadSchema() error { return c.run("SELECT 1 FROM main.sqlite_schema LIMIT 1") }
