// Package gate decides whether one actor may see something that many actors share.
//
// A gate is an access rule that reads no column of the shared rows, apart from columns whose values
// the input pins. For example, "the actor is a member of the row's project" is one truth value for
// all issues of one project. A gate holds the few inner rows that decide this value, such as the
// one membership, and a [depend.Tracker] notices when they change.
//
// An open gate may also have [Checks]: the rules of includes, which the shared result leaves out.
//
// # Ordering
//
// A gate has decided a commit if the commit has outdated none of its trackers. After one that has,
// only a new gate can open again, and its owner must hold back all that is shared until then.
//
// A gate is not safe for concurrent use.
package gate

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/query"
)

// Verdict is the value of a gate.
type Verdict uint8

// The verdicts.
const (
	Closed Verdict = iota
	Open
	// Undecidable means that the rule or a check has too many inner rows to be decided in memory.
	Undecidable
)

// Gate is the rule of one actor and one input, as one read found it.
type Gate struct {
	// Tracker follows the inner rows. The caller routes the feed to it.
	Tracker *depend.Tracker
	// Checks is nil unless the gate was read as open.
	Checks Checks
	// Wide makes [Load] read [query.Split.WideChecks]. Gates that are read together agree in it.
	Wide bool

	split  *query.Split
	input  query.Input
	pinned row.Row
}

// New returns a gate for [Load]. owner becomes that of its tracker.
func New(owner any, split *query.Split, in query.Input) (*Gate, error) {
	bound, err := split.Gate.BindShared(in)
	if err != nil {
		return nil, err
	}
	pinned, err := split.Pinned(in.Text)
	if err != nil {
		return nil, err
	}
	return &Gate{Tracker: depend.New(owner, bound, nil), split: split, input: in, pinned: pinned}, nil
}

// Load reads the inner rows of new gates of one query, and returns the number of statements. Where
// the database allows it, one statement reads a table for all gates.
func Load(ctx context.Context, s feed.Snapshot, gates []*Gate) (statements int, err error) {
	trackers := make([]*depend.Tracker, len(gates))
	for i, g := range gates {
		trackers[i] = g.Tracker
	}
	statements, err = depend.Load(ctx, s, trackers)
	if err != nil {
		return statements, err
	}
	checks := make([]Checks, len(gates))
	for i, g := range gates {
		if err := g.bindChecks(); err != nil {
			return statements, err
		}
		checks[i] = g.Checks
	}
	more, err := LoadChecks(ctx, s, checks)
	return statements + more, err
}

// bindChecks gives a gate that is open its checks. A closed gate needs none.
func (g *Gate) bindChecks() (err error) {
	if g.split.Checks == nil || g.Checks != nil || g.own() != Open {
		return nil
	}
	rules := g.split.Checks
	if g.Wide {
		rules = g.split.WideChecks
	}
	g.Checks, err = NewChecks(rules, g.input, g.Tracker)
	return err
}

// Borrow takes a new gate's inner rows from the loan of its tracker, and reports whether those are
// all. Otherwise [Load] reads the rest.
func (g *Gate) Borrow() bool {
	if !g.Tracker.Borrow() || g.bindChecks() != nil { // Load will meet the same error.
		return false
	}
	return !slices.ContainsFunc(g.Checks.Trackers(), func(t *depend.Tracker) bool { return !t.Borrow() })
}

// Verdict evaluates the rule. It is exact until a tracker is outdated.
func (g *Gate) Verdict() Verdict {
	if !g.Checks.HasRows() {
		return Undecidable
	}
	return g.own()
}

// own is the verdict without regard to the checks.
func (g *Gate) own() Verdict {
	switch g.Tracker.Sets().Match(g.pinned) {
	case query.True:
		return Open
	case query.False:
		return Closed
	}
	return Undecidable
}

// Revoked reports whether an access rule closes the gate by the inner rows that are known. An
// outdated tracker lacks the rows that a new row leads to, so the next read may open it again.
func (g *Gate) Revoked() bool { return g.split.Gate.Restricted && g.own() == Closed }
