package live

import (
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// A policy may refuse an actor by raising an error. The entry then has no rows, but lives on, so
// that a change of its tables or of those of its policies causes the next attempt. Both the denial
// and its end begin an epoch, and the version stays the same between them.

// isDenial reports whether the error of a read under the role is PostgreSQL's verdict on the actor.
func isDenial(s sqlrole.Snapshot, p *plan, err error) bool {
	f := s.FailureOf(err)
	if f == nil || !failsUnderRole(err) {
		return false
	}
	const insufficientPrivilege = "42501"
	if f.Deliberate || f.State == insufficientPrivilege || strings.HasPrefix(f.State, "P0") {
		return true
	}
	// An error about a value is a policy's if nothing in the query itself can have caused it. Only
	// handwritten SQL calls the application's functions.
	computes := func(n *query.Nested) bool { return n.Query.Computes() }
	hasExpressions := p.q.Computes() || slices.ContainsFunc(p.q.AllNested(), computes)
	mayBeOwn := p.q.Definition.SQL != "" || hasExpressions && !f.InFunction
	return !mayBeOwn && sqlinfo.DependsOnData(f.State)
}

// deny makes the outcome of a failed read a result without rows.
func (rd *reading) deny(s sqlrole.Snapshot, err error) {
	rd.res = &result{plan: rd.plan, strategy: rd.res.strategy, fence: s.Fence(), valid: rd.res.valid, complete: true, denied: true}
	rd.most = 1 // Its next read will probably abort a snapshot again, so it shares none.
	if !isDenied(rd.en) {
		rd.en.e.log.Info("a policy has denied a live query", "query", rd.en.ident.t.def.Name, "reason", err)
	}
}

func isDenied(en *Entry) bool { return en.deniedAt.Load() > 0 }

// noteDenial records whether the epoch that an entry has just begun is a denial. The caller holds
// logMu.
func (res *result) noteDenial(en *Entry) {
	if res.denied {
		en.deniedAt.Store(en.version)
	} else {
		en.deniedAt.Store(0)
	}
}

// DeniedAt returns the result's version if its policies have refused the token with an error, or
// zero.
func (en *Entry) DeniedAt() uint64 { return en.deniedAt.Load() }

// maxReplayAge bounds how long a patch is replayed if its rows can be pushed out of the result.
// Nothing tells the entry when a rule hides such a row afterwards.
const maxReplayAge = 10 * time.Minute

// tooOld reports whether a retained patch of a window is past maxReplayAge.
func (f Frame) tooOld(w *entryWindow, now int64) bool {
	age := time.Duration(now) - time.Duration(f.madeAt)*time.Second
	return age > maxReplayAge && w != nil && (w.Limit > 0 || w.Query.Nested != nil)
}

// hidesRow reports whether a job updates a row out of a window or its includes, where a rule may be
// the reason. The earlier patches then have values that the actor may no longer see.
func (j *job) hidesRow(en *Entry, touches []window.Touch) bool {
	w := en.win
	hides := func(h hit) bool {
		if h.kind == hitIncludes {
			return slices.ContainsFunc(h.includes.Changes, func(c nest.Change) bool { return c.Latest != nil })
		}
		ruled := w.Query.Restricted || w.Query.Role != "" || en.ident.t.policy != nil
		if !ruled || h.img == nil || h.img.Row == nil || w.Get(h.img.Key) == nil {
			return false
		}
		return h.kind == hitGone || slices.Contains(touches, window.Touch{Key: h.img.Key})
	}
	return hides(j.hit) || slices.ContainsFunc(j.more, hides)
}
