package keyreuse

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/keyreuse/owntable"
	"github.com/tidewire/tidewire/internal/write"
)

// PostgreSQL's feed delivers a deletion only once. So the deletions that a store has not taken go
// to a table, the journal, which a node reads whenever its feed begins. Whoever has written or read
// a page removes it when the store has all of it. SQLite needs no journal, since it has its log.
// MySQL has none.

const (
	journalColumns = "id text PRIMARY KEY, scope text NOT NULL, page text NOT NULL"
	// journalDelay is how long a store has to take a deletion. Most never reach the journal.
	journalDelay = time.Second
	// journalPatience bounds the last write of a node that stops.
	journalPatience = 5 * time.Second
	// journalRetry is the longest pause after failures.
	journalRetry = 30 * time.Second
)

// phase says whether a node still has time to store its deletions.
type phase uint8

const (
	running phase = iota
	stopping
)

// journal is what a node knows of the pages of one rule. The ledger's mutex guards it.
type journal struct {
	readAt time.Time
	// pages has the distinct positions in each page, by its id.
	pages map[string][]feed.Position
}

func (l *Ledger) journalTable() owntable.Table {
	return owntable.For(l.opts.Database, "deletions")
}

func (l *Ledger) hasJournal(rule *followedRule) bool {
	return !l.opts.Keepers[rule.Kind].isInMemory() && l.opts.Database.Engine() == row.PostgreSQL
}

func (l *Ledger) journalLocked(scope string) *journal {
	if l.journals[scope] == nil {
		l.journals[scope] = &journal{pages: map[string][]feed.Position{}}
	}
	return l.journals[scope]
}

func (l *Ledger) isJournalUnreadLocked(rule *followedRule) bool {
	return l.hasJournal(rule) && !l.journalLocked(rule.Scope).readAt.After(l.lastReset)
}

// readJournal queues what the journal has for a rule. It is a step of [Ledger.replayGaps].
func (l *Ledger) readJournal(ctx context.Context, rule *followedRule) error {
	l.mu.Lock()
	j, isUnread, began := l.journalLocked(rule.Scope), l.isJournalUnreadLocked(rule), time.Now()
	l.mu.Unlock()
	if !isUnread {
		return nil
	}
	// A revision drops the events of a rule whose table is unknown.
	if _, err := l.audienceOf(ctx, rule.Entity); err != nil {
		return err
	}
	table := l.journalTable()
	next := "SELECT id, page FROM " + table.Name + " WHERE scope = $1 AND id > $2 ORDER BY id LIMIT 8"
	for after := ""; ; {
		found, err := table.Read(ctx, []row.Kind{row.Text, row.Text}, next, rule.Scope, after)
		if err != nil {
			return err
		}
		if len(found) == 0 {
			break
		}
		for _, r := range found {
			after = r[0].Text()
			p, err := parsePage(r[1].Text())
			if err != nil {
				return fmt.Errorf("the row %q of %s is damaged: %w", after, table.Name, err)
			}
			l.queuePage(rule.Scope, after, p)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	j.readAt = began
	return nil
}

func (l *Ledger) writeJournal(ctx context.Context, rule *followedRule, p phase) error {
	if !l.hasJournal(rule) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.opts.Timeout)
	defer cancel()
	for _, due := range l.duePages(rule.Scope, p) {
		id := rand.Text()
		if err := l.insertPage(ctx, rule.Scope, id, due); err != nil {
			return err
		}
		l.markWritten(rule.Scope, id, due)
	}
	return nil
}

func (l *Ledger) insertPage(ctx context.Context, scope, id string, p page) error {
	text, _ := json.Marshal(p) // All of its fields have an encoding.
	table := l.journalTable()
	return owntable.Transact(ctx, l.opts.Database, func(tx write.Tx) error {
		if err := table.Create(ctx, tx, journalColumns); err != nil {
			return err
		}
		_, err := tx.Run(ctx, "INSERT INTO "+table.Name+" VALUES ($1, $2, $3)", []any{id, scope, string(text)})
		return err
	})
}

// trimJournal removes the pages of a rule that are no longer needed.
func (l *Ledger) trimJournal(ctx context.Context, rule *followedRule) error {
	ctx, cancel := context.WithTimeout(ctx, l.opts.Timeout)
	defer cancel()
	for _, id := range l.settledPages(rule.Scope) {
		err := owntable.Transact(ctx, l.opts.Database, func(tx write.Tx) error {
			_, err := tx.Run(ctx, "DELETE FROM "+l.journalTable().Name+" WHERE id = $1", []any{id})
			return err
		})
		if err != nil {
			return err
		}
		l.mu.Lock()
		delete(l.journalLocked(rule.Scope).pages, id)
		l.mu.Unlock()
	}
	return nil
}

// settledPages returns the ids of the pages of which nothing waits in memory.
func (l *Ledger) settledPages(scope string) (ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pages := l.journalLocked(scope).pages
	if len(pages) == 0 {
		return nil
	}
	waiting := map[feed.Position]bool{}
	for _, f := range l.overflows[scope] {
		if !f.deletion.isJournaled { // It may have taken over the deletions of any page.
			return nil
		}
		waiting[f.deletion.position] = true
	}
	for id, b := range l.backlogs {
		if id.scope != scope {
			continue
		}
		for _, e := range b.events {
			waiting[e.position] = true
		}
	}
	for id, positions := range pages {
		if !slices.ContainsFunc(positions, func(p feed.Position) bool { return waiting[p] }) {
			ids = append(ids, id)
		}
	}
	return ids
}

// runJournals returns when ctx ends. It is apart from the flushes, which may wait for a store.
func (l *Ledger) runJournals(ctx context.Context) {
	for pause := journalDelay; backoff.Sleep(ctx, pause); {
		var errs []error
		for _, rule := range l.allRules() {
			errs = append(errs, l.writeJournal(ctx, rule, running), l.trimJournal(ctx, rule))
		}
		if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
			l.warnOfJournal(err)
			pause = min(2*pause, journalRetry)
		} else {
			pause = journalDelay
		}
	}
}

func (l *Ledger) warnOfJournal(err error) {
	l.log.Warn("deletions that wait for the store could not be kept in the database, so a restart may lose them", l.journalTable().Name+": "+err.Error())
}
