package relations_test

import (
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/testenv"
)

// guardedRows are the rows of a [tenant] that each actor has a row guard for. The higher ids do not
// exist at first.
var guardedRows = map[string][]int{"issue": {1, 3, 101, 102}, "comment": {101, 103, 109, 112}, "person": {4, 101}}

// guard is the row check of one actor.
type guard struct {
	rowcheck.Check
	actor int
	table string
	id    int
}

// Column implements [rowcheck.Key].
func (g *guard) Column(string) (string, bool) { return strconv.Itoa(g.id), true }

// guards follows row checks through the rounds of a trial.
type guards struct {
	engine    rowcheck.Engine
	all       []*guard
	advancing sync.Mutex // Calls of Advance must not overlap.

	// Guarded by the trial's mu.
	byCheck  map[rowcheck.Check]*guard
	answers  []guardAnswer
	earliest int // the state in which the present round began
}

// guardAnswer is a verdict that must be right in one of some states.
type guardAnswer struct {
	*guard
	verdict          rowcheck.Verdict
	earliest, latest int
}

// configureGuards notes each verdict that the engine announces.
func (tr *trial) configureGuards() {
	gs := &guards{engine: tr.e.Engine.RowChecks(), byCheck: map[rowcheck.Check]*guard{}}
	tr.guards = gs
	gs.engine.Configure(1000, func(c rowcheck.Check) {
		tr.mu.Lock()
		g, earliest := gs.byCheck[c], gs.earliest
		tr.mu.Unlock()
		if g != nil && !g.Ended() {
			tr.noteVerdict(g, earliest)
		}
	})
}

func (tr *trial) openGuards() {
	gs := tr.guards
	for _, table := range entityTables {
		for _, id := range guardedRows[table] {
			for _, actor := range workspaceActors {
				g := &guard{actor: actor, table: table, id: id}
				var err error
				g.Check, err = gs.engine.Acquire(tr.t.Context(), "", rowcheck.Rule{Entity: table}, g, fmt.Appendf(nil, `{"id":%d}`, actor))
				check(tr.t, err)
				gs.all = append(gs.all, g)
				tr.mu.Lock()
				gs.byCheck[g.Check] = g
				tr.mu.Unlock()
			}
		}
	}
}

// noteVerdict reports whether the guard has decided.
func (tr *trial) noteVerdict(g *guard, earliest int) bool {
	verdict := g.Verdict(g)
	if verdict == rowcheck.Undecided {
		return false
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.guards.answers = append(tr.guards.answers, guardAnswer{g, verdict, earliest, tr.begun})
	return true
}

// passBarrier asks all guards as a message does that is published in some state. No answer may be
// that of an earlier state: whoever was removed must not get it, and whoever was added must.
func (tr *trial) passBarrier(state int) {
	gs, ctx := tr.guards, tr.t.Context()
	if len(gs.all) == 0 {
		return
	}
	gs.advancing.Lock()
	for gs.engine.Advance(ctx) != nil && ctx.Err() == nil { // A reset of the feed fails its probe.
	}
	gs.advancing.Unlock()
	var asking sync.WaitGroup
	defer asking.Wait()
	for _, g := range gs.all {
		asking.Go(func() {
			for decided := false; !decided; {
				if mark := g.Mark(); mark != nil && mark.Wait(ctx) != nil {
					return // The trial has ended.
				}
				decided = tr.noteVerdict(g, state)
			}
		})
	}
}

func (tr *trial) sees(g *guard, state int) bool {
	return tr.seenRows[state][sighting{askIndex(g.actor, workspaceInputs[0]), fmt.Sprint(g.table, " ", g.id)}]
}

// checkGuards compares the verdicts of a round with the database.
func (tr *trial) checkGuards() {
	last := len(tr.states) - 1
	tr.passBarrier(last)
	tr.mu.Lock()
	answers := tr.guards.answers
	tr.guards.answers = nil
	tr.guards.earliest = last
	tr.mu.Unlock()
	for _, a := range answers {
		var states []bool
		for state := a.earliest; state <= a.latest; state++ {
			states = append(states, tr.sees(a.guard, state))
		}
		if visible := a.verdict == rowcheck.Visible; !slices.Contains(states, visible) {
			tr.t.Fatalf("the guard of %s %d says %t for actor %d, but the states from %d on say %v\nrules: %q\ncommits: %q",
				a.table, a.id, visible, a.actor, a.earliest, states, tr.rules, tr.transactions[max(0, a.earliest-2):a.latest])
		}
		tr.counts.Verdicts++
	}
}

// awaitGuards waits until no guard admits an actor to a row that the last state has and hides.
func (tr *trial) awaitGuards(state int, stored map[string]bool) {
	for _, g := range tr.guards.all {
		if stored[fmt.Sprint(g.table, " ", g.id)] && !tr.sees(g, state) {
			what := fmt.Sprintf("the revocation of %s %d from actor %d after %s", g.table, g.id, g.actor, tr.transactions[state-1])
			testenv.Eventually(tr.t, what, func() bool { return g.Verdict(g) != rowcheck.Visible })
		}
	}
}
