package live

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/window"
)

// This file connects entries to the store of includes, which package nest describes.

// maxParents bounds the rows whose includes share statements.
const maxParents = 4096

func (e *Engine) nestLimits() nest.Limits {
	return nest.Limits{Rows: e.opts.MaxRows, Bytes: e.opts.MaxEntryBytes}
}

// loadNested reads the includes of a batch whose rows have been read.
func (r *reads) loadNested(ctx context.Context, s feed.Snapshot, b *readBatch) error {
	if b.readings()[0].includesQuery().Nested == nil {
		return nil
	}
	rest := slices.DeleteFunc(b.readings(), func(rd *reading) bool { return rd.err != nil })
	for len(rest) > 0 {
		var requests []*nest.Request
		for rows := 0; len(requests) < len(rest) && rows < maxParents; {
			rd := rest[len(requests)]
			if err := rd.requestIncludes(); err != nil {
				return failTogether(rest, err)
			}
			requests = append(requests, rd.includes)
			rows += len(rd.res.images)
		}
		together := rest[:len(requests)]
		rest = rest[len(requests):]
		draft := nest.NewDraft(r.e.nestLimits())
		if !slices.ContainsFunc(together, func(rd *reading) bool { return !rd.mayBorrow }) {
			draft.Loan = together[0].tracker.Loan
		}
		err := draft.Load(ctx, s, requests)
		r.e.countDraft(draft)
		if err != nil {
			return failTogether(together, err)
		}
		for _, rd := range together {
			rd.draft = draft
			rd.nest()
		}
	}
	return nil
}

// requestIncludes prepares the read of the includes, and borrows what the store has of them.
func (rd *reading) requestIncludes() (err error) {
	rd.includes, err = nest.NewRequest(rd.boundFor(rd.includesQuery()), rowsOfImages(rd.res.images))
	if err != nil || !rd.mayBorrow {
		return err
	}
	d := &rd.en.e.dependents
	d.mu.Lock()
	defer d.mu.Unlock()
	rd.res.borrowsGroups = d.includes.Lend(rd.includes)
	return nil
}

func (e *Engine) countDraft(d *nest.Draft) {
	e.stats.selects.Add(uint64(d.Statements))
	e.stats.rowsRead.Add(uint64(d.Rows))
}

func rowsOfImages(images []*window.Image) []row.Row {
	rows := make([]row.Row, len(images))
	for i, img := range images {
		rows[i] = img.Row
	}
	return rows
}

// nest writes the includes into the rows of a reading, and completes it.
func (rd *reading) nest() {
	exceeded, most, bytes := rd.includes.Exceeded, rd.en.e.opts.MaxEntryBytes, 0
	if !rd.keepsAllProofs() {
		rd.err = errUnproved
		return
	}
	rd.includes.Tree.Rules.Exact = rd.checks.Sets()
	for i := 0; i < len(rd.res.images) && exceeded == ""; i++ {
		img, filtered := nestedImage(rd.includes.Tree, rd.res.images[i])
		if filtered >= nest.Lacking {
			rd.err = errUnproved
			return
		}
		rd.res.images[i] = img
		bytes += rd.res.images[i].Size
		if bytes > most {
			exceeded = fmt.Sprintf("more than %d bytes", most)
		}
	}
	if exceeded != "" {
		rd.err = fmt.Errorf("%w: %s: %s", ErrRows, rd.plan.t.def.Name, exceeded)
		return
	}
	rd.res.tree = rd.includes.Tree
	rd.done = true
}

// nestedImage returns a row with its includes. It has no projection, and is shared only where the
// JSON is equal.
func nestedImage(tree *nest.Tree, plain *window.Image) (img *window.Image, filtered nest.Filtered) {
	if !tree.HasIncludes() {
		return plain, nest.Whole
	}
	rendered, filtered := tree.Render(plain.Row)
	return plain.WithIncludes(rendered), filtered
}

// commitIncludesLocked applies a transaction to the store, after it was matched with the rows of
// the touched entries. It appends the entries that only their includes concern.
func (d *dependents) commitIncludesLocked(v views, touched []*Entry) []*Entry {
	if v.sieve != nil {
		d.includes.BeginSifted(v.indexed)
	} else {
		d.includes.Begin(v.indexed)
	}
	for _, en := range touched {
		en.strategy().matchedLocked()
	}
	return takeUpdates(d.includes.Commit(), v.indexed, touched)
}

// matchedLocked makes the entry's lease hold the groups of the rows that may enter the result.
func (d *dependent) matchedLocked() {
	en := d.en
	if d.lease == nil || en.isDropping() {
		return
	}
	for _, h := range append([]hit{en.hit}, en.more...) {
		if h.mayAdd() {
			d.lease.Hold(h.img.Row, h.inserted)
		}
	}
}

func (en *Entry) isDropping() bool {
	en.mu.Lock()
	defer en.mu.Unlock()
	return en.read.intake == dropping
}

// takeUpdates adds the updates of leases to the jobs of their entries, and appends the entries that
// had no job. tx is nil if the updates come from a read.
func takeUpdates(leases []*nest.Lease, tx *feed.Tx, touched []*Entry) []*Entry {
	for _, lease := range leases {
		if pin, pinned := lease.Owner.(pinner); pinned {
			lease.Take()
			pin.changed()
			continue
		}
		owner, joined := lease.Owner.(*dependent)
		if !joined { // the lease keeps its update until the entry joins the feed
			continue
		}
		en := owner.en
		hadJob := en.touched
		owner.takeUpdate(tx)
		if en.touched && !hadJob {
			touched = append(touched, en)
		}
	}
	return touched
}

// takeUpdate adds what has happened to the entry's includes to its next job.
func (d *dependent) takeUpdate(tx *feed.Tx) {
	en := d.en
	u := d.lease.Take()
	if u.Outdated && tx != nil {
		en.e.dependents.noteOutdatedLocked(en)
	}
	if u.Outdated {
		d.outdate(u.Altered)
	}
	if u.Outdated && tx != nil {
		en.hurryForAccess(tx)
	}
	h := hit{kind: hitIncludes, includes: u}
	switch {
	case u.Empty() || en.hit.kind == hitReread:
	case en.touched:
		en.more = append(en.more, h)
	default:
		en.touched = true
		en.hit = h
	}
}

// holdReplayed completes the job that a replay is making with the groups of its rows.
func (d *dependent) holdReplayed() {
	en := d.en
	if d.lease == nil {
		return
	}
	var entering []row.Row
	for _, h := range append([]hit{en.hit}, en.more...) {
		if en.touched && h.mayAdd() {
			entering = append(entering, h.img.Row)
		}
	}
	d.lease.HoldLate(entering)
	d.takeUpdate(nil)
}

// adoptLocked moves the cells of a draft into the store, and sends the changes to the entries that
// hold them.
func (e *Engine) adoptLocked(draft *nest.Draft, since []*feed.Tx) {
	e.dispatchLocked(nil, nil, takeUpdates(e.dependents.includes.Adopt(draft, since), nil, nil))
}

// updates returns the updates of includes in some jobs.
func updates(jobs ...job) (all []*nest.Update) {
	for _, j := range jobs {
		for _, h := range append([]hit{j.hit}, j.more...) {
			if h.kind == hitIncludes {
				all = append(all, h.includes)
			}
		}
	}
	return all
}

// nest applies a job to the includes, and returns the touches with the rows that change through
// them. With another outcome than outcomeApply, the includes are unchanged.
func (d *dependent) nest(w *entryWindow, j job, touches []window.Touch) ([]window.Touch, outcome) {
	en := d.en
	if w.tree.NeedsTrim() {
		d.trimIncludes(w, j)
	}
	defer w.tree.Rollback() // a revocation ahead of the read would show a part of the transaction
	for _, u := range updates(j) {
		w.tree.Stage(u)
	}
	if w.tree.Boundary().Passed(time.Now()) {
		return nil, outcomeReread
	}
	touches = w.withChanged(touches)
	var chosen selection
	if w.tree.Chooses() {
		chosen = w.choose(touches)
	}
	if needs := d.awaitGroups(w, j, touches); needs != outcomeApply {
		return nil, needs
	}
	if chosen.overflow {
		d.fallBack()
		return nil, outcomeReread
	}
	var floor row.Row
	if w.tree.Chooses() {
		var enough bool
		floor, enough = w.floorAfter(j, touches)
		if chosen.undecided || !enough || !w.places(touches) {
			return nil, outcomeReread
		}
	}
	hides, rendered := d.render(w, touches)
	if !rendered {
		return nil, outcomeReread
	}
	w.tree.Settle()
	if d.fetch.rounds > 0 {
		d.fetch.rounds = 0
		d.caughtUp()
	}
	en.logMu.Lock()
	defer en.logMu.Unlock()
	if hides || chosen.revokes { // A client that resumes must not be sent what is now hidden.
		en.forgetLocked()
	}
	if floor != nil {
		touches = w.endAt(floor, touches)
	}
	return touches, outcomeApply
}

// awaitGroups says what a job needs before the rows that it brings can be rendered.
func (d *dependent) awaitGroups(w *entryWindow, j job, touches []window.Touch) outcome {
	unready := []*nest.Group{}
	for _, t := range touches {
		known := true
		if w.enters(t) {
			unready, known = w.tree.Unready(unready, t.Image.Row)
		}
		if !known {
			return outcomeReread
		}
	}
	if len(unready) > 0 || j.awaitsRouting() {
		d.fetch.found = unready
		return outcomeFetch
	}
	return outcomeApply
}

// render gives the rows of touches their includes. hides means that the checks may have taken
// something from a held row. ok is false if the result has to be read.
func (d *dependent) render(w *entryWindow, touches []window.Touch) (hides, ok bool) {
	en := d.en
	room := en.e.opts.MaxEntryBytes
	for i, t := range touches {
		if !w.enters(t) {
			continue
		}
		img, filtered := nestedImage(w.tree, t.Image)
		if filtered >= nest.Lacking {
			d.fallBack()
			return false, false
		}
		room -= img.Size
		if room < 0 {
			return false, false
		}
		hides = hides || filtered == nest.Reduced && w.holdsOtherThan(img)
		touches[i].Image = en.holders.add(en, img) // shares it with other results
		en.holders.remove(en, t.Key)
		if held := w.Get(t.Key); en.e.opts.Edits && touches[i].Image.LacksEditFrom(held) {
			touches[i].Image.NoteEdit(held, w.tree.Edit(held.Row, img.Row))
		}
	}
	return hides, true
}

// holdsOtherThan reports whether the window has the same row with other includes.
func (w *entryWindow) holdsOtherThan(img *window.Image) bool {
	held := w.Get(img.Key)
	return held != nil && !bytes.Equal(held.Object(), img.Object())
}

// withChanged appends the untouched rows whose includes have changed.
func (w *entryWindow) withChanged(touches []window.Touch) []window.Touch {
	own := touches
	for _, s := range w.Slots {
		if w.tree.Changed(s.Image.Row) && !slices.ContainsFunc(own, func(t window.Touch) bool { return t.Key == s.Image.Key }) {
			touches = append(touches, window.Touch{Key: s.Image.Key, Image: s.Image})
		}
	}
	return touches
}

// trimIncludes releases the groups of the rows that have left a window. The worker is about to
// apply a job to it.
func (d *dependent) trimIncludes(w *entryWindow, next job) {
	en := d.en
	rows := make([]row.Row, len(w.Slots))
	for i, s := range w.Slots {
		rows[i] = s.Image.Row
	}
	en.e.dependents.mu.Lock()
	defer en.e.dependents.mu.Unlock()
	en.mu.Lock()
	defer en.mu.Unlock()
	d.lease.Trim(w.tree, rows, append(updates(next), updates(en.jobs...)...))
}
