package keyreuse

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

// rowEvent is the effect of one transaction on a row. What a read finds counts as an update.
type rowEvent struct {
	op         feed.Op
	columns    digests // after an insert or an update, or before a deletion; nil from an overflow
	created    creation
	position   feed.Position
	receivedAt time.Time
	// notBefore is about the earliest time at which the change can have been made.
	notBefore time.Time
	// isSave means that an update stands for a deletion and an insert, in one transaction of
	// PostgreSQL or before a migration of SQLite.
	isSave bool
	// hasSharedTime means that another row may have the same time of creation.
	hasSharedTime bool
	// deletedBy is when the node has learned of a deletion. For an insert, it is the last time at
	// which the node may have missed one.
	deletedBy time.Time
	// unrecordedBy is a time before a truncation. It replaces deletedBy for a key whose row was
	// never seen, which may be a new key whose data has arrived ahead of the feed.
	unrecordedBy time.Time
	// withRelated means that the transaction also deleted from a table that the rule reads.
	withRelated bool
	// grants came with an inserted row, or went with a deleted one: see [grantsOf].
	grants []string
	// replayed means that the event is from SQLite's log or an [overflow]. Later events of its row
	// may be missing, and other nodes may have seen it too.
	replayed bool
	// hasRewrittenTime means that created is one of [revision.rewrittenTimes].
	hasRewrittenTime bool
	// isJournaled means that the [journal] has the event, and isRecovered that it is from there.
	isJournaled bool
	isRecovered bool
	members     members // may be set for a read
}

func (e rowEvent) isTruncation() bool { return !e.unrecordedBy.IsZero() }

func eventOf(op feed.Op, table *row.Table, r row.Row) rowEvent {
	return rowEvent{op: op, columns: digestsOf(table, r), created: creationOf(table, r)}
}

// presumption says whether a reuse of a key may have been an undo or a save.
type presumption string

const (
	lastIsCertain  presumption = ""
	lastIsPresumed presumption = "last"
	allArePresumed presumption = "all" // only in records of earlier versions
)

// owner is the stored record of the row to which the retained data of a key belongs. It has these
// states:
//
//	awaited (no Columns) → present → deleted (with DeletedAt) → present
type owner struct {
	Columns   digests   `json:"columns,omitempty"`
	Created   creation  `json:"created,omitzero"`
	DeletedAt time.Time `json:"deletedAt,omitzero"`
	// WithRelated and Grants are those of the deletion. With the first, the key of a parent may
	// have been reused as well.
	WithRelated bool     `json:"withRelated,omitempty"`
	Grants      []string `json:"grants,omitempty"`
	// ForeignUntil is when the last row with another audience was deleted. Data that began before
	// then is withheld.
	ForeignUntil time.Time `json:"foreignUntil,omitzero"`
	// DeletedInStore and ForeignInStore are those two times by the clock of the store with the
	// data. They are zero until [Keeper.addStoreTimes] has set them.
	DeletedInStore time.Time `json:"deletedInStore,omitzero"`
	ForeignInStore time.Time `json:"foreignInStore,omitzero"`
	// Presumed says on what ForeignUntil rests.
	Presumed presumption `json:"presumed,omitempty"`
	// UnprovenAt is when the row may have been replaced by an equal one. Its members will decide.
	UnprovenAt time.Time `json:"unprovenAt,omitzero"`
	Members    members   `json:"members,omitzero"`
	// WrittenAt is by the clock of a node. Earlier versions have only the time of the entry.
	WrittenAt time.Time `json:"writtenAt,omitzero"`
	// Leftover means that data in the database, which has no dates, has outlived a deleted row.
	Leftover bool `json:"leftover,omitempty"`
	// IsOwnLeftover means that all of that data is from the row that was deleted last.
	IsOwnLeftover bool `json:"isOwnLeftover,omitempty"`
	// Position is behind the transactions that the record reflects. Every node gets them all, and
	// only the first applies one. It has bytes, because a position need not be text.
	Position []byte `json:"position,omitempty"`
	// SeenAt is set if the record was last written without news of its row. It is the time of the
	// last write with such news.
	SeenAt time.Time `json:"seenAt,omitzero"`
	// Lifetime is the longest that the rule has had, since a reload does not shorten that of data.
	Lifetime time.Duration `json:"lifetime,omitempty"`
	// Scope and Key are those of the [rowID], for sweeps. Only the records of documents have a Key.
	Scope string `json:"scope,omitempty"`
	Key   string `json:"key,omitempty"`
}

func (o *owner) isDeleted() bool { return !o.DeletedAt.IsZero() }

func (o *owner) isLastPresumed() bool { return o.Presumed != lastIsCertain }

// isTombstone reports whether a record says only that its key has had a row.
func (o *owner) isTombstone() bool {
	return o.isLastPresumed() && o.Columns == nil && !o.isDeleted() && !o.Leftover
}

// withholds judges the data of a reused key. Without the store's time, it withholds every log.
func (o *owner) withholds(found Retained) bool {
	isNewer := !o.ForeignInStore.IsZero() && found.Since.After(o.ForeignInStore)
	return o.Leftover || !found.Since.IsZero() && !isNewer
}

func (o *owner) apply(e rowEvent, audience rowcheck.Audience, unwatched period) {
	if e.isTruncation() && o.isDeleted() {
		return
	}
	if e.isTruncation() && o.Columns == nil {
		e.deletedBy = e.unrecordedBy
	}
	if missed := o.missedDeletion(e, unwatched); !missed.IsZero() {
		o.DeletedAt = missed
		o.WithRelated = len(audience.Related) > 0
	}
	if e.columns != nil {
		o.observe(e, audience)
	}
	if e.op == feed.Delete {
		o.noteDeletion(e)
	}
}

func (o *owner) noteDeletion(e rowEvent) {
	o.DeletedAt = e.deletedBy
	o.DeletedInStore = time.Time{}
	o.WithRelated = e.withRelated
	o.Grants = e.grants
}

// presumeReplaced withholds the data from before a time, but lets devices keep their copies.
func (o *owner) presumeReplaced(by time.Time) {
	o.UnprovenAt = time.Time{}
	o.Members = members{}
	if by.After(o.ForeignUntil) {
		o.Presumed = lastIsPresumed
		o.ForeignUntil = by
		o.ForeignInStore = time.Time{}
	}
}

// release gives the present row all the data of its key.
func (o *owner) release() {
	o.ForeignUntil = time.Time{}
	o.ForeignInStore = time.Time{}
	o.Presumed = lastIsCertain
	o.Leftover = false
}

// missedDeletion returns a time by which the recorded row was deleted, if an event is about a later
// row. Otherwise it returns zero.
func (o *owner) missedDeletion(e rowEvent, unwatched period) time.Time {
	switch {
	case o.Columns == nil || o.isDeleted():
		return time.Time{}
	case e.op == feed.Insert && !e.replayed && unwatched.from.After(e.deletedBy):
		return time.Now() // The row was seen since the last known gap, as when a partition is dropped.
	case e.op == feed.Insert:
		return e.deletedBy
	case !e.hasRewrittenTime && e.created.succeeds(o.Created, unwatched):
		return slices.MinFunc([]time.Time{time.UnixMilli(e.created.Millis).Add(clockSlack), unwatched.to}, time.Time.Compare)
	}
	return time.Time{}
}

// observe notes that the key has a row with the values of an event.
func (o *owner) observe(e rowEvent, audience rowcheck.Audience) {
	if o.isDeleted() {
		o.judgeSuccessor(e, audience)
	}
	if o.isDeleted() || o.Columns == nil {
		o.Columns = digests{}
		o.Created = creation{}
	}
	maps.Copy(o.Columns, e.columns)
	o.Created = cmp.Or(e.created, o.Created)
	o.DeletedAt = time.Time{}
	o.DeletedInStore = time.Time{}
	o.WithRelated = false
	o.Grants = nil
	if o.ForeignUntil.IsZero() || o.IsOwnLeftover {
		o.Leftover = false
	}
	o.IsOwnLeftover = false
}

// judgeSuccessor decides about the data of a deleted row when its key has a row again.
func (o *owner) judgeSuccessor(e rowEvent, audience rowcheck.Audience) {
	hasSameGrants := e.grants != nil && isSubset(e.grants, o.Grants)
	isRestored := o.isRestoredBy(e, audience)
	switch {
	case !isRestored:
		o.ForeignUntil = o.DeletedAt
		o.ForeignInStore = o.DeletedInStore
		o.Presumed = lastIsCertain
		if o.lacksOnlyHashes(e) {
			o.Presumed = lastIsPresumed
		}
		o.IsOwnLeftover = false
		o.UnprovenAt = time.Time{}
		o.Members = members{}
	case o.Members.Source != "" && !hasSameGrants && !o.isIdentifiedBy(e):
		o.awaitMembers(o.DeletedAt, audience)
	}
}

// awaitMembers lets the next members of a row decide whether it was replaced at a time.
func (o *owner) awaitMembers(at time.Time, audience rowcheck.Audience) {
	o.UnprovenAt = at
	o.Members.IsOneEnough = false
	// A row that has only ever had an owner need not wait for members.
	o.Members.AreGone = len(o.Members.Hashes) == 0 && len(audience.Columns) > 0
}

// lacksOnlyHashes reports whether a row equals its record, which lacks some of its columns.
func (o *owner) lacksOnlyHashes(e rowEvent) bool {
	names := slices.Collect(maps.Keys(e.columns))
	return !o.Columns.differIn(names, e.columns) && !o.Columns.agreeOn(names, e.columns)
}

// isRestoredBy reports whether a new row has the audience of the deleted one. Where the columns of
// the rule do not settle that, only an exact copy counts. Two rows without a time of creation can
// be equal by chance, so they must not come with entirely different members either.
func (o *owner) isRestoredBy(e rowEvent, audience rowcheck.Audience) bool {
	hasSameRule := o.Columns.agreeOn(audience.Columns, e.columns)
	// A record lacks the columns that a migration has added since its row was last used.
	isMigratedCopy := len(o.Columns) > len(audience.Key) && o.lacksOnlyHashes(e) && (hasSameRule || o.isIdentifiedBy(e))
	if !audience.Partial && !o.WithRelated {
		return hasSameRule || isMigratedCopy
	}
	if (o.Created == creation{} || e.hasSharedTime) && areDisjoint(o.Grants, e.grants) {
		return false
	}
	return isMigratedCopy || o.Columns.agreeOn(slices.Collect(maps.Keys(e.columns)), e.columns)
}

// mayBeReplacedBy judges a row that the feed has not delivered.
func (o *owner) mayBeReplacedBy(read rowEvent, audience rowcheck.Audience) bool {
	return o.Columns != nil && (read.created.isLaterThan(o.Created) || !o.Columns.agreeOn(audience.Columns, read.columns))
}

func (o *owner) encode() []byte {
	text, _ := json.Marshal(o) // All of its fields have an encoding.
	return text
}
