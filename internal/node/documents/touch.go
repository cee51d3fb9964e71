package documents

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/mutation"
	"github.com/tidewire/tidewire/wire"
)

const (
	touchInterval  = 5 * time.Second
	keysPerTouch   = 100
	lastTouchLimit = 2 * time.Second // for the touches of a node that stops
)

// edit is the last edit of a row's documents.
type edit struct {
	key    []row.Value
	editor *access.Grant
}

// toucher collects the rows whose documents were edited.
type toucher struct {
	mu     sync.Mutex // guards edited
	edited map[*declaration]map[string]edit
}

func (t *toucher) add(d *declaration, e edit) {
	if d.Touch == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.editsLocked(d)[keyText(e.key)] = e
}

// putBack adds the edits whose rows have had no later one.
func (t *toucher) putBack(d *declaration, edits []edit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	waiting := t.editsLocked(d)
	for _, e := range edits {
		if _, later := waiting[keyText(e.key)]; !later {
			waiting[keyText(e.key)] = e
		}
	}
}

func (t *toucher) editsLocked(d *declaration) map[string]edit {
	if t.edited == nil {
		t.edited = map[*declaration]map[string]edit{}
	}
	if t.edited[d] == nil {
		t.edited[d] = map[string]edit{}
	}
	return t.edited[d]
}

func (t *toucher) take() map[*declaration]map[string]edit {
	t.mu.Lock()
	defer t.mu.Unlock()
	edited := t.edited
	t.edited = nil
	return edited
}

func (s *Service) runTouches() {
	for backoff.Sleep(s.ctx, touchInterval) {
		s.touchAll(s.ctx, touchInterval)
	}
	s.touchAll(context.Background(), lastTouchLimit)
}

func (s *Service) touchAll(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for d, edited := range s.touches.take() {
		for _, group := range s.byWriter(ctx, d, edited) {
			for edits := range slices.Chunk(group.edits, keysPerTouch) {
				s.touch(ctx, d, group.writer, edits)
			}
		}
	}
}

// writerEdits are edits whose rows are touched under one identity.
type writerEdits struct {
	writer *sqlrole.Identity // nil for Tidewire's own
	edits  []edit
}

// byWriter groups edits by the identity of their editors, so that under row-level security triggers
// see who has edited. It puts back those whose identity is not known yet.
func (s *Service) byWriter(ctx context.Context, d *declaration, edited map[string]edit) map[string]writerEdits {
	groups := map[string]writerEdits{}
	for _, e := range edited {
		writer, err := s.writerOf(ctx, d, e.editor.Actor)
		if err != nil {
			s.touches.putBack(d, []edit{e})
			continue
		}
		var key string
		if writer != nil {
			key = writer.Key()
		}
		groups[key] = writerEdits{writer, append(groups[key].edits, e)}
	}
	return groups
}

func (s *Service) writerOf(ctx context.Context, d *declaration, editor access.Actor) (*sqlrole.Identity, error) {
	if access.Trusted(editor) {
		return nil, nil
	}
	return s.cfg.Engine.Writer(ctx, d.Row.Entity, claims.WithToken(query.Attributes(editor.ID, editor.Claims), editor.Claims))
}

// errUntouched means that an editor's statement has missed a row, which the policies may hide.
var errUntouched = errors.New("the editor may not update the row")

// touch singles out the rows that fail. One that its editor may not update is touched as Tidewire.
// The others are tried again at the next interval, unless the database has rejected them.
func (s *Service) touch(ctx context.Context, d *declaration, writer *sqlrole.Identity, edits []edit) {
	l, err := s.layoutOf(ctx, d)
	if err == nil {
		ctx, op := s.cfg.Activity.Begin(ctx, activity.Subject{Kind: activity.DocumentSave, Name: d.pattern}, activity.Database)
		err = s.commitTouch(ctx, l, writer, edits)
		op.End(err)
	}
	_, unassumable := errors.AsType[*sqlrole.Unassumable](err)
	switch {
	case err == nil:
		return
	case len(edits) > 1 && l != nil && ctx.Err() == nil:
		s.touch(ctx, d, writer, edits[:len(edits)/2])
		s.touch(ctx, d, writer, edits[len(edits)/2:])
		return
	case writer != nil && (errors.Is(err, errUntouched) || isRefusal(err) || unassumable):
		s.touch(ctx, d, nil, edits)
		return
	case !isRefusal(err):
		s.touches.putBack(d, edits)
	}
	s.log.Warn("the touch column of a document could not be set", fmt.Sprintf("%q: %v", d.pattern, err))
}

// commitTouch tries a single row several times where the commit of each edit locks it for a moment.
func (s *Service) commitTouch(ctx context.Context, l *layout, writer *sqlrole.Identity, edits []edit) error {
	const attempts = 5
	for attempt := 1; ; attempt++ {
		err := s.transact(ctx, func(tx write.Tx) error { return l.touchAs(ctx, tx, writer, edits) })
		mayPass := err != nil && !isRefusal(err) && len(edits) == 1 && sqldialect.Of(l.Entity.Engine).ReferencesLock
		if !mayPass || attempt == attempts || !backoff.Sleep(ctx, commitInterval/3) {
			return err
		}
	}
}

// touchAs touches the rows of some edits under an identity, or as Tidewire for nil.
func (l *layout) touchAs(ctx context.Context, tx write.Tx, writer *sqlrole.Identity, edits []edit) error {
	if switcher, ok := tx.(sqlrole.Switcher); ok && writer != nil {
		switcher.RunAs(*writer)
	}
	touched, err := l.setTouch(ctx, tx, edits)
	if err == nil && writer != nil && touched < int64(len(edits)) {
		return errUntouched
	}
	return err
}

func (l *layout) setTouch(ctx context.Context, tx write.Tx, edits []edit) (touched int64, _ error) {
	dialect := sqldialect.Of(l.Entity.Engine)
	s := l.statement("UPDATE ", sqltext.QuoteTable(l.Entity.Name), " SET ", sqltext.Quote(l.touch), " = ")
	if dialect.DynamicTypes {
		now, err := l.storedTime(ctx, tx, time.Now())
		if err != nil {
			return 0, err
		}
		s.values(now)
	} else if dialect.WallTimes { // The database's clock may be in another zone than the column.
		s.values(row.TimeValue(time.Now()))
	} else {
		s.text("now()")
	}
	if !dialect.NoSelfReference {
		s.text(" WHERE (", exactList(l.entityColumns()), ") IN (")
		l.lockEdited(s, edits)
		s.text(")")
		return tx.Run(ctx, s.sql.String(), s.args)
	}
	lock := l.statement()
	l.lockEdited(lock, edits)
	if _, err := tx.Run(ctx, lock.sql.String(), lock.args); err != nil {
		return 0, err
	}
	l.whereEdited(s, edits)
	return tx.Run(ctx, s.sql.String(), s.args)
}

// lockEdited writes a query that locks the rows of some edits or fails. Waiting for one row while
// holding others could deadlock the application.
func (l *layout) lockEdited(s *statement, edits []edit) {
	s.text("SELECT ", exactList(l.entityColumns()), " FROM ", sqltext.QuoteTable(l.Entity.Name))
	l.whereEdited(s, edits)
	s.text(sqldialect.Of(l.Entity.Engine).ForUpdateNoWait)
}

func (l *layout) whereEdited(s *statement, edits []edit) {
	columns := l.entityColumns()
	s.text(" WHERE ")
	for i, e := range edits {
		s.separate(i, " OR ")
		s.equals(columns, e.key)
	}
}

// storedTime returns a time as $now would store it in the touch column on SQLite.
func (l *layout) storedTime(ctx context.Context, tx write.Tx, at time.Time) (row.Value, error) {
	column := l.Entity.Column(l.touch)
	stored, err := timeformat.Stored(ctx, tx, l.Entity, column)
	if err != nil {
		return row.Value{}, err
	}
	if stored.Format == "" {
		stored.Format, err = l.formatOf(ctx, tx, l.Entity.Columns[column])
		if err != nil {
			return row.Value{}, err
		}
	}
	raw, err := stored.Present(at)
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

// UnitFix says what to do about a touch column of numbers whose unit is unknown.
const UnitFix = "store a time in one of its rows, " +
	"or give it the default (unixepoch()) or (unixepoch() * 1000)"

// formatOf returns the format of a column whose newest rows have no time. It refuses to guess the
// unit of a number, because a time in the wrong one is off by millennia.
func (l *layout) formatOf(ctx context.Context, tx write.Tx, c row.Column) (string, error) {
	if !timeformat.NeedsUnit(c) {
		return timeformat.Of(c), nil
	}
	unit, err := timeformat.Unit(ctx, tx, l.Entity, c)
	if unit == "" && err == nil {
		cause := timeformat.UnknownUnit(l.Entity, c)
		err = &mutation.Refusal{Code: wire.CodeInputInvalid, Message: cause + ": " + UnitFix}
	}
	return unit, err
}
