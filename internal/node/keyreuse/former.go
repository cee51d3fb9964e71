package keyreuse

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/stream"
)

// A record belongs to a pattern, but its data stays when "notes.{id}.{part}" is edited to
// "notes.{id}.**". So the store lists the patterns that it has had, and the ledger follows the
// former ones too. They get no new records. Those that they have are revised, adopted and swept
// like any other, and withhold the names that their pattern matches.
//
// Documents need none of this, since the database has their records by the table of their edits.

// followedRule is a rule whose records the ledger keeps.
type followedRule struct {
	*rowguard.Rule
	// isFormer means that the pattern is no longer declared, but may still have records.
	isFormer bool
}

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
func (l *Ledger) joinLists(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, l.opts.Timeout)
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
func (l *Ledger) rejoinLists() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for rule := range l.listings {
		l.listings[rule] = listRead
	}
	l.signal()
}

// advanceListing returns an error unless a rule has come as far as is needed.
func (l *Ledger) advanceListing(ctx context.Context, rule *followedRule, needed listing) error {
	l.mu.Lock()
	reached := l.listings[rule.Rule]
	l.mu.Unlock()
	if reached >= needed || rule.isFormer || l.opts.Keepers[rule.Kind].Database != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.opts.Timeout)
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
	l.listings[rule.Rule] = reached
	return nil
}

func (l *Ledger) joinList(ctx context.Context, rule *followedRule) (listing, error) {
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return listUnread, err
	}
	store, log := l.opts.Keepers[rule.Kind].Store, logs.RecordPrefix+"patterns/"+rule.Kind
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
	own := listedPattern{Pattern: rule.Pattern, Entity: rule.Entity, Table: audience.Table, Lifetime: rule.Lifetime}
	for _, column := range audience.Key {
		own.Key = append(own.Key, cmp.Or(rule.Key[column], column))
	}
	if reflect.DeepEqual(list[rule.Scope], own) {
		return listJoined, nil
	}
	list[rule.Scope] = own
	data, _ := json.Marshal(list) // All of its fields have an encoding.
	opts := stream.AppendOptions{Expect: stored.position(), Retain: stream.Retention{Count: 1}, Lasting: true}
	if _, err := store.Append(ctx, log, data, opts); err != nil {
		return listRead, err
	}
	return listJoined, nil
}

// followFormer adds the listed patterns that had the entity of a rule, and are no longer declared.
func (l *Ledger) followFormer(list map[string]listedPattern, heir *followedRule, audience rowcheck.Audience) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	rules := slices.Collect(maps.Values(l.rules))
	if !hasRuleFor(rules, heir.Kind, heir.Entity) { // A reload has removed it.
		return nil
	}
	for scope, p := range list {
		isRenamed := p.Table == audience.Table && !hasRuleFor(rules, heir.Kind, p.Entity)
		if l.rules[scope] != nil || len(p.Key) != len(audience.Key) || p.Entity != heir.Entity && !isRenamed {
			continue
		}
		guard := &access.RowGuard{Entity: heir.Entity, Key: map[string]string{}}
		for i, column := range audience.Key {
			guard.Key[column] = p.Key[i]
		}
		former, err := rowguard.NewRule(heir.Kind, p.Pattern, guard)
		if err != nil {
			return err
		}
		former.Lifetime = p.Lifetime
		l.rules[scope] = &followedRule{Rule: former, isFormer: true}
		if l.onSQLite() && l.position != "" {
			l.gaps[scope] = []*gap{{upTo: l.position, noticed: time.Now()}}
			l.signal()
		}
	}
	return nil
}

func hasRuleFor(rules []*followedRule, kind, entity string) bool {
	return slices.ContainsFunc(rules, func(r *followedRule) bool { return r.Kind == kind && r.Entity == entity })
}

// otherRecordsOf returns the records that the row of a name may have under other patterns. Those
// are former ones, or have lost the name to a pattern that was declared before them.
func (l *Ledger) otherRecordsOf(ctx context.Context, rule *followedRule, audience rowcheck.Audience, name string) (ids []rowID, _ error) {
	if l.opts.Keepers[rule.Kind].Database != nil {
		return nil, nil
	}
	if err := l.advanceListing(ctx, rule, listRead); err != nil {
		return nil, err
	}
	for _, other := range l.rulesOf(rule.Entity) {
		if other.Kind != rule.Kind || other.Scope == rule.Scope {
			continue
		}
		id, matches := followedPattern{other, audience}.rowOf(name)
		if matches && id.key == idOf(rule.Rule, audience, rule.KeyOf(name)).key {
			ids = append(ids, id)
		}
	}
	return ids, nil
}
