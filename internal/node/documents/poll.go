package documents

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// While there is no change feed, the node polls the tables of its open documents. Ids say nothing
// about the order of commits, so a poll compares the ids of a document's rows with those that it
// saw last. It takes one snapshot and at most three statements for a group of documents: a summary
// of each, the ids of those whose summary has changed, and the data of the new rows.

const (
	// pollInterval is the least pause between two polls. The pause is also pollRest times as long
	// as the statements of the last poll took, so polls use a bounded part of one connection.
	pollInterval = 200 * time.Millisecond
	pollRest     = 3
	// longestPollRest keeps a poll that has waited for a lock from delaying the next one for long.
	longestPollRest = 5 * time.Second
	// pollGroup bounds the documents of one statement.
	pollGroup = 200
	// A document with more new rows or bytes than these is loaded again, within the bounds of
	// loads.
	pollRows  = 100
	pollBytes = 64 << 10
)

// polled is what a poll has seen of a document's rows.
type polled struct {
	summary string
	sizes   map[row.Value]int64 // by id
}

// news returns the ids of the rows that were added since an earlier poll, which may be nil. If
// reload is true, these do not suffice or are too many.
func (now *polled) news(before *polled) (ids []row.Value, reload bool) {
	if before == nil {
		return nil, true
	}
	for id, size := range before.sizes {
		if present, kept := now.sizes[id]; !kept || present != size {
			return nil, true
		}
	}
	var bytes int64
	for id, size := range now.sizes {
		if _, known := before.sizes[id]; !known {
			ids = append(ids, id)
			bytes += size
		}
	}
	if len(ids) > pollRows || bytes > pollBytes {
		return nil, true
	}
	return ids, false
}

// change is what a poll has found for one document.
type change struct {
	doc    *document
	now    *polled
	reload bool
	rows   []row.Row // pairs of id and data
}

func (s *Service) runPolls() {
	var seen map[*document]*polled
	for pause := pollInterval; backoff.Sleep(s.ctx, pause); {
		pause = pollInterval
		if !s.Rows.Guards.WithoutFeed() {
			seen = nil // The feed delivers all that the polls have not found, or has everything reread.
			continue
		}
		began := time.Now()
		seen = s.poll(seen)
		pause = min(max(pollInterval, pollRest*time.Since(began)), longestPollRest)
	}
}

// poll brings the open documents up to date, and returns what it has seen of them.
func (s *Service) poll(before map[*document]*polled) map[*document]*polled {
	seen := map[*document]*polled{}
	byDeclaration := map[*declaration][]*document{}
	for _, d := range s.tables.documents() {
		seen[d] = before[d]
		decl := d.decl.Load()
		byDeclaration[decl] = append(byDeclaration[decl], d)
	}
	for decl, all := range byDeclaration {
		for group := range slices.Chunk(all, pollGroup) {
			if err := s.pollGroup(decl, group, seen); err != nil && s.ctx.Err() == nil {
				s.log.Warn("documents could not be polled; their editors do not see new edits", fmt.Sprintf("%q: %v", decl.pattern, err))
			}
		}
	}
	return seen
}

func (s *Service) pollGroup(decl *declaration, group []*document, seen map[*document]*polled) error {
	ctx, cancel := context.WithTimeout(s.ctx, loadTimeout)
	defer cancel()
	l, err := s.layoutOf(ctx, decl)
	if err != nil {
		return err
	}
	var changes []*change
	err = s.cfg.Database.Read(lanes.With(ctx, lanes.Work{Repeat: lanes.InPlace, Access: true}), func(snapshot feed.Snapshot) (err error) {
		changes, err = l.readChanges(ctx, snapshot, group, seen)
		return err
	})
	if errors.Is(err, feed.ErrAltered) {
		decl.layout.CompareAndSwap(l, nil) // No reset of the feed will say so.
	}
	if err != nil || len(changes) == 0 {
		return err
	}
	// The row guards must take into account what was committed before these rows.
	if err := s.Rows.Guards.Wait(ctx, s.Rows.Guards.Ticket()); err != nil {
		return err
	}
	for _, c := range changes {
		seen[c.doc] = c.now
		if c.reload {
			c.doc.reread()
		}
		for _, r := range c.rows {
			c.doc.arrive(arrival{row: r})
		}
	}
	return nil
}

// readChanges returns a change for each document that differs from what was seen.
func (l *layout) readChanges(ctx context.Context, snapshot feed.Snapshot, group []*document, seen map[*document]*polled) ([]*change, error) {
	summaries, err := snapshot.Select(ctx, l.selectSummaries(group))
	if err != nil {
		return nil, err
	}
	var changes []*change
	var changed []*document
	for _, r := range summaries {
		d, summary := group[r[0].Int()], r[1].Text()
		if before := seen[d]; before == nil || before.summary != summary {
			changes = append(changes, &change{doc: d, now: &polled{summary, map[row.Value]int64{}}})
			changed = append(changed, d)
		}
	}
	if len(changes) == 0 {
		return nil, nil
	}
	sizes, err := snapshot.Select(ctx, l.selectAllSizes(changed))
	if err != nil {
		return nil, err
	}
	for _, r := range sizes {
		changes[r[0].Int()].now.sizes[r[1]] = r[2].Int()
	}
	return changes, l.readNewRows(ctx, snapshot, changes, seen)
}

func (l *layout) readNewRows(ctx context.Context, snapshot feed.Snapshot, changes []*change, seen map[*document]*polled) error {
	var all []row.Value
	byID := map[row.Value]*change{}
	for _, c := range changes {
		ids, reload := c.now.news(seen[c.doc])
		c.reload = reload
		all = append(all, ids...)
		for _, id := range ids {
			byID[id] = c
		}
	}
	if len(all) == 0 {
		return nil
	}
	rows, err := snapshot.Select(ctx, l.selectByID(all))
	for _, r := range rows {
		c := byID[r[0]]
		c.rows = append(c.rows, r)
	}
	return err
}

// selectSummaries selects a text for each document that changes when a row is added or compacted.
func (l *layout) selectSummaries(group []*document) feed.Select {
	id := sqltext.Quote(l.idColumn().Name)
	summary := "count(*) || ' ' || coalesce(sum(length(data)), 0) || ' ' || coalesce(max(" + id + " || ''), '')"
	return l.selectEach(group, summary, l.computed("summary", row.Text))
}

func (l *layout) selectAllSizes(group []*document) feed.Select {
	id := l.idColumn()
	return l.selectEach(group, sqltext.Quote(id.Name)+", coalesce(length(data), 0)", id, l.computed("size", row.Int))
}

// selectEach selects the index of a document in the group, and then some expressions over its rows.
func (l *layout) selectEach(group []*document, expressions string, columns ...row.Column) feed.Select {
	s := l.statement()
	for i, d := range group {
		s.separate(i, " UNION ALL ")
		s.text("SELECT ", strconv.Itoa(i), ", ", expressions, " FROM ", sqltext.QuoteTable(l.Updates.Name), " WHERE ")
		s.equals(l.compared, d.key)
	}
	table := &row.Table{Name: l.Updates.Name, Engine: l.Updates.Engine, Columns: slices.Insert(columns, 0, l.computed("document", row.Int))}
	return feed.Select{Table: table, SQL: s.sql.String(), Args: s.args}
}

func (l *layout) computed(name string, kind row.Kind) row.Column {
	return row.Column{Name: name, Type: row.Type{Kind: kind, Engine: l.Updates.Engine}}
}

func (l *layout) selectByID(ids []row.Value) feed.Select {
	id := sqltext.Quote(l.idColumn().Name)
	s := l.statement("SELECT ", id, ", data FROM ", sqltext.QuoteTable(l.Updates.Name), " WHERE ", id, " IN (")
	s.values(ids...)
	s.text(")")
	return l.pairs(s, row.Bytes)
}
