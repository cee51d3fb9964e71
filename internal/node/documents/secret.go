package documents

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// secretLasts is how long a node uses the secret before it reads it again, since a restore may
// have replaced it.
const secretLasts = 10 * time.Minute

// markSecret is the random key of the hashes in a row's marks. It is kept in the database, so that
// all nodes share it, and restarts and restores keep it. It is safe for concurrent use.
type markSecret struct {
	service *Service
	cached  atomic.Pointer[loadedSecret]
}

type loadedSecret struct {
	text string
	at   time.Time
}

// get returns an empty secret if none can be kept anywhere.
func (m *markSecret) get(ctx context.Context) (string, error) {
	if cached := m.cached.Load(); cached != nil && time.Since(cached.at) < secretLasts {
		return cached.text, nil
	}
	text, err := m.fromDatabase(ctx)
	if err != nil {
		return "", &wire.Error{Code: wire.CodeGuardFailed, Message: "the database is unavailable", Retry: wire.Spread(wire.RetryLater), Err: err}
	}
	if text == "" {
		text = m.fromStore(ctx)
	}
	m.cached.Store(&loadedSecret{text, time.Now()})
	return text, nil
}

// fromDatabase returns an empty secret if the database can be read, but does not take one.
func (m *markSecret) fromDatabase(ctx context.Context) (string, error) {
	table := m.service.ownTable("secret")
	if text, err := m.read(ctx, table); text != "" || err != nil {
		return text, err
	}
	refusal := m.create(ctx, table)
	text, err := m.read(ctx, table) // Another node may have been first.
	if text == "" && refusal != nil {
		m.service.log.Warn("the table "+table.name+" could not be created, so devices may miss a reused key after a restart", refusal.Error())
	}
	return text, err
}

func (m *markSecret) read(ctx context.Context, table ownTable) (string, error) {
	rows, err := table.read(ctx, []row.Kind{row.Text}, "SELECT secret FROM "+table.name)
	if len(rows) == 0 {
		return "", err
	}
	return rows[0][0].Text(), err
}

func (m *markSecret) create(ctx context.Context, table ownTable) error {
	return m.service.transact(ctx, func(tx write.Tx) error {
		if err := table.create(ctx, tx, "id integer PRIMARY KEY, secret text NOT NULL"); err != nil {
			return err
		}
		_, err := tx.Run(ctx, "INSERT INTO "+table.name+" VALUES (1, $1) ON CONFLICT DO NOTHING", []any{rand.Text()})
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
	text := rand.Text()
	_, err = store.Append(ctx, name, []byte(text), stream.AppendOptions{Expect: &page.Head.Position, Lasting: true})
	if errors.Is(err, stream.ErrMoved) {
		return m.fromStore(ctx)
	}
	if err != nil {
		return ""
	}
	return text
}
