package keyreuse

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/wire"
)

func idOf(rule *rowguard.Rule, audience rowcheck.Audience, key rowcheck.Key) rowID {
	texts := make([]string, len(audience.Key))
	for i, column := range audience.Key {
		texts[i], _ = key.Column(column)
	}
	return rowID{rule.Scope, strings.Join(texts, keySeparator)}
}

// Generation says when a key has last gone to another audience. It is zero until then.
type Generation struct {
	// Number rises each time. It is the time of the deletion, so it also rises above one that a
	// restore or an adoption has removed.
	Number int64
	// IsPresumed means that the row may only have been saved or restored.
	IsPresumed bool
	// WithheldUntil is set for a log that begins with entries of a deleted row. The caller must
	// leave out the entries up to that time of the store.
	WithheldUntil time.Time
}

// CheckRetained denies the data of a name if it was kept for a deleted row with another audience.
// It is called when the first [rowguard.Hold.Sync] has said yes.
func (l *Ledger) CheckRetained(ctx context.Context, h *rowguard.Hold, name string) (Generation, error) {
	if h == nil || l.opts.Keepers[h.Rule().Kind] == nil {
		return Generation{}, nil
	}
	rule := h.Rule()
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return Generation{}, l.guards.ClientError(rule, err)
	}
	if !h.OpenedVisible() { // The yes may be about a row that is newer than the first barrier.
		if err := h.Sync(ctx); err != nil {
			return Generation{}, err
		}
	}
	others, err := l.otherRecordsOf(ctx, &followedRule{Rule: rule}, audience, name)
	if err != nil {
		return Generation{}, errRecord(err)
	}
	own, err := l.checkRecord(ctx, h, idOf(rule, audience, h.Key()), name)
	if err != nil {
		return Generation{}, err
	}
	for _, id := range others {
		other, err := l.checkRecord(ctx, h, id, name)
		if err != nil {
			return Generation{}, err
		}
		if other.WithheldUntil.After(own.WithheldUntil) {
			own.WithheldUntil = other.WithheldUntil
		}
	}
	return own, nil
}

func (l *Ledger) checkRecord(ctx context.Context, h *rowguard.Hold, id rowID, name string) (Generation, error) {
	rule := h.Rule()
	if l.isVerified(id) {
		return Generation{}, nil
	}
	o, err := l.settle(ctx, id, opening)
	switch {
	case errors.Is(err, errUnconfirmedRow), errors.Is(err, errUnjudged), err == nil && o.isDeleted():
		return Generation{}, l.guards.ClientError(rule, errUnconfirmedRow)
	case err != nil:
		return Generation{}, errRecord(err)
	case o.ForeignUntil.IsZero():
		return Generation{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.opts.Timeout)
	defer cancel()
	found, err := l.opts.Keepers[rule.Kind].Find(ctx, Place{Pattern: rule.Pattern, Name: name, Key: h.Key()})
	if err != nil {
		return Generation{}, l.guards.ClientError(rule, err)
	}
	generation := Generation{Number: o.ForeignUntil.UnixMilli(), IsPresumed: o.isLastPresumed()}
	if !o.withholds(found) {
		return generation, nil
	}
	l.log.Warn("withholding the data of a deleted row from a new row with its key; delete the data, or adopt it", rule.Kind+" "+name)
	if !found.IsDivisible || o.ForeignInStore.IsZero() {
		return Generation{}, errWithheld(rule.Kind, o)
	}
	generation.WithheldUntil = o.ForeignInStore
	return generation, nil
}

var errMayHaveMoved = fmt.Errorf("%w: the row may be a new one", access.ErrDenied)

// MayHaveMoved reports whether data is withheld from a row that may well be its own. The user may
// read that row, so a device keeps its copy, which can have edits that a restore has lost.
func MayHaveMoved(err error) bool { return errors.Is(err, errMayHaveMoved) }

func errWithheld(kind string, o owner) error {
	cause := access.ErrDenied
	if o.isLastPresumed() {
		cause = errMayHaveMoved
	}
	return &wire.Error{Code: wire.CodeTopicForbidden, Message: "this " + kind + " belongs to a deleted row with the same key; a backend can delete or adopt it", Err: cause}
}

func errRecord(cause error) error {
	return &wire.Error{
		Code: wire.CodeHistoryUnavailable, Message: "the record of the row could not be read or written",
		Retry: wire.Spread(wire.RetryLater), Err: cause,
	}
}

// NoteRetained says that a name has new data, so that the record of its row is revised unless it is
// verified. It does not block. rule may be nil.
func (l *Ledger) NoteRetained(rule *rowguard.Rule, name string) {
	if rule == nil || l.opts.Keepers[rule.Kind] == nil {
		return
	}
	key := rule.KeyOf(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	audience, followed := l.audiences[rule.Entity]
	id := idOf(rule, audience, key)
	if !followed || l.isVerifiedLocked(id) || len(l.backlogs) >= maxBacklogs {
		return
	}
	b := l.backlogLocked(id)
	b.notes++
	b.notedAt = time.Now()
	l.signal()
}

// maxBacklogs leaves room for written rows beside all that a bulk change can queue, which is
// maxRowEvents for its memberships and the room of [roomFor] for its own rows.
const maxBacklogs = 3 * maxRowEvents

// Adopt gives the present row of a name all that was kept for earlier rows with its key.
func (l *Ledger) Adopt(ctx context.Context, rule *rowguard.Rule, name string) error {
	if l.opts.Keepers[rule.Kind] == nil || rule.IsTransient {
		return wire.Errorf(wire.CodeNotFound, "nothing of this %s is withheld, so there is nothing to adopt", rule.Kind)
	}
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return l.guards.ClientError(rule, err)
	}
	if err := l.guards.CheckKey(rule, name); err != nil {
		return err
	}
	for _, declared := range l.rulesOf(rule.Entity) {
		if err := l.advanceListing(ctx, declared, listRead); err != nil {
			return errRecord(err)
		}
	}
	for _, other := range l.rulesOf(rule.Entity) {
		o, err := l.settle(ctx, idOf(other.Rule, audience, rule.KeyOf(name)), adopting)
		if err != nil {
			return errRecord(err)
		}
		if o.isDeleted() {
			return wire.Errorf(wire.CodeRecordGone, "the row of the %s %q is deleted; commit the new row first", rule.Kind, name)
		}
	}
	return nil
}
