package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file looks for what the log does not show: a server that is no longer the primary, and
// tables that a session with sql_log_bin=0 has replaced, as a dump does.

const (
	defaultWatchPeriod = 5 * time.Second
	// watchTimeout bounds one look.
	watchTimeout = 10 * time.Second
)

var errLoaded = fmt.Errorf("%w: its rows may have been loaded without logging", feed.ErrAltered)

// watch looks at the server in intervals, until the stream ends.
func (s *stream) watch() {
	for backoff.Sleep(s.life, cmp.Or(s.d.feed.watchPeriod, defaultWatchPeriod)) {
		ctx, cancel := context.WithTimeout(s.life, watchTimeout)
		err := s.look(ctx)
		cancel()
		if err != nil && s.life.Err() == nil {
			s.d.log.Warn("the server's role and tables could not be checked", "error", err)
		}
	}
}

// look ends the stream if it finds a reason. A failure is none, because a server that refuses more
// connections may still send its log.
func (s *stream) look(ctx context.Context) error {
	// Open connections stay with a former primary after its address has gone to another server.
	fresh, err := s.d.sessions.Conn(ctx)
	if err != nil {
		return errors.Join(err, s.lookAtServer(ctx, s.d.pool))
	}
	defer func() { _ = fresh.Close() }()
	if err := s.lookAtServer(ctx, fresh); err != nil {
		return err
	}
	if err := s.lookAtTables(ctx); err != nil {
		return err
	}
	return s.lookAtLoad(ctx, fresh)
}

func (s *stream) lookAtServer(ctx context.Context, db querier) error {
	if _, err := s.readEnd(ctx, db, ""); err != nil {
		return err
	}
	server, err := describeServer(ctx, db)
	if err != nil {
		return err
	}
	if err := fatal(server.checkPrimary(ctx, db)); err != nil {
		s.end(err)
		return errEnded
	}
	return nil
}

func (s *stream) lookAtTables(ctx context.Context) error {
	followed := s.d.tables.Load()
	isSame, err := s.d.hasSameTables(ctx, followed)
	if err != nil || isSame {
		return err
	}
	present, err := s.d.describeAgain(ctx, followed)
	if err != nil || maps.Equal(followed.byName, present.byName) {
		return err
	}
	// A logged migration ends the stream by itself, and needs no second reset.
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	s.end(errDescriptionChanged)
	return errEnded
}

// hasSameTables reports, by one statement, that no table of a set has been created again and none
// is missing. [decoder.checkTable] finds a table that was only altered, at its next change.
func (d *Database) hasSameTables(ctx context.Context, set *tableSet) (bool, error) {
	if len(set.byName) == 0 || len(set.missing) > 0 {
		return len(set.missing) == 0, nil
	}
	var names []string
	for _, name := range set.names() {
		names = append(names, sqltext.Literal(name))
	}
	rows, err := texts(ctx, d.pool, `SELECT table_name, create_time FROM information_schema.tables
		WHERE table_schema = database() AND table_name IN (`+strings.Join(names, ", ")+")")
	same := 0
	for _, r := range rows {
		if t := set.byName[d.server.Load().fold(r[0])]; t != nil && t.created == r[1] {
			same++
		}
	}
	return same == len(set.byName), err
}

// lookAtLoad ends the stream once more after a change that was not logged, because a dump inserts a
// table's rows after it has created it. The dump locks the table until it has done so.
func (s *stream) lookAtLoad(ctx context.Context, fresh querier) error {
	if !s.d.feed.mayBeLoading.Load() {
		return nil
	}
	statements := "SET SESSION lock_wait_timeout = 1"
	for _, t := range s.d.tables.Load().byName {
		statements += "; SELECT 1 FROM " + sqltext.Quote(t.Name.Table) + " LIMIT 0"
	}
	_, err := texts(ctx, fresh, statements)
	if err == nil {
		s.d.feed.mayBeLoading.Store(false)
		s.end(errLoaded)
	}
	if number(err) == errLockTimeout {
		return nil
	}
	return err
}

// checkTable returns errDescriptionChanged if the rows of an event may have other columns than the
// table's description. The server gives a table a new ID whenever it loads its definition, so only
// the first event with each ID needs a look.
func (dec *decoder) checkTable(t *table, e *replication.RowsEvent) error {
	if id, isKnown := dec.checkedIDs[t]; isKnown && id == e.TableID {
		return nil
	}
	ctx, cancel := context.WithTimeout(dec.s.life, watchTimeout)
	defer cancel()
	isCurrent, err := dec.s.d.isCurrent(ctx, t)
	switch {
	case errors.Is(err, feed.ErrNoTable), err == nil && !isCurrent:
		return errDescriptionChanged
	case err != nil:
		return err
	}
	dec.checkedIDs[t] = e.TableID
	return nil
}
