package lineage

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/live/row"
)

const (
	// maxTrials bounds the steps of all recursions in one text that are followed.
	maxTrials = 64
	// maxCarried bounds the reads of one recursion, which each step can multiply.
	maxCarried = 1000
	// maxCarriedDepth bounds how deeply a recursion is followed into the JSON that it nests.
	maxCarriedDepth = 3
)

// followRecursion gives a placeholder all that any step can pass on to the next. Each step may move
// values to other columns, so steps are added until one brings nothing new.
func (s *Statement) followRecursion(b *block, d definition, placeholder *block) {
	step := definition{columns: d.columns, body: d.body.withoutParentheses().before("union")}
	c := carried{isSeen: map[carriedRead]bool{}, inObjects: map[string]*source{}, inColumns: map[string]*source{}}
	numbered := s.sources
	for n := 0; s.original.trials < maxTrials && len(c.isSeen) <= maxCarried; n++ {
		trial := s.trial()
		trial.sources = numbered // Each step has to give a source the same number.
		hasGrown := c.add(trial.parseDefinition(b, step).outputs)
		placeholder.outputs = c.outputs
		if n > 0 && !hasGrown {
			return
		}
		step.body = d.body
	}
	placeholder.outputs = unresolvedOutputs()
}

// trial returns a copy whose blocks take no part in rewriting the statement.
func (s *Statement) trial() *Statement {
	s.original.trials++
	trial := *s
	trial.blocks = map[int]*block{}
	trial.understood = map[int]bool{}
	trial.definitions = map[string]tokens{}
	trial.writes = nil
	return &trial
}

// carried collects what the steps of a recursion pass on.
type carried struct {
	outputs []output
	isSeen  map[carriedRead]bool
	// inObjects has a stand-in for each row of which a step builds an object.
	inObjects map[string]*source
	// inColumns has one for each of the [layouts]. Rows of different steps may share it, since they
	// have their keys in the same columns.
	inColumns map[string]*source
}

// carriedRead has what tells the reads of a recursion apart, in a comparable form.
type carriedRead struct {
	table                                            row.Name
	origin, rowID, path, functions                   string
	column, object, arrays                           int
	form                                             Form
	isNamed, isUnreliableKey, viewLacksKey, isChoice bool
	mayBeReplaced, mayBeAppended, viewHasPartOfKey   bool
}

func (r Read) carriedIn(column int) carriedRead {
	return carriedRead{
		table: r.Table, origin: r.Origin, rowID: r.rowID(), path: fmt.Sprintf("%q", r.Path), functions: fmt.Sprintf("%q", r.Functions),
		column: column, object: r.Object.pos, arrays: r.arrays, form: r.Form,
		isNamed: r.IsNamed, isUnreliableKey: r.isUnreliableKey, viewLacksKey: r.viewLacksKey, isChoice: r.isChoice,
		mayBeReplaced: r.MayBeReplaced, mayBeAppended: r.mayBeAppended, viewHasPartOfKey: r.viewHasPartOfKey,
	}
}

func (c *carried) add(step []output) (hasGrown bool) {
	if len(step) != len(c.outputs) { // A later branch may tell the width of the first.
		c.outputs = slices.Clone(step)
		for i := range c.outputs {
			c.outputs[i].reads = nil
		}
		clear(c.isSeen)
	}
	layoutOf := layouts(step)
	for i, o := range step {
		for _, r := range o.reads {
			c.generalize(&r, layoutOf[r.rowID()])
			if id := r.carriedIn(i); !c.isSeen[id] {
				c.isSeen[id] = true
				hasGrown = true
				c.outputs[i].reads = append(c.outputs[i].reads, r)
			}
		}
	}
	return hasGrown
}

// layouts describes, by the id of each row, in which columns a step returns its values.
func layouts(step []output) map[string]string {
	found := map[string]string{}
	for i, o := range step {
		for _, r := range o.reads {
			if r.isColumnOfOneRow() {
				found[r.rowID()] += fmt.Sprintf("%d %q %q %d %t %t;", i, r.Table, r.Origin, r.Form, r.MayBeReplaced, r.IsMixedKey)
			}
		}
	}
	return found
}

func (r Read) isColumnOfOneRow() bool {
	return r.Row != nil && r.Path == nil && r.Form != Computed && !r.IsAggregated()
}

// generalize forgets what would differ in each step. A value keeps a row only as a column or
// inside an object, where its key can travel with it.
func (c *carried) generalize(r *Read, layout string) {
	switch {
	case len(r.Path) > maxCarriedDepth, r.arrays > maxCarriedDepth:
		r.Path = r.Path[:min(len(r.Path), maxCarriedDepth)]
		r.arrays = min(r.arrays, maxCarriedDepth)
		r.Form = max(r.Form, Rearranged)
		r.MayBeReplaced = true
		r.Row = nil
	case r.isColumnOfOneRow():
		r.Row = Row{c.standIn(c.inColumns, layout)}
	case r.Path == nil, r.Row == nil:
		r.Row = nil
	default:
		r.Row = Row{c.standInForObject(*r)}
	}
	r.aggregates = nil
	r.enclosing = nil // One call builds an object of another row in each step.
	r.Functions = slices.Compact(slices.Sorted(slices.Values(r.Functions)))
}

func (c *carried) standInForObject(r Read) *source {
	for _, earlier := range c.inObjects {
		if earlier == r.Row[len(r.Row)-1] {
			return earlier
		}
	}
	return c.standIn(c.inObjects, fmt.Sprint(r.rowID(), " ", r.Object.pos))
}

func (c *carried) standIn(known map[string]*source, id string) *source {
	if known[id] == nil {
		known[id] = &source{kind: carriedSource, number: len(c.inObjects) + len(c.inColumns)}
	}
	return known[id]
}
