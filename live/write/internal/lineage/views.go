package lineage

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// maxViews bounds how deeply views are followed into other views.
const maxViews = 8

// viewOutputs returns the columns of a view, with the values of the tables behind them.
func (s *Statement) viewOutputs(name sqltext.Token, relation Relation) (outputs []output) {
	view := s.parseView(name, relation.Definition)
	namesake := s.definitions[s.nameOf(name)] // It may be in another schema.
	s.definitions[s.nameOf(name)] = slices.Concat(namesake, view.withDefinitions(view.tokens))
	for i, c := range relation.Columns {
		reads := changed(outputAt(view.outer.outputs, i, len(relation.Columns), "").reads, func(r *Read) {
			r.IsNamed = r.IsNamed && r.Form != Plain // PostgreSQL stores a star as a list.
		})
		outputs = append(outputs, output{name: s.fold(c.Name), reads: reads, followsTable: true})
	}
	exemptKeyless(outputs)
	return outputs
}

// parseView parses each mention once, or the passes over recursions in nested views would multiply.
func (s *Statement) parseView(name sqltext.Token, definition string) *Statement {
	if s.parsedViews[name.Pos] == nil {
		view := &Statement{text: definition, dialect: s.dialect, views: s.views + 1}
		if view.views <= maxViews {
			view.catalog = s.catalog
		}
		view.parse()
		s.parsedViews[name.Pos] = view
	}
	return s.parsedViews[name.Pos]
}

// exemptKeyless marks the values that a view does not return beside the unchanged key of their row.
// A key counts here even if the server cannot use it, so that its values are then omitted.
func exemptKeyless(outputs []output) {
	var all []Read
	for _, o := range outputs {
		all = append(all, keysIn(o)...)
	}
	for _, o := range outputs {
		inside := keysIn(o)
		for i, r := range o.reads {
			isLostInInnerView := r.viewLacksKey && r.Row != nil
			hasKey := r.hasKeyInColumns(all) || r.hasKeyInObject(inside)
			o.reads[i].viewLacksKey = isLostInInnerView || !hasKey
			o.reads[i].viewHasPartOfKey = !r.IsAggregated() && slices.ContainsFunc(all, r.isBesideColumn)
		}
	}
}

func keysIn(o output) []Read {
	return slices.DeleteFunc(slices.Clone(o.reads), func(r Read) bool { return r.Form == Computed || !r.IdentifiesRow() })
}

func (r Read) hasKeyInColumns(keys []Read) bool {
	switch {
	case r.IsAggregated():
		return false
	case r.Row == nil: // Its key may be as hard to follow as the value itself.
		return slices.ContainsFunc(keys, func(key Read) bool { return key.Table == r.Table })
	}
	return r.hasWholeKey(keys, r.isBesideColumn)
}

func (r Read) isBesideColumn(key Read) bool {
	return key.Table == r.Table && key.Form <= Recast && key.Row.mayBe(r.Row)
}

func (r Read) hasKeyInObject(keys []Read) bool {
	return r.hasWholeKey(keys, func(key Read) bool {
		isUnchanged := key.Form == Copied && (!key.MayBeReplaced || key.isUnreliableKey)
		if r.Row == nil || r.Row.isCarried() { // A recursion forgets which objects belong together.
			return isUnchanged && r.isBelowParentOf(key)
		}
		return isUnchanged && r.IsInObjectOf(key) && key.Row.mayBe(r.Row) && len(key.aggregates) == len(r.aggregates)
	})
}

func (r Read) hasWholeKey(keys []Read, isBeside func(key Read) bool) bool {
	for _, part := range r.RowKey {
		if !slices.ContainsFunc(keys, func(key Read) bool { return key.Table == r.Table && key.Origin == part && isBeside(key) }) {
			return false
		}
	}
	return true
}

// mayBe is false only for rows that come from different mentions of a table or of a WITH. Other
// differences are the correlated subqueries through which one row is read. Doubt is enough to deny
// an exemption, whereas using a key takes the certainty of [Row.leadsTo].
func (r Row) mayBe(other Row) bool {
	for fromEnd := 1; fromEnd <= min(len(r), len(other)); fromEnd++ {
		if a, b := r[len(r)-fromEnd], other[len(other)-fromEnd]; a != b {
			return fromEnd > 1 && (a.block == nil || a.block != b.block)
		}
	}
	return true
}

func (r Row) isInView() bool {
	return slices.ContainsFunc(r, func(from *source) bool { return from.isView })
}

func (r Row) isCarried() bool { return len(r) > 0 && r[len(r)-1].kind == carriedSource }
