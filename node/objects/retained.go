package objects

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/objectlog"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
)

// initKeeper tells the row guards about the logs of objects, whoever appends to them.
func (o *Objects) initKeeper() {
	if o.Host == nil {
		return
	}
	logs := objectlog.LinkOf(o.Host)
	note := func(id string) {
		if guards := o.rowGuards(); guards != nil {
			guards.NoteRetained(o.subjectOf(id).Row, id)
		}
	}
	requests.LinksOf(o).Rows.Keeper = &rowguard.Keeper{Find: o.findRetained, Store: logs.Store.(stream.Store), Start: func() { logs.Appended.Store(&note) }}
}

func (o *Objects) findRetained(ctx context.Context, at rowguard.Place) (found rowguard.Retained, err error) {
	if at.Name == "" {
		// Logs cannot be listed. Any store but the memory may have one from before its row guard.
		_, inMemory := objectlog.LinkOf(o.Host).Store.(*stream.Memory)
		return rowguard.Retained{Exists: !inMemory}, nil
	}
	err = o.Host.Do(ctx, at.Name, func(ctx context.Context, e *object.Event) error {
		page, err := e.Read(ctx, stream.Position{}, 1)
		if errors.Is(err, stream.ErrGap) {
			page, err = e.Read(ctx, stream.Position{Offset: page.Head.First - 1}, 1)
		}
		if len(page.Entries) > 0 {
			found = rowguard.Retained{Exists: true, Since: page.Entries[0].Time}
		}
		return err
	})
	return found, err
}
