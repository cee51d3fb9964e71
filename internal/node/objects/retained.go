package objects

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/object"
)

// initKeeper tells the row guards about the logs of objects, whoever appends to them.
func (o *Objects) initKeeper() {
	if o.Host == nil {
		return
	}
	appended := func(id string) { o.Rows.Ledger.NoteRetained(o.subjectOf(id).Row, id) }
	o.Rows.Keeper = &keyreuse.Keeper{
		Find: o.findRetained, Store: o.Host.Options().Log, Prefix: object.LogName(""),
		Start: func() { o.Host.OnAppend(appended) },
	}
}

// logLifetime returns zero if logs last until they are deleted.
func (o *Objects) logLifetime() time.Duration {
	if o.Host == nil {
		return 0
	}
	return o.Host.Options().Retain.Age
}

// findRetained reads the store itself, so that it neither starts an object nor waits for one.
func (o *Objects) findRetained(ctx context.Context, at keyreuse.Place) (keyreuse.Retained, error) {
	return keyreuse.FindLog(ctx, o.Host.Options().Log, object.LogName(at.Name))
}
