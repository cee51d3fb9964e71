package keyreuse

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/stream"
)

var errDown = errors.New("the store is down")

// listedStore lists some number of records and no data. Each read fails after a second.
type listedStore struct {
	stream.Store
	list  logbatch.Lister
	reads atomic.Int64
}

func (s *listedStore) Self() stream.Store { return s }

func (s *listedStore) AppendBatch(ctx context.Context, entries []*logbatch.Entry) {
	logbatch.AppendEach(ctx, s, entries)
}

func (s *listedStore) ListNames(
	ctx context.Context, prefix string, visit func([]string) error,
) error {
	return s.list(ctx, prefix, visit)
}

func (s *listedStore) Head(context.Context, string) (stream.Head, error) {
	s.reads.Add(1)
	time.Sleep(time.Second)
	return stream.Head{}, errDown
}

// newSweepOver calls searchData in place of each search for data.
func newSweepOver(records int, searchData func(*sweep)) (*sweep, *listedStore) {
	store := &listedStore{}
	s := &sweep{keeper: &Keeper{Store: store, data: store}}
	store.list = func(_ context.Context, prefix string, visit func([]string) error) error {
		if prefix != logs.RecordPrefix {
			searchData(s)
			return nil
		}
		names := make([]string, records)
		for i := range names {
			names[i] = prefix + strconv.Itoa(i)
		}
		return visit(names)
	}
	return s, store
}

func TestSweepHoldsOneBatchAtATime(t *testing.T) {
	t.Parallel()
	var batches []int
	s, _ := newSweepOver(sweepBatch+5, func(s *sweep) {
		batches = append(batches, len(s.doomed))
		clear(s.doomed) // All of the rows have data.
	})
	if err := s.checkStore(t.Context()); err != nil || !slices.Equal(batches, []int{sweepBatch, 5}) {
		t.Errorf("got the batches %v and the error %v, want %d and 5", batches, err, sweepBatch)
	}
}

func TestSweepBoundsItsReadsAndEndsAtAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, store := newSweepOver(100, func(*sweep) {})
		if err := s.checkStore(t.Context()); !errors.Is(err, errDown) || store.reads.Load() != ledgerWorkers {
			t.Errorf("got %d reads and the error %v, want %d and the store's", store.reads.Load(), err, ledgerWorkers)
		}
	})
}

func TestPauseBetweenSweeps(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		takes time.Duration
		added int
		want  time.Duration
	}{
		"a quick sweep":    {time.Second, sweepAfterAdded - 1, sweepInterval},
		"a slow sweep":     {time.Hour, 0, sweepRest * time.Hour},
		"many new records": {time.Hour, sweepAfterAdded, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var pauses []time.Duration
			l, ended := New(nil, Options{}), time.Now()
			l.repeatSweep(ctx, sweepInterval, l.crowded, func() error {
				pauses = append(pauses, time.Since(ended))
				if len(pauses) == 2 {
					stop()
					return nil
				}
				for range c.added {
					l.countAdded()
				}
				time.Sleep(c.takes)
				ended = time.Now()
				return nil
			})
			if want := []time.Duration{sweepPause, c.want}; !slices.Equal(pauses, want) {
				t.Errorf("%s: the pauses are %v, want %v", name, pauses, want)
			}
		})
	}
}
