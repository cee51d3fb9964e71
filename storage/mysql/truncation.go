package mysql

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// A table that is truncated or created again gives its keys to new rows, which must not get the
// data that was kept for the old ones. Such a statement ends a stream, or follows one that has. So
// each stream begins with a search of the statements since the last one, and delivers a
// [feed.Truncate] for the tables that they have emptied.

const (
	// searchTimeout bounds the search, for which the feed waits.
	searchTimeout = 3 * time.Second
	// loadPause is how long reads and writes wait after a followed table was created again. A dump
	// locks and fills it only afterwards, and an empty table of bans would admit everybody.
	loadPause = 3 * time.Second
)

// truncationSearch is an [eventReader] that finds the emptied tables up to a place.
type truncationSearch struct {
	server    *server
	database  string
	followed  []string
	file, end place
	emptied   map[string]bool
	// hasCreated means that a statement has created a followed table.
	hasCreated bool
}

// queueTruncations gives a stream that has not begun its first transaction, if tables have been
// emptied since the former stream. former may be nil.
func (s *stream) queueTruncations(former *stream) {
	if former == nil || former.start.server != s.start.server {
		return
	}
	s.loadedBy = former.loadedBy
	from := former.decodedSoFar()
	if from >= s.start.at {
		return
	}
	server, tables := s.d.server.Load(), s.d.tables.Load()
	search := &truncationSearch{
		server: server, database: s.d.config.DBName, followed: tables.names(), end: s.start.at,
		emptied: map[string]bool{},
	}
	ctx, cancel := context.WithTimeout(s.life, searchTimeout)
	defer cancel()
	link, err := s.d.replicate(ctx, s.start.earlier(from), search)
	if err == nil {
		err = link.wait(ctx)
		link.close()
	}
	if !errors.Is(err, errEnded) {
		s.d.log.Warn("a TRUNCATE since the last reset may have been missed", "error", err)
	}
	if search.hasCreated {
		s.loadedBy = time.Now().Add(loadPause)
	}
	var truncations, invalidations []feed.Change
	for name := range search.emptied {
		described := &row.Table{Name: row.Name{Schema: schema, Table: name}, Engine: row.MySQL}
		if t := tables.byName[server.fold(name)]; t != nil {
			described = t.Table
		}
		truncations = append(truncations, feed.Change{Op: feed.Truncate, Table: described})
		// The table may have rows again.
		invalidations = append(invalidations, feed.Change{Op: feed.Invalidate, Table: described})
	}
	if len(truncations) > 0 {
		s.beginWith(slices.Concat(truncations, invalidations))
	}
}

func (*truncationSearch) decodeRows(*replication.RowsEvent, []byte) error { return nil }

// HandleEvent implements [replication.EventHandler]. It returns errEnded at the end of the search.
func (ts *truncationSearch) HandleEvent(event *replication.BinlogEvent) error {
	if !hasPlace(event) {
		return nil
	}
	at := ts.file.withOffset(event.Header.LogPos)
	switch e := event.Event.(type) {
	case *replication.RotateEvent: // The server begins with one.
		at = placeOf(string(e.NextLogName), e.Position)
		ts.file = at
	case *replication.QueryEvent:
		ts.noteStatement(string(e.Query), string(e.Schema))
	}
	if at >= ts.end {
		return errEnded
	}
	return nil
}

// noteStatement notes the followed tables that a statement truncates, drops or creates. It takes
// the database in which the statement has run.
func (ts *truncationSearch) noteStatement(statement, database string) {
	tokens := sqltext.Significant(statement, sqltext.SQLite)
	skip := func(words ...string) bool {
		isAhead := len(tokens) > len(words) && tokens.Spells(0, words...)
		if isAhead {
			tokens = tokens[len(words):]
		}
		return isAhead
	}
	isSame := func(a, b string) bool { return ts.server.fold(a) == ts.server.fold(b) }
	empties, creates := true, false
	switch {
	case skip("drop", "database"), skip("drop", "schema"):
		skip("if", "exists")
		if isSame(tokens[0].Text, ts.database) {
			for _, name := range ts.followed {
				ts.emptied[name] = true
			}
		}
		return
	case skip("drop", "table"), skip("truncate", "table"), skip("truncate"):
		skip("if", "exists")
	case skip("create", "or", "replace", "table"):
		creates = true
	case skip("create", "table"): // With IF NOT EXISTS, no name follows, and nothing is noted.
		empties = false
		creates = true
	default:
		return
	}
	for {
		in := database
		if len(tokens) > 2 && tokens[1].Is(".") {
			in = tokens[0].Text
			tokens = tokens[2:]
		}
		for _, name := range ts.followed {
			if !isSame(in, ts.database) || !isSame(tokens[0].Text, name) {
				continue
			}
			ts.hasCreated = ts.hasCreated || creates
			if empties {
				ts.emptied[name] = true
			}
		}
		tokens = tokens[1:]
		if !skip(",") {
			return
		}
	}
}

// awaitLoad waits for the end of the [loadPause].
func (f *feedState) awaitLoad(ctx context.Context) error {
	for s := f.last(); s != nil && time.Now().Before(s.loadedBy); s = f.last() {
		if !backoff.Sleep(ctx, time.Until(s.loadedBy)) {
			return ctx.Err()
		}
	}
	return nil
}

// mayShowLoad reports whether a snapshot could find a table that a dump has yet to fill. After a
// migration, only the next stream's search can rule that out.
func (f *feedState) mayShowLoad() bool {
	s := f.last()
	if s == nil {
		return false
	}
	return time.Now().Before(s.loadedBy) || errors.Is(context.Cause(s.life), feed.ErrAltered)
}
