package rowguard

import (
	"slices"
	"time"
)

// This file decides whether a write can rely on the last check of its row's members.
//
// By default, PostgreSQL's feed has only the primary key of a removed membership. If that is an id
// of its own, it does not name the guarded row. So a check keeps the ids that it has read, and is
// compared with those that were removed since.

const (
	// membersCheckInterval spaces the checks of a row whose membership ids are not known.
	membersCheckInterval = 10 * time.Second
	// maxCheckedIDs bounds the ids of all checks to 8 MB.
	maxCheckedIDs = 2_000_000
	// maxRemovedIDs bounds the remembered removals. All checks expire when those are forgotten.
	maxRemovedIDs = 50_000
	// maxIDsOfRow bounds the ids that a read takes from one table.
	maxIDsOfRow = 10_000
)

// membershipID is a hash of a table and a primary key. A collision only costs a read.
type membershipID uint32

type checkState uint8

const (
	checkRunning    checkState = iota
	checkWithIDs               // It lasts until one of its ids is removed.
	checkWithoutIDs            // It lasts until any id is removed.
	checkNotNeeded             // The record does not rely on its members for membersCheckInterval.
)

type checkResult struct {
	state checkState
	ids   []membershipID
	found string // the sum of the members, if they were read
}

// membersCheck is shared by the writes of one row.
type membersCheck struct {
	checkResult
	beganAt time.Time
	isFinal bool // see [checkCache.repeatAfter]
	// validAt is when the check began, or when its ids were last compared with the removed ones.
	validAt time.Time
	done    chan struct{} // closed when it is no longer running
}

// checkCache is guarded by the lock of its ledger.
type checkCache struct {
	byRow     map[rowID]*membersCheck
	idCount   int // of byRow
	clearedAt time.Time
	// written has the rows whose last writes may have been ahead of the feed.
	written   map[rowID]bool
	removedAt map[membershipID]time.Time
	// lastRemovalAt is the latest of removedAt.
	lastRemovalAt time.Time
	// expiredAt is when any row may last have lost a member.
	expiredAt time.Time
	// repeatAfter is the age at which a check loads its record once more. Until then, a revision
	// that was under way on any node can still store a member whom it had read before the removal.
	repeatAfter time.Duration
}

func newCheckCache() checkCache {
	return checkCache{
		byRow: map[rowID]*membersCheck{}, written: map[rowID]bool{}, removedAt: map[membershipID]time.Time{},
		repeatAfter: membersCheckInterval,
	}
}

// begin replaces the check of a row.
func (c *checkCache) begin(id rowID, at time.Time) *membersCheck {
	check := &membersCheck{beganAt: at, validAt: at, done: make(chan struct{})}
	c.forget(id)
	isFull := c.idCount >= maxCheckedIDs && time.Since(c.clearedAt) > membersCheckInterval
	if isFull || len(c.byRow) >= maxVerified {
		clear(c.byRow)
		c.idCount = 0
		c.clearedAt = time.Now()
	}
	c.byRow[id] = check
	return check
}

func (c *checkCache) end(id rowID, check *membersCheck, result checkResult) {
	if len(result.ids) > 0 && c.idCount >= maxCheckedIDs {
		result = checkResult{state: checkWithoutIDs}
	}
	check.checkResult = result
	if c.byRow[id] == check {
		c.idCount += len(result.ids)
	}
	close(check.done)
}

func (c *checkCache) forget(id rowID) {
	if check := c.byRow[id]; check != nil {
		c.idCount -= len(check.ids)
		delete(c.byRow, id)
	}
}

func (c *checkCache) expireAll() {
	c.expiredAt = time.Now()
	clear(c.removedAt)
}

func (c *checkCache) noteRemoval(id membershipID) {
	if len(c.removedAt) >= maxRemovedIDs {
		c.expireAll()
	}
	c.lastRemovalAt = time.Now()
	c.removedAt[id] = c.lastRemovalAt
}

// noteAddition drops a check that would miss the removal of a new membership.
func (c *checkCache) noteAddition(id rowID) {
	if check := c.byRow[id]; check != nil && (check.state == checkRunning || check.state == checkWithIDs) {
		c.forget(id)
	}
}

// validate reports whether a finished check covers all removals that the feed has delivered.
func (c *checkCache) validate(check *membersCheck) bool {
	isRemoved := func(id membershipID) bool { return !c.removedAt[id].Before(check.validAt) }
	switch {
	case check.state == checkNotNeeded && check.isRecent():
		return true
	case !c.expiredAt.Before(check.validAt):
		return false
	case c.lastRemovalAt.Before(check.validAt):
		return true
	case check.state != checkWithIDs || slices.ContainsFunc(check.ids, isRemoved):
		return false
	}
	check.validAt = time.Now()
	return true
}

// admitWrite reports whether a write needs no other check.
func (c *checkCache) admitWrite(id rowID) bool {
	check := c.byRow[id]
	if check == nil || check.state == checkRunning || !c.validate(check) {
		return false
	}
	if !check.isFinal && time.Since(check.beganAt) > c.repeatAfter {
		return false
	}
	c.noteWrite(id, check)
	return true
}

// noteWrite skips a row that the feed would name, since a removal has it read anyway.
func (c *checkCache) noteWrite(id rowID, check *membersCheck) {
	if (len(check.ids) > 0 || check.state == checkWithoutIDs) && len(c.written) < maxVerified {
		c.written[id] = true
	}
}

func (check *membersCheck) isRecent() bool { return time.Since(check.validAt) < membersCheckInterval }

// mustRest reports whether it is too early to read the members again. Without their ids, every
// removal in their table would otherwise cost a read.
func (check *membersCheck) mustRest() bool {
	return check != nil && check.state == checkWithoutIDs && check.isRecent()
}

// reviewWrite is called when the feed has caught up with a write. It reports whether the row has to
// be read, because that write may have followed a removal.
func (c *checkCache) reviewWrite(id rowID) bool {
	check := c.byRow[id]
	switch {
	case check == nil:
		return true
	case check.state == checkRunning, c.validate(check):
		return false
	case check.mustRest():
		c.noteWrite(id, check)
		return false
	}
	c.forget(id)
	return true
}
