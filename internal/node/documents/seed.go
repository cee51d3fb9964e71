package documents

import (
	"context"
	"fmt"
	"hash/fnv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/write"
)

// readSeeded is [document.readRows] for a document that is being opened. If it has no rows, the
// declaration's Seed is asked first. After a failure the document must stay closed, because its
// first edit would keep it from ever being seeded.
func (d *document) readSeeded() (*loader, error) {
	stored, err := d.readRows()
	if err != nil || stored.rows > 0 || !stored.opens || d.decl.Load().Seed == nil {
		return stored, err
	}
	stored.release()
	if err := d.askSeed(); err != nil {
		return nil, fmt.Errorf("seed: %w", err)
	}
	return d.readRows()
}

func (d *document) askSeed() (err error) {
	s, decl := d.service, d.decl.Load()
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timeout)
	defer cancel()
	l, err := s.layoutOf(ctx, decl)
	if err != nil {
		return err
	}
	if err := d.requireRow(ctx, l); err != nil {
		return err
	}
	data, err := callSeed(ctx, decl, access.Access{Channel: d.name, Params: decl.paramsOf(l, d.key)})
	if err != nil || len(data) == 0 {
		return err
	}
	update, err := yupdate.Parse(data)
	if err != nil || update.IsEmpty() {
		return err
	}
	_, data = s.pack(update)
	if len(data) > decl.MaxBytes {
		return fmt.Errorf("it has %d bytes, and max_bytes is %d", len(data), decl.MaxBytes)
	}
	// Opening a document is not a change that the application must be told about.
	_, err = s.insertFirst(ctx, l, newRow{key: d.key, data: data, notified: true})
	return err
}

// callSeed runs the application's code, where a panic is a failure like any other.
func callSeed(ctx context.Context, decl *declaration, about access.Access) (data []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the function panicked: %v", r)
		}
	}()
	return decl.Seed(ctx, about)
}

// insertFirst inserts a row unless its document has one. Of several calls on any nodes, one does.
func (s *Service) insertFirst(ctx context.Context, l *layout, r newRow) (inserted bool, err error) {
	err = s.transact(ctx, func(tx write.Tx) error {
		if err := l.lockDocument(ctx, tx, r.key); err != nil {
			return err
		}
		present, err := tx.Select(ctx, l.selectAny(l.Updates.Name, l.compared, r.key))
		inserted = len(present) == 0
		if err != nil || !inserted {
			return err
		}
		return l.insert(ctx, tx, r)
	})
	return inserted && err == nil, err
}

// lockDocument makes other seeds and conditional edits wait until the transaction ends. On SQLite
// every writer does. An advisory lock needs no privilege on the entity's table, and never holds up
// the application.
func (l *layout) lockDocument(ctx context.Context, tx write.Tx, key []row.Value) error {
	if sqldialect.Of(l.Updates.Engine).OneWriter {
		return nil
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte("tidewire seed " + sqltext.QuoteTable(l.Updates.Name) + keyText(key))) // never fails
	if locker, ok := tx.(sqltx.Locker); ok {
		return locker.Lock(ctx, hash.Sum64())
	}
	// At a stricter level, the next statement would not see the row of the seeder that came first.
	if _, err := tx.Run(ctx, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", nil); err != nil {
		return err
	}
	_, err := tx.Run(ctx, fmt.Sprintf("SELECT pg_advisory_xact_lock(%d)", hash.Sum64()>>1), nil)
	return err
}
