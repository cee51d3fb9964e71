package lineage

import (
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// definition is one item of a WITH clause.
type definition struct {
	name          string
	columns, body tokens
	// tracking has the columns that SEARCH and CYCLE add.
	tracking []trackingColumn
}

// trackingColumn collects the values that some other columns have had in earlier steps.
type trackingColumn struct {
	name    sqltext.Token
	tracked tokens
}

// parseWith returns what follows the WITH clause.
func (s *Statement) parseWith(b *block, ts tokens) tokens {
	seesAll := ts.at(1).Is("recursive") || s.dialect == sqltext.SQLite
	for ts.beginWith("with", ",") {
		var d definition
		d, ts = s.cutDefinition(ts[1:].skipAny("recursive"))
		if seesAll {
			s.declare(b, d)
		} else {
			b.with = append(b.with, s.parseDefinition(b, d))
		}
	}
	for _, named := range b.with {
		named.complete()
	}
	return ts
}

func (s *Statement) cutDefinition(ts tokens) (d definition, rest tokens) {
	d.name = s.nameOf(ts.at(0))
	s.understood[ts.at(0).Pos] = true
	d.columns, rest = ts.skip(1).cutParentheses()
	d.body, rest = rest.skipAny("as", "not", "materialized").cutParentheses()
	if rest.beginWith("search") {
		d.tracking = append(d.tracking, trackingColumn{rest.after("set").at(0), rest.after("by").before("set")})
		rest = rest.after("set").skip(1)
	}
	if rest.beginWith("cycle") {
		mark := trackingColumn{name: rest.after("set").at(0)}
		path := trackingColumn{rest.after("using").at(0), rest[1:].before("set")}
		d.tracking = append(d.tracking, mark, path)
		rest = rest.after("using").skip(1)
	}
	return d, rest
}

func (s *Statement) parseDefinition(b *block, d definition) *block {
	named := s.parseBlock(d.body, b)
	named.name = d.name
	named.outputs = s.renamed(named.outputs, d.columns)
	for _, column := range d.tracking {
		o := output{name: s.nameOf(column.name)}
		for _, name := range column.tracked.split(",") {
			reads, _ := s.searchColumn([][]output{named.outputs}, name.at(0))
			o.reads = append(o.reads, rearranged(withoutRows(reads))...)
		}
		named.outputs = append(named.outputs, o)
	}
	return named
}

// declare adds a placeholder for a definition that may be read by itself or by earlier ones.
func (s *Statement) declare(b *block, d definition) {
	at, catalog := len(b.with), s.catalog
	placeholder := &block{name: d.name, outputs: unknownOutputs()}
	placeholder.define = func() {
		defer func(current *Catalog) { s.catalog = current }(s.catalog)
		s.catalog = catalog // The first reader may be a condition, which has none.
		isOwnName := func(t sqltext.Token) bool { return s.nameOf(t) == d.name }
		if d.body.contain("union") && slices.ContainsFunc(d.body, isOwnName) {
			s.followRecursion(b, d, placeholder)
		}
		b.with[at] = s.parseDefinition(b, d)
	}
	b.with = append(b.with, placeholder)
}

// complete parses the definition of a placeholder, unless that has begun.
func (b *block) complete() {
	if b.define != nil {
		define := b.define
		b.define = nil
		define()
	}
}

// findNamed returns the block of an enclosing WITH, or nil.
func (b *block) findNamed(name string) *block {
	for ; b != nil; b = b.parent {
		if i := slices.IndexFunc(b.with, func(named *block) bool { return named.name == name }); i >= 0 {
			return b.with[i]
		}
	}
	return nil
}

const (
	// maxTrials bounds the steps of all recursions in one text that are followed.
	maxTrials = 64
	// maxCarriedPath bounds how deeply a recursion is followed into the objects that it nests.
	maxCarriedPath = 3
)

// followRecursion gives a placeholder all that any step can pass on to the next, as of unknown rows.
// Each step may move values to other columns, so steps are added until one brings nothing new.
func (s *Statement) followRecursion(b *block, d definition, placeholder *block) {
	step := definition{columns: d.columns, body: d.body.withoutParentheses().before("union")}
	var carried []output
	isSeen := map[string]bool{}
	for n := 0; *s.trials < maxTrials; n++ {
		outputs := s.trial().parseDefinition(b, step).outputs
		hasGrown := n == 0
		if len(outputs) != len(carried) { // A later branch may tell the width of the first.
			carried = slices.Clone(outputs)
			for i := range carried {
				carried[i].reads = nil
			}
			clear(isSeen)
		}
		for i, o := range outputs {
			for _, r := range changed(o.reads, carryOver) {
				id := fmt.Sprintf("%d %q %q %q %q %v", i, r.Table, r.Origin, r.Path, r.Functions,
					[]any{r.Form, r.IsNamed, r.viewLacksKey, r.MayBeReplaced, r.mayBeAppended, min(r.arrays, maxCarriedPath)})
				if !isSeen[id] {
					isSeen[id] = true
					hasGrown = true
					carried[i].reads = append(carried[i].reads, r)
				}
			}
		}
		placeholder.outputs = carried
		if !hasGrown {
			return
		}
		step.body = d.body
	}
	placeholder.outputs = unresolvedOutputs()
}

// carryOver forgets what would differ in each step of a recursion.
func carryOver(r *Read) {
	r.Row = nil
	r.Functions = slices.Compact(slices.Sorted(slices.Values(r.Functions)))
	if len(r.Path) > maxCarriedPath {
		r.Path = r.Path[:maxCarriedPath]
		r.Form = max(r.Form, Rearranged)
	}
}

// trial returns a copy whose blocks take no part in rewriting the statement.
func (s *Statement) trial() *Statement {
	*s.trials++
	trial := *s
	trial.isTrial = true
	trial.blocks = map[int]*block{}
	trial.understood = map[int]bool{}
	trial.definitions = map[string]tokens{}
	trial.writes = nil
	return &trial
}
