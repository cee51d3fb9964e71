package rowguard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/node/access"
	"github.com/tidewire/tidewire/stream"
)

// A record belongs to a pattern, but its data stays when "notes.{id}.{part}" is edited to
// "notes.{id}.**". So the store lists the patterns that it has had, and the ledger follows the
// former ones too. They get no new records. Those that they have are revised, adopted and swept
// like any other, and withhold the names that their pattern matches.
//
// Documents need none of this, since the database has their records by the table of their edits.

// listedPattern is what the store knows of a rule. The list has one for each scope.
type listedPattern struct {
	Pattern string   `json:"pattern"`
	Entity  string   `json:"entity"`
	Table   row.Name `json:"table"`
	// Key has the placeholders in the order of the key's columns, which may be renamed.
	Key      []string      `json:"key"`
	Lifetime time.Duration `json:"lifetime,omitempty"`
}

// listing is the progress of a rule: listUnread → listRead ⇄ listJoined.
type listing uint8

const (
	listUnread listing = iota
	listRead           // the former patterns of its entity are followed
	listJoined         // the list also has the rule itself
)

// joinLists reports whether all declared rules are in the lists of their stores.
func (l *ledger) joinLists(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, l.guards.opts.Timeout)
	defer cancel()
	complete := true
	for _, rule := range l.allRules() {
		if err := l.advanceListing(ctx, rule, listJoined); err != nil {
			complete = false
		}
	}
	return complete
}

// rejoinLists restores the lists of a store that has lost its content.
func (l *ledger) rejoinLists() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for rule := range l.listings {
		l.listings[rule] = listRead
	}
	l.signal()
}

// advanceListing returns an error unless a rule has come as far as is needed.
func (l *ledger) advanceListing(ctx context.Context, rule *Rule, needed listing) error {
	l.mu.Lock()
	reached := l.listings[rule]
	l.mu.Unlock()
	if reached >= needed || rule.isFormer || l.guards.opts.Keepers[rule.kind].Database != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.guards.opts.Timeout)
	defer cancel()
	reached, err := l.joinList(ctx, rule)
	for errors.Is(err, stream.ErrMoved) && ctx.Err() == nil {
		reached, err = l.joinList(ctx, rule)
	}
	if reached < needed {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.listings[rule] = reached
	return nil
}

func (l *ledger) joinList(ctx context.Context, rule *Rule) (listing, error) {
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return listUnread, err
	}
	store, log := l.guards.opts.Keepers[rule.kind].Store, logs.RecordPrefix+"patterns/"+rule.kind
	list := map[string]listedPattern{}
	stored, err := loadFrom(ctx, store, log)
	if stored.Data != nil {
		err = json.Unmarshal(stored.Data, &list)
	}
	if err == nil {
		err = l.followFormer(list, rule, audience)
	}
	if err != nil {
		return listUnread, err
	}
	own := listedPattern{Pattern: rule.text, Entity: rule.Entity, Table: audience.Table, Lifetime: rule.lifetime}
	for _, column := range audience.Key {
		own.Key = append(own.Key, cmp.Or(rule.Key[column], column))
	}
	if reflect.DeepEqual(list[rule.scope], own) {
		return listJoined, nil
	}
	list[rule.scope] = own
	data, _ := json.Marshal(list) // All of its fields have an encoding.
	opts := stream.AppendOptions{Expect: stored.position(), Retain: stream.Retention{Count: 1}, Lasting: true}
	if _, err := store.Append(ctx, log, data, opts); err != nil {
		return listRead, err
	}
	return listJoined, nil
}

// followFormer adds the listed patterns that had the entity of a rule, and are no longer declared.
func (l *ledger) followFormer(list map[string]listedPattern, heir *Rule, audience rowcheck.Audience) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	rules := slices.Collect(maps.Values(l.rules))
	if !hasRuleFor(rules, heir.kind, heir.Entity) { // A reload has removed it.
		return nil
	}
	for scope, p := range list {
		isRenamed := p.Table == audience.Table && !hasRuleFor(rules, heir.kind, p.Entity)
		if l.rules[scope] != nil || len(p.Key) != len(audience.Key) || p.Entity != heir.Entity && !isRenamed {
			continue
		}
		guard := &access.RowGuard{Entity: heir.Entity, Key: map[string]string{}}
		for i, column := range audience.Key {
			guard.Key[column] = p.Key[i]
		}
		former, err := NewRule(heir.kind, p.Pattern, guard)
		if err != nil {
			return err
		}
		former.lifetime = p.Lifetime
		l.rules[scope] = former.asFormer()
		if l.onSQLite() && l.position != "" {
			l.gaps[scope] = []*gap{{upTo: l.position, noticed: time.Now()}}
			l.signal()
		}
	}
	return nil
}

func hasRuleFor(rules []*Rule, kind, entity string) bool {
	return slices.ContainsFunc(rules, func(r *Rule) bool { return r.kind == kind && r.Entity == entity })
}

func (r *Rule) asFormer() *Rule {
	former := *r
	former.isFormer = true
	return &former
}

// otherRecordsOf returns the records that the row of a name may have under other patterns. Those
// are former ones, or have lost the name to a pattern that was declared before them.
func (l *ledger) otherRecordsOf(ctx context.Context, rule *Rule, audience rowcheck.Audience, name string) (ids []rowID, _ error) {
	if l.guards.opts.Keepers[rule.kind].Database != nil {
		return nil, nil
	}
	if err := l.advanceListing(ctx, rule, listRead); err != nil {
		return nil, err
	}
	for _, other := range l.rulesOf(rule.Entity) {
		if other.kind != rule.kind || other.scope == rule.scope {
			continue
		}
		id, matches := followedPattern{other, audience}.rowOf(name)
		if matches && id.key == idOf(rule, audience, rule.KeyOf(name)).key {
			ids = append(ids, id)
		}
	}
	return ids, nil
}
