package webhooks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/stream"
)

const (
	storeTimeout = 5 * time.Second
	storeRetry   = 500 * time.Millisecond
	pageEntries  = 256
)

func (s *Service) append(ctx context.Context, log string, entry any, opts stream.AppendOptions) (stream.Appended, error) {
	data, err := json.Marshal(entry)
	if err != nil {
		return stream.Appended{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return s.Store.Append(ctx, log, data, opts)
}

func (s *Service) head(ctx context.Context, log string) (stream.Head, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return s.Store.Head(ctx, log)
}

// start returns the position before the oldest entry of a log.
func (s *Service) start(ctx context.Context, log string) (stream.Position, error) {
	head, err := s.head(ctx, log)
	return stream.Position{Offset: head.First - 1, Epoch: head.Epoch}, err
}

// readAll calls f for the entries after a position, which it advances, up to the end of the log.
func (s *Service) readAll(ctx context.Context, log string, at *stream.Position, f func(stream.Entry)) error {
	for {
		reading, cancel := context.WithTimeout(ctx, storeTimeout)
		page, err := s.Store.Read(reading, log, *at, pageEntries)
		cancel()
		if err != nil {
			return err
		}
		for _, e := range page.Entries {
			f(e)
			at.Offset = e.Offset
		}
		if page.Ends(at.Offset) {
			return nil
		}
	}
}

func (s *Service) trim(ctx context.Context, log string, through stream.Position) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	return s.Store.(stream.OffsetTrimmer).TrimThrough(ctx, log, through) // checked by declare
}

// storeFailed reports an error of the store, unless it only says that the work is stopping or that
// a partition has to be loaded again.
func (s *Service) storeFailed(ctx context.Context, err error) {
	if ctx.Err() != nil || errors.Is(err, stream.ErrMoved) || errors.Is(err, stream.ErrGap) {
		return
	}
	s.stats.noteError(fmt.Errorf("the store failed: %w", err))
	s.warnings.Warn("webhook store unavailable; retrying", err.Error())
}
