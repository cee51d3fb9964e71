package live

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// evaluated is the strategy of a query over one table whose filter or order only the database can
// decide, for all rows or for some. It applies the jobs that memory decides. For the others it has
// the database evaluate the changed rows, or else read the result, at most once in
// [Options.Debounce].
type evaluated struct{ plain }

func (evaluated) decide(_ *Entry, w *entryWindow, _ job, touches []window.Touch, missing gaps) ([]window.Touch, outcome) {
	if missing.has(gapCells) || !w.decides(touches) {
		return nil, outcomeEvaluate
	}
	return touches, outcomeApply
}

func (evaluated) rereadAtLocked(en *Entry) int64 { return en.debouncedLocked() }

func (evaluated) beginLocked(rd *reading) intake {
	// Sets decide a row if the input makes the undecidable conditions irrelevant, as an empty
	// search does.
	rd.res.sets = rd.bound.NewSets()
	if rd.en.read.phase == evaluationQueued {
		rd.evaluateQueuedLocked()
	}
	return holding
}

// evaluateQueuedLocked makes a reading an evaluation of the jobs that its entry has queued.
func (rd *reading) evaluateQueuedLocked() {
	en := rd.en
	rd.evaluation = &evaluation{win: en.win, jobs: slices.Clone(en.jobs)}
	rd.res.fence = en.fence
	if !rd.res.valid.readAt.IsZero() { // The rows that it keeps are as old as the last read.
		rd.res.valid.readAt = time.UnixMicro(en.expiry.readAt.Load())
	}
	rd.res.through = en.taken + uint64(len(en.jobs))
}

func (evaluated) reversible() bool { return false }

// decides reports whether the window of a re-run query can apply touches without the database.
func (w *entryWindow) decides(touches []window.Touch) bool {
	undecided := func(t window.Touch) bool {
		return w.enters(t) && !w.matches(w.Get(t.Key), t.Image)
	}
	return !slices.ContainsFunc(touches, undecided) && w.places(touches)
}

// places reports whether memory knows where the rows of touches belong, and enough rows are left.
func (w *entryWindow) places(touches []window.Touch) bool {
	left := len(w.Slots)
	for _, t := range touches {
		held := w.Get(t.Key)
		switch {
		case t.Image == nil || !w.Knows(t.Image.Row):
			if held != nil {
				left--
			}
		case w.Query.Order == nil && (held == nil || !w.Query.SameOrder(held.Row, t.Image.Row)):
			return false
		}
	}
	return w.Complete || left >= w.Limit
}

// matches reports whether img, which passed [query.Bound.Match], is certain to match. held is the
// window's version of the row, or nil.
func (w *entryWindow) matches(held, img *window.Image) bool {
	return held != nil && !w.Query.Filter.Differs(held.Row, img.Row) || w.Query.ExactFilter() || w.sets != nil && w.sets.Match(img.Row) == query.True
}

// awaitEvaluationLocked puts back a job that only the database can decide, and asks for an
// evaluation.
func (en *Entry) awaitEvaluationLocked(j job) {
	covered := en.read.blocked() || en.read.phase != readNone // by a read of the whole result
	en.putBackLocked(j)
	if covered {
		return
	}
	evaluable := en.e.evaluator != nil && en.plan.q.Evaluable() && en.e.now() >= en.plan.evaluateAt.Load()
	if evaluable || en.plan.delegation != nil {
		en.e.reads.requestEvaluationLocked(en, en.debounceEndLocked())
		return
	}
	en.e.reads.requestLocked(en, en.debouncedLocked())
}

// evaluation replaces a read. It derives the next window from the present one and the queued
// transactions, and has the database filter and sort the values of the rows. As it reads no table,
// the result is exactly the state after the last of these transactions.
type evaluation struct {
	win  *entryWindow // does not change, because the entry is blocked
	jobs []job

	kept   []*window.Image // in the result without asking
	asked  []*window.Image // a nil image stands for the window's boundary
	answer int             // the index of the statement
}

// prepare returns the rows to ask about. ok is false if the whole result has to be read.
func (ev *evaluation) prepare(rd *reading) (rows []query.Candidate, ok bool) {
	var hits []hit
	for _, j := range ev.jobs {
		if !rd.res.fence.Includes(j.tx) {
			hits = append(append(hits, j.hit), j.more...)
		}
	}
	if len(hits) == 0 || len(hits) > rd.en.maxHits(rd.plan) {
		return nil, false
	}
	w := ev.win
	touches, missing := rd.en.touches(nil, w, job{hit: hits[0], more: hits[1:]}, rd.bound)
	if missing != 0 {
		return nil, false
	}
	if n := len(w.Slots) + len(touches) + 1; w.Query.Order == nil {
		ev.asked, rows = make([]*window.Image, 0, n), make([]query.Candidate, 0, n)
	}
	add := func(img *window.Image, matches bool) {
		if matches && w.Query.Order != nil {
			ev.kept = append(ev.kept, img)
			return
		}
		ev.asked, rows = append(ev.asked, img), append(rows, query.Candidate{Row: img.Row, Matches: matches})
	}
	touched := make(map[row.Value]bool, len(touches))
	for _, t := range touches {
		touched[t.Key] = true
	}
	for _, s := range w.Slots {
		if !touched[s.Image.Key] {
			add(s.Image, true)
		}
	}
	for _, t := range touches {
		if t.Image != nil && w.Knows(t.Image.Row) {
			add(t.Image, w.matches(w.Get(t.Key), t.Image))
		}
	}
	if w.Query.Order == nil && !w.Complete {
		ev.asked, rows = append(ev.asked, nil), append(rows, query.Candidate{Row: w.Boundary, Matches: true})
	}
	return rows, true
}

// resolve makes the result from the database's answer. It reports whether enough rows are left.
func (ev *evaluation) resolve(rd *reading, answer []int) bool {
	w, res := ev.win, rd.res
	res.images, res.complete, res.boundary = slices.Grow(ev.kept, len(answer)), w.Complete, w.Boundary
	for _, n := range answer {
		if ev.asked[n-1] == nil { // unknown rows may precede the rest
			break
		}
		res.images = append(res.images, ev.asked[n-1])
	}
	return rd.closeEvaluation()
}

// closeEvaluation sorts and trims the rows of an evaluation, and reports whether enough are left.
func (rd *reading) closeEvaluation() bool {
	w, res := rd.evaluation.win, rd.res
	if order := w.Query.Order; order != nil {
		slices.SortFunc(res.images, func(a, b *window.Image) int {
			return order.Compare(a.Row, b.Row)
		})
	}
	if w.Limit > 0 && len(res.images) > rd.want {
		res.images, res.complete, res.boundary = res.images[:rd.want], false, res.images[rd.want-1].Row
	}
	return res.complete || len(res.images) >= w.Limit
}

// evaluatePause is how long a query's results are read whole after an evaluation has failed.
const evaluatePause = time.Minute

// evaluate serves readings in one round trip. Entries with the same question share a statement.
func (r *reads) evaluate(ctx context.Context, all []*reading) {
	var statements []feed.Expression
	seen := map[string]int{}
	all = slices.DeleteFunc(all, func(rd *reading) bool {
		rows, ok := rd.evaluation.prepare(rd)
		if !ok {
			r.finish(rd, errOthers)
			return true
		}
		s := rd.bound.Evaluate(rows)
		key := statementKey(s)
		if _, ok := seen[key]; !ok {
			seen[key] = len(statements)
			statements = append(statements, feed.Expression{SQL: s.SQL, Args: s.Args})
		}
		rd.evaluation.answer = seen[key]
		return false
	})
	if len(all) == 0 {
		return
	}
	e := r.e
	e.stats.evaluations.Add(uint64(len(statements)))
	limited, cancel := context.WithTimeout(ctx, e.opts.ReadTimeout)
	defer cancel()
	answers, err := e.evaluator.Evaluate(limited, statements)
	for _, rd := range all {
		ev := rd.evaluation
		if ev.answer < len(answers) && ev.resolve(rd, answers[ev.answer]) {
			r.finish(rd, nil)
			continue
		}
		if now := e.now(); ev.answer == len(answers) && ctx.Err() == nil && rd.plan.evaluateAt.Swap(now+int64(evaluatePause)) <= now {
			e.failures.Warn("evaluating changed rows failed; reading whole results instead", "query", rd.plan.t.def.Name, "for", evaluatePause, "error", err)
		}
		r.finish(rd, errOthers)
	}
}

// statementKey is equal for equal statements. Arguments are strings or nil.
func statementKey(s query.Statement) string {
	key := []byte(s.SQL)
	for _, a := range s.Args {
		text, given := a.(string)
		key = fmt.Appendf(key, "\x00%t%d:%s", given, len(text), text)
	}
	return string(key)
}
