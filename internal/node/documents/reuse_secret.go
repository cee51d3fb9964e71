package documents

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/keyreuse/owntable"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// secretLasts is how long a node uses the secret before it reads it again, since a restore may
// have replaced it.
const secretLasts = 10 * time.Minute

// secretRetry is how long the background waits for SQLite's lock, and how long it pauses then.
const secretRetry = time.Second

// markSecret is the random key of the hashes in a row's marks. It is kept in the database, so that
// all nodes share it, and restarts and restores keep it. Until the database takes it, it is in the
// store, or else only in this node. It is safe for concurrent use.
type markSecret struct {
	service *Service
	cached  atomic.Pointer[loadedSecret]
	// own becomes the secret if there is none yet.
	own string
	// retrying is held by the goroutine that waits for SQLite's lock.
	retrying sync.Mutex
}

type loadedSecret struct {
	text string
	at   time.Time
}

func (m *markSecret) get(ctx context.Context) (string, error) {
	if cached := m.cached.Load(); cached != nil && time.Since(cached.at) < secretLasts {
		return cached.text, nil
	}
	text, err := m.load(ctx)
	if err != nil {
		return "", &wire.Error{Code: wire.CodeGuardFailed, Message: "the database is unavailable", Retry: wire.Spread(wire.RetryLater), Err: err}
	}
	m.cached.Store(&loadedSecret{text, time.Now()})
	return text, nil
}

// load creates the secret if the database has none.
func (m *markSecret) load(ctx context.Context) (string, error) {
	table := owntable.For(m.service.cfg.Database, "secret")
	if text, err := m.read(ctx, table); text != "" || err != nil {
		return text, err
	}
	proposed := cmp.Or(m.fromStore(ctx), m.own)
	if timedOut := m.offer(ctx, table, proposed, keyreuse.OpeningPatience); timedOut {
		m.service.spawn(func() { m.keepOffering(table, proposed) })
	}
	text, err := m.read(ctx, table) // Another node may have been first.
	return cmp.Or(text, proposed), err
}

// offer writes a secret unless the database has one. The patience applies only to SQLite, where
// any write of the application holds it up.
func (m *markSecret) offer(ctx context.Context, table owntable.Table, text string, patience time.Duration) (timedOut bool) {
	if m.service.cfg.Database.Engine() == row.SQLite {
		// A node that stops still finishes the attempt, since devices may have marks already.
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		ctx = limited
	}
	refusal := m.create(ctx, table, text)
	if refusal == nil {
		return false
	}
	if ctx.Err() != nil {
		return true
	}
	if kept, _ := m.read(ctx, table); kept == "" {
		m.service.log.Warn("the table "+table.Name+" could not be created, so devices may set copies aside after a restore", refusal.Error())
	}
	return false
}

func (m *markSecret) keepOffering(table owntable.Table, text string) {
	if !m.retrying.TryLock() {
		return
	}
	defer m.retrying.Unlock()
	defer m.cached.Store(nil) // Another node may have been first.
	for {
		timedOut := m.offer(m.service.ctx, table, text, secretRetry)
		if !timedOut || !backoff.Sleep(m.service.ctx, secretRetry) {
			return
		}
	}
}

func (m *markSecret) read(ctx context.Context, table owntable.Table) (string, error) {
	rows, err := table.Read(ctx, []row.Kind{row.Text}, "SELECT secret FROM "+table.Name)
	if len(rows) == 0 {
		return "", err
	}
	return rows[0][0].Text(), err
}

func (m *markSecret) create(ctx context.Context, table owntable.Table, text string) error {
	return m.service.transact(ctx, func(tx write.Tx) error {
		if err := table.Create(ctx, tx, "id integer PRIMARY KEY, secret text NOT NULL"); err != nil {
			return err
		}
		insert := "INSERT INTO " + table.Name + " VALUES (1, $1) ON CONFLICT DO NOTHING"
		if m.service.cfg.Database.Engine() == row.MySQL {
			insert = "INSERT IGNORE INTO " + table.Name + " VALUES (1, $1)"
		}
		_, err := tx.Run(ctx, insert, []any{text})
		return err
	})
}

// fromStore returns an empty secret if the store fails, because documents open without the store.
func (m *markSecret) fromStore(ctx context.Context) string {
	const name = logs.RecordPrefix + "secret"
	store := m.service.Rows.Keeper.Store
	page, err := stream.Last(ctx, store, name, 1)
	if err != nil {
		return ""
	}
	if len(page.Entries) > 0 {
		return string(page.Entries[0].Data)
	}
	_, err = store.Append(ctx, name, []byte(m.own), stream.AppendOptions{Expect: &page.Head.Position, Lasting: true})
	if errors.Is(err, stream.ErrMoved) {
		return m.fromStore(ctx)
	}
	if err != nil {
		return ""
	}
	return m.own
}
