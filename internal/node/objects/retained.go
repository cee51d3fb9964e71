package objects

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/base/objectlog"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
)

// initKeeper tells the row guards about the logs of objects, whoever appends to them.
func (o *Objects) initKeeper() {
	if o.Host == nil {
		return
	}
	logs := objectlog.LinkOf(o.Host)
	appended := func(id string) { requests.LinksOf(o).Rows.Ledger.NoteRetained(o.subjectOf(id).Row, id) }
	start := func() { logs.Appended.Store(&appended) }
	requests.LinksOf(o).Rows.Keeper = &keyreuse.Keeper{Find: o.findRetained, Store: logs.Store.(stream.Store), Prefix: object.LogName(""), Start: start}
}

// logLifetime returns zero if logs last until they are deleted.
func (o *Objects) logLifetime() time.Duration {
	if o.Host == nil {
		return 0
	}
	return objectlog.LinkOf(o.Host).Lifetime
}

// findRetained reads the store itself, so that it neither starts an object nor waits for one.
func (o *Objects) findRetained(ctx context.Context, at keyreuse.Place) (keyreuse.Retained, error) {
	store := objectlog.LinkOf(o.Host).Store.(stream.Store)
	return keyreuse.FindLog(ctx, store, object.LogName(at.Name))
}
