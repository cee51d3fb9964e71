package documents

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write"
)

const (
	touchInterval  = 5 * time.Second
	keysPerTouch   = 100
	lastTouchLimit = 2 * time.Second // for the touches of a node that stops
)

// toucher collects the rows whose documents were edited.
type toucher struct {
	mu     sync.Mutex // guards edited
	edited map[*declaration]map[string][]row.Value
}

func (t *toucher) add(d *declaration, keys ...[]row.Value) {
	if d.Touch == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.edited == nil {
		t.edited = map[*declaration]map[string][]row.Value{}
	}
	if t.edited[d] == nil {
		t.edited[d] = map[string][]row.Value{}
	}
	for _, key := range keys {
		t.edited[d][keyText(key)] = key
	}
}

func (t *toucher) take() map[*declaration]map[string][]row.Value {
	t.mu.Lock()
	defer t.mu.Unlock()
	edited := t.edited
	t.edited = nil
	return edited
}

func (s *Service) runTouches() {
	for s.sleep(touchInterval) {
		s.touchAll(s.ctx, touchInterval)
	}
	s.touchAll(context.Background(), lastTouchLimit)
}

func (s *Service) touchAll(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for d, edited := range s.touches.take() {
		for keys := range slices.Chunk(slices.Collect(maps.Values(edited)), keysPerTouch) {
			s.touch(ctx, d, keys)
		}
	}
}

// touch singles out the rows that fail, and tries them again at the next interval unless the
// database has rejected them.
func (s *Service) touch(ctx context.Context, d *declaration, keys [][]row.Value) {
	l, err := s.layoutOf(ctx, d)
	if err == nil {
		err = s.transact(ctx, func(tx write.Tx) error { return l.setTouch(ctx, tx, keys) })
	}
	switch {
	case err == nil:
		return
	case len(keys) > 1 && l != nil && ctx.Err() == nil:
		s.touch(ctx, d, keys[:len(keys)/2])
		s.touch(ctx, d, keys[len(keys)/2:])
		return
	case !isRefusal(err):
		s.touches.add(d, keys...)
	}
	s.log.Warn("the touch column of a document could not be set", fmt.Sprintf("%q: %v", d.pattern, err))
}

func (l *layout) setTouch(ctx context.Context, tx write.Tx, keys [][]row.Value) error {
	s := l.statement("UPDATE ", quoted(l.Entity.Name), " SET ", sqltext.Quote(l.touch), " = ")
	if l.Entity.Engine == row.SQLite {
		now, err := storedTime(l.Entity.Columns[l.Entity.Column(l.touch)], time.Now())
		if err != nil {
			return err
		}
		s.values(now)
	} else {
		s.text("now()")
	}
	var columns, list []string
	for _, c := range l.Entity.Key {
		columns = append(columns, l.Entity.Columns[c].Name)
		list = append(list, sqltext.Quote(l.Entity.Columns[c].Name))
	}
	key := strings.Join(list, ", ")
	s.text(" WHERE (", key, ") IN (SELECT ", key, " FROM ", quoted(l.Entity.Name), " WHERE ")
	for i, key := range keys {
		s.separate(i, " OR ")
		s.equals(columns, key)
	}
	if l.Entity.Engine == row.PostgreSQL {
		// Waiting for one row while holding others could deadlock the application.
		s.text(" FOR NO KEY UPDATE NOWAIT")
	}
	s.text(")")
	_, err := tx.Run(ctx, s.sql.String(), s.args)
	return err
}

// storedTime returns a time as $now would store it in a column of SQLite.
func storedTime(c row.Column, at time.Time) (row.Value, error) {
	raw, err := timeformat.JSON(timeformat.Of(c), at)
	if err != nil {
		return row.Value{}, err
	}
	var number int64
	if json.Unmarshal(raw, &number) == nil {
		return row.IntValue(number), nil
	}
	var text string
	err = json.Unmarshal(raw, &text)
	return row.TextValue(text), err
}
