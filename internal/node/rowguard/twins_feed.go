package rowguard

import (
	"slices"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// A row can get a twin after it was searched for them, as when an import commits in several parts.
// So the node remembers the times of up to maxVerified rows that it has read, and looks for
// them in the feed.

// timeID names a time of creation among the rows of one rule.
type timeID struct{ scope, digest string }

// watchTime is called before the search for twins. It sets [revision.counted].
func (r *revision) watchTime(t storedTime) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counted = r.census.counted[r.id]
	if t.digest == "" || r.counted == t.with(unlistedTwins) {
		return
	}
	r.noteTimeLocked(r.id, t.digest)
	if len(r.watchedTimes) >= maxVerified {
		clear(r.watchedTimes)
	}
	r.watchedTimes[timeID{r.id.scope, t.digest}] = watchedTime{r.id, t}
}

type watchedTime struct {
	id   rowID
	time storedTime
}

// noteTimeLocked takes the time of one row, and has another row with that time read again.
func (l *ledger) noteTimeLocked(id rowID, digest string) {
	other, isWatched := l.watchedTimes[timeID{id.scope, digest}]
	if isWatched && other.id != id {
		delete(l.watchedTimes, timeID{id.scope, digest})
		l.noteCountedLocked(other.id, other.time.with(unlistedTwins))
	}
}

// noteChangedTimeLocked takes a change of a rule's table.
func (l *ledger) noteChangedTimeLocked(rule *Rule, change feed.Change) {
	b := l.bases[rule.Entity]
	if b == nil || change.New == nil || len(l.watchedTimes) == 0 {
		return
	}
	if i := change.Table.Column(b.timing.column.Name); i >= 0 && change.New[i].Kind() != row.Absent {
		l.noteTimeLocked(rowID{rule.scope, l.keyOfRow(change.Table, change.New)}, digestOf(change.Table.Columns[i], change.New[i]))
	}
}

// withCounted completes the result of a search. The feed can show a twin before snapshots do.
func (r *revision) withCounted(found twins) twins {
	isOutdated := found.Keys == noTwins && found.Time == r.counted.Time
	if found == (twins{}) || isOutdated {
		return r.counted
	}
	return found
}

// finishTwinsLocked reports whether the row has to be read again for its twins.
func (r *revision) finishTwinsLocked(o owner) (needsRead bool) {
	if r.basis == nil || r.isRowMissing || o.isDeleted() {
		delete(r.census.counted, r.id)
		return false
	}
	if r.read == nil {
		return r.outdatesTwinsLocked(o)
	}
	if r.census.counted[r.id] != r.counted {
		return true
	}
	delete(r.census.counted, r.id)
	if o.Twins.areOf(r.read.columns) && !o.hasOwnTime() {
		delete(r.watchedTimes, timeID{r.id.scope, o.Twins.Time})
	}
	r.noteUncountedLocked(o)
	return r.outdatesTwinsLocked(o) // Events can be later than the read.
}

// outdatesTwinsLocked reports whether a record needs another search after the revision's events.
func (r *revision) outdatesTwinsLocked(o owner) bool {
	if !slices.ContainsFunc(r.events, isDelivered) || o.isYoung() || !r.basis.mayIdentify(o.Created, r.began) {
		return false
	}
	if o.Twins.areOf(o.Columns) {
		return o.Twins.areListed() && r.hasMoved // That changes which of the twins are alike.
	}
	waiting, isWaiting := r.census.waiting[r.id]
	return !isWaiting || waiting.digest != o.Columns[waiting.column]
}
