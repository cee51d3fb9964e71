package live

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// A [chooser] that lacks the proof of a changed row needs a read to tell which lists the row
// enters. These lists get no job for the commit, so a client would see the row leave one list
// before it enters the other. Holding back all lists of the chooser would cost time for each user
// of the node. So only those are held back whose clients also show a result that may lose a row.

// originsLocked returns the entries from which a transaction may move a row into such a list.
func (d *dependents) originsLocked(e *Engine, touched []*Entry) (origins []*Entry) {
	if commitHooks(e) == nil || !d.isChoosingLocked() {
		return nil
	}
	isMove := func(h hit) bool { return h.kind == hitGone && h.img.Row != nil || h.kind == hitRemoved }
	for _, en := range touched {
		if isMove(en.hit) || slices.ContainsFunc(en.more, isMove) {
			origins = append(origins, en)
		}
	}
	for _, o := range d.outdated {
		origins = append(origins, o.en)
	}
	return slices.DeleteFunc(origins, func(en *Entry) bool { return !assessesRisks(en) })
}

func (d *dependents) isChoosingLocked() bool {
	for _, c := range d.choosers {
		if c.router.Busy() {
			return true
		}
	}
	return false
}

// awaitDestinations adds these lists to the transaction's group, in which the caller has a place.
// The feed's goroutine calls it without any lock, because the subscribers' locks come first. No
// read of a chooser can pass it, since each waits for the feed.
func (e *Engine) awaitDestinations(tx *feed.Tx, g *group, origins []*Entry) {
	defer g.leave()
	var shown []*Entry
	for _, en := range origins {
		shown = append(shown, subscribedThrough(en)...)
	}
	candidates := e.opts.Commits.ShownWith(shown)

	e.dependents.mu.Lock()
	defer e.dependents.mu.Unlock()
	var lists []*Entry
	for _, en := range candidates {
		if en.chosen != nil && !en.touched && en.chosen.chooser.mayEnterLocked(en, tx) {
			en.chosen.holdBackLocked()
			lists = append(lists, en.chosen.chooser.endStepLocked()...)
		}
	}
	g.left.Add(int32(len(lists)))
	e.dispatchLocked(tx, g, lists)
}

// mayEnterLocked reports whether the chooser's reads may bring a row of a transaction into a list.
// The caller holds the lock of the dependents.
func (c *chooser) mayEnterLocked(en *Entry, tx *feed.Tx) bool {
	if !c.router.Busy() {
		return false
	}
	changesProof := func(ch feed.Change) bool { return slices.Contains(c.plan.rules.proofs, ch.Table.Identity()) }
	if len(tx.Changes) > en.maxHits(c.plan) || slices.ContainsFunc(tx.Changes, changesProof) {
		return true
	}
	c.plan.table.mu.Lock()
	defer c.plan.table.mu.Unlock()
	q := en.plan.q
	for _, now := range newVersions(q.Table, tx) {
		if !now.Complete(q.Filter) || en.mayMatch(now) {
			return true
		}
	}
	return false
}
