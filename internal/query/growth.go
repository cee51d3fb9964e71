package query

import (
	"errors"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// This file finds the rules whose cost grows with the tenant: see [RuleCost].

// wideWatches returns the watches whose rows may grow with the tenant. The others have the actor's
// own rows, or what the input and the shown rows lead to.
func (q *Query) wideWatches() (wide []*Watch) {
	onScreen := map[*Watch]bool{} // Its rows are linked to the input or to the parents of an include.
	for _, w := range q.watches {
		hasFewValues := func(column int) bool { return q.hasFewValues(w, column, wide) }
		onScreen[w] = w.Query.where.requires(func(n *node) bool {
			if set, ofWatch := w.setOf(n); ofWatch {
				earlier := q.watches[set.watch]
				byKey := isKey(earlier.source.table, set.column) || isKey(w.source.table, n.col)
				return onScreen[earlier] && byKey
			}
			return isPin(n) && n.arg.param != "" && !strings.HasPrefix(n.arg.param, actorPrefix)
		})
		few := onScreen[w] || w.namesActor() || q.refersToOwnRow(w) || every(w.source.table.Key, hasFewValues)
		if !few || w.source.derived != nil {
			wide = append(wide, w)
		}
	}
	return wide
}

func isPin(n *node) bool { return (n.op == opEq || n.op == opIn) && n.col2 < 0 }

// hasFewValues reports whether a watch limits a column to values that come from no wide watch.
func (q *Query) hasFewValues(w *Watch, column int, wide []*Watch) bool {
	return w.Query.where.requires(func(n *node) bool {
		set, ofWatch := w.setOf(n)
		return isPin(n) && n.col == column && !(ofWatch && slices.Contains(wide, q.watches[set.watch]))
	})
}

func columnsWhere(t *row.Table, holds func(column int) bool) (columns []int) {
	for column := range t.Columns {
		if holds(column) {
			columns = append(columns, column)
		}
	}
	return columns
}

func isKey(t *row.Table, column int) bool { return len(t.Key) == 1 && t.Key[0] == column }

// costSurvey collects the report for the form in which the engine reads a query.
type costSurvey struct {
	whole *Query
	RuleCost
}

// cost returns the result of [Query.RuleCost].
func (s splitter) cost() RuleCost {
	survey := &costSurvey{whole: s.whole}
	if s.whole.Role != "" || len(s.whole.sources) == 0 { // Memory keeps no rows of such rules.
		return survey.RuleCost
	}
	roots, includes := []*Query{s.whole}, s.whole
	var checks []*Query
	if split := s.split(); split != nil {
		roots = []*Query{split.Gate, split.Shared}
		includes, checks = split.Shared, split.Checks
	} else if proved := s.prove(); proved != nil {
		includes, checks = proved.Includes, proved.Checks
		if proved.Choice != nil {
			roots = []*Query{proved.Choice.Own}
		}
	}
	for _, q := range roots {
		survey.addWatches(q, s.def.Entity, CauseUnlinked)
	}
	for i, n := range includes.allNested {
		switch {
		case n.Proof != nil:
			survey.addProof(n, includes)
		case n.Checked != nil:
			survey.addWatches(checks[i], n.Entity, CauseUnlinked)
			survey.addOwnRows(checks[i], n.Entity)
		case !n.Decided:
			survey.addWatches(n.all, n.Entity, CauseDatabaseOnly)
		case s.checkOf(s.whole.allNested[i]) == nil && !n.joinsByKey():
			survey.addWatches(n.all, n.Entity, CauseHidesMost)
		default:
			survey.addWatches(n.all, n.Entity, CauseUnlinked)
		}
	}
	return survey.RuleCost
}

// addWatches reports the wide tables of the rules in q. usual is the cause if there is no other.
func (s *costSurvey) addWatches(q *Query, entity string, usual GrowthCause) {
	wide := q.wideWatches()
	for _, w := range wide {
		if w.source.inRule && !w.Statement {
			pinned := columnsWhere(w.source.table, func(column int) bool { return q.hasFewValues(w, column, wide) })
			s.add(Growth{Entity: entity, Table: w.source.table, Cause: s.causeOf(q, w, usual), Pinned: pinned})
		}
	}
}

func (s *costSurvey) causeOf(q *Query, w *Watch, usual GrowthCause) GrowthCause {
	isSet := func(other *Watch) bool { return other.source.derived != nil }
	switch {
	case slices.ContainsFunc(q.watches, isSet):
		return CauseNamedSet
	case s.whole.Definition.Derived(): // Its terms describe the result, so fansOut cannot follow them.
		return CauseTotals
	case w.fansOut(q):
		return CauseWideLink
	case s.whole.Clock != nil || s.whole.Definition.Every > 0:
		return CauseClock
	case len(s.whole.includeKeys) > 0:
		return CauseDatabaseOnly
	}
	return usual
}

// fansOut reports whether a table is linked to other tables of its rule, but by no key of its own
// and not to the decided row. Any tenant then has many of its rows for one decided row.
func (w *Watch) fansOut(q *Query) bool {
	facts := map[*source][]*node{}
	collectFacts(q.where, nil, facts)
	linked := false
	for term, column := range q.equalTerms(w.source, facts[w.source]) {
		other := q.terms[term].source
		if other == q.sources[0] || other != w.source && isKey(w.source.table, column) {
			return false
		}
		linked = linked || other != w.source
	}
	return linked
}

func (s *costSurvey) addOwnRows(check *Query, entity string) {
	for _, w := range check.watches {
		if w.source.derived == nil {
			own := sqlinfo.Lookup{Table: w.Query.Table, For: ruleLabel(entity), Reads: w.Query.Reads}
			s.Lookups = append(s.Lookups, w.Query.branches(own)...)
		}
	}
}

func ruleLabel(entity string) string { return strings.TrimSuffix("rule of "+entity, " of ") }

func (s *costSurvey) addProof(n *Nested, root *Query) {
	proof, entity := n.Proof, root.Definition.Entity
	if proof.For != OwnRule {
		entity = root.allNested[proof.For].Entity
	}
	rows := sqlinfo.Lookup{Table: n.Query.Table, For: ruleLabel(entity), Reads: n.Query.Reads}
	s.Lookups = append(s.Lookups, n.Query.branches(rows)...)
	if proof.Grant != nil { // A probe follows the link backward.
		s.Lookups = append(s.Lookups, sqlinfo.Lookup{Table: n.parent.Table, For: rows.For, Reads: n.parent.Reads, Equal: n.Parent})
	}
	if proof.Wide {
		pinned := columnsWhere(n.Query.Table, func(column int) bool {
			return n.Query.where.requires(func(test *node) bool { return isPin(test) && test.col == column })
		})
		linked := columnsWhere(n.Query.Table, func(column int) bool { return linksColumn(n.Links, column) })
		s.add(Growth{
			Entity: entity, Table: n.Query.Table, Cause: CauseWideLink, Pinned: pinned, Parent: n.parent.Table, Linked: linked,
		})
	}
}

// add reports a table once for each rule and cause, with the columns that all those reads pin.
func (s *costSurvey) add(g Growth) {
	for i, known := range s.Growing {
		if known.Entity == g.Entity && known.Table == g.Table && known.Cause == g.Cause {
			s.Growing[i].Pinned = slices.DeleteFunc(known.Pinned, func(column int) bool { return !slices.Contains(g.Pinned, column) })
			if known.Parent != g.Parent || !slices.Equal(known.Linked, g.Linked) {
				s.Growing[i].Parent = nil
			}
			return
		}
	}
	s.Growing = append(s.Growing, g)
}

// recording returns a catalog that notes the answers of c, and one that gives only those.
func (c Catalog) recording() (noting, replaying Catalog) {
	noting, replaying = c, c
	noting.Table, replaying.Table = record(c.Table, errNotRecorded)
	noting.Analyze, replaying.Analyze = record(c.Analyze, errNotRecorded)
	// The other foreign keys would only save reads.
	noting.ForeignKeys, replaying.ForeignKeys = record(c.ForeignKeys, nil)
	return noting, replaying
}

var errNotRecorded = errors.New("the query has not asked for it")

func record[K comparable, V any](ask func(K) (V, error), missing error) (noting, replaying func(K) (V, error)) {
	if ask == nil {
		return nil, nil
	}
	answers := map[K]V{}
	noting = func(key K) (V, error) {
		answer, err := ask(key)
		if err == nil {
			answers[key] = answer
		}
		return answer, err
	}
	replaying = func(key K) (V, error) {
		answer, known := answers[key]
		if !known {
			return answer, missing
		}
		return answer, nil
	}
	return noting, replaying
}
