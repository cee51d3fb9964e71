package channels

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// historyFor is [Channels.History] for a backend that reads on behalf of a user. It returns only
// what a subscription of that user would get.
func (cs *Channels) historyFor(
	ctx context.Context, user access.Actor, channel string, since HistorySince, limit int,
) (HistoryPage, error) {
	o, err := cs.allow(ctx, user, channel, access.Subscribe)
	if err != nil {
		return HistoryPage{}, err
	}
	if o.History == nil {
		return HistoryPage{}, errNoHistory()
	}
	hold, err := cs.rowGuards().Allow(ctx, rowguard.Request{
		Rule: o.row, Name: channel, Actor: user, Action: access.Subscribe,
		Client: clients.Share(user.ID, "backend"),
	})
	if err != nil {
		return HistoryPage{}, err
	}
	defer hold.Release()
	generation, err := cs.Rows.Ledger.CheckRetained(ctx, hold, channel)
	if err != nil {
		return HistoryPage{}, err
	}
	page, err := cs.History(ctx, channel, since, limit)
	if err != nil {
		return page, err
	}
	// The page may have a message that was published after the user had lost the row.
	if err := hold.Sync(ctx); err != nil {
		return HistoryPage{}, err
	}
	if generation.WithheldUntil.IsZero() {
		return page, nil
	}
	return cs.withhold(ctx, channel, page, since, generation.WithheldUntil)
}

// withhold returns a page as if the messages up to a time had been trimmed.
func (cs *Channels) withhold(
	ctx context.Context, channel string, page HistoryPage, since HistorySince, until time.Time,
) (HistoryPage, error) {
	head := stream.Head{Offset: page.Offset, Epoch: page.Epoch, First: page.First}
	last, err := keyreuse.LastWithheld(ctx, cs.readerOf(channel), head, until)
	if err != nil {
		return HistoryPage{}, cs.storeError(channel, err)
	}
	page.First = last.Offset + 1
	page.Messages = slices.DeleteFunc(page.Messages, func(m Message) bool { return !m.Time.After(until) })
	if since.Last == 0 && since.Offset < last.Offset {
		return page, page.gap()
	}
	return page, nil
}

func errNoHistory() error {
	return wire.Errorf(wire.CodeHistoryDisabled, "the channel keeps no history")
}

// gap returns the error for a position that the history does not continue.
func (p HistoryPage) gap() error {
	return wire.Errorf(wire.CodeHistoryGap, "the history holds %d to %d", p.First, p.Offset)
}
