package channels

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/stream"
)

// A history can outlive the row of its row guard. If a row with other users then gets that key,
// they read the history as if the messages of the deleted row had been trimmed.

// initKeeper tells the ledger of reused keys where histories are.
func (cs *Channels) initKeeper() {
	find := func(ctx context.Context, at keyreuse.Place) (keyreuse.Retained, error) {
		return keyreuse.FindLog(ctx, cs.Streams, logName(at.Name))
	}
	cs.Rows.Keeper = &keyreuse.Keeper{Find: find, Store: cs.Streams, Prefix: logName("")}
}

// checkRetained asks the ledger which part of the history belongs to a deleted row.
func (s *subscription) checkRetained(ctx context.Context, o *declared) error {
	if s.pass == nil || o.History == nil {
		return nil
	}
	generation, err := s.channels.Rows.Ledger.CheckRetained(ctx, s.pass.read, s.name)
	s.pass.withheldUntil = generation.WithheldUntil
	return err
}

// withheldUntil returns the time of the store up to which the client gets no message, or zero.
func (s *subscription) withheldUntil() time.Time {
	if s.pass == nil {
		return time.Time{}
	}
	return s.pass.withheldUntil
}

// visibleHead returns the head of the history without the withheld messages.
func (s *subscription) visibleHead(ctx context.Context) (stream.Head, error) {
	head, err := s.channels.Streams.Head(ctx, logName(s.name))
	if err != nil || s.withheldUntil().IsZero() {
		return head, err
	}
	last, err := keyreuse.LastWithheld(ctx, s.channels.readerOf(s.name), head, s.withheldUntil())
	head.First = last.Offset + 1
	return head, err
}

func (cs *Channels) readerOf(channel string) keyreuse.LogReader {
	return func(ctx context.Context, after stream.Position, limit int) (stream.Page, error) {
		return cs.Streams.Read(ctx, logName(channel), after, limit)
	}
}

// lastWithheld finds the last withheld message of a page. A replay begins behind those, and meets
// them only if the history has changed its epoch.
func (s *subscription) lastWithheld(page stream.Page) (at stream.Position, found bool) {
	until := s.withheldUntil()
	for _, e := range slices.Backward(page.Entries) {
		if !until.IsZero() && !e.Time.After(until) {
			return stream.Position{Offset: e.Offset, Epoch: page.Head.Epoch}, true
		}
	}
	return at, false
}
